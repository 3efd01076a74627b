package replica

import (
	"errors"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

// RollEarly rolls the active segment of l, which is the partition's log, if the segment has at least minBytes. It is
// used when disk space is limited, because only closed segments can be copied or deleted.
func (p *Partition) RollEarly(l *storage.Log, nowMillis, minBytes int64) {
	if _, err := l.RollEarly(nowMillis, minBytes); err != nil {
		p.HandleLogError(l, err)
	}
}

// AdmitTransaction returns an error if space is too short for this partition of __transaction_state to begin a
// transaction. Its appends are never rejected, so that every transaction can end.
func (p *Partition) AdmitTransaction() error {
	if l := p.OpenedLog(); l != nil {
		return p.host.admit(l, ByNewTransaction, 0)
	}
	return nil
}

func (p *Partition) writerOf(r *AppendRequest) Writer {
	switch {
	case r.Origin == storage.OriginClient:
		return ByClient
	case r.Batch.Header.IsControl(), p.tp.Topic == metadata.TransactionStateTopic:
		return ByTransactionEnd
	}
	return ByCoordinator
}

func (p *Partition) writerOfFetched(records []byte) Writer {
	if p.tp.Topic == metadata.TransactionStateTopic || hasOnlyMarkers(records) {
		return ByTransactionEnd
	}
	return ByFollower
}

// hasOnlyMarkers reports whether all whole batches are control batches.
func hasOnlyMarkers(records []byte) bool {
	for len(records) > 0 {
		b, rest, complete, err := batch.Split(records)
		if err != nil || !complete {
			break
		}
		if h, err := batch.ParseHeader(b); err != nil || !h.IsControl() {
			return false
		}
		records = rest
	}
	return true
}

func lacksSpace(err error) bool {
	return errors.Is(err, storage.ErrNoSpace) || errors.Is(err, storage.ErrMemoryBudget)
}
