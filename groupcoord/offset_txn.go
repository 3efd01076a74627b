package groupcoord

import (
	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/storage"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// commitTxnOffsets writes offsets that take effect once their transaction commits (OFFS-12). verified is the producer's
// state in the shard's log when the transaction coordinator was asked to verify the transaction (KIP-890). It is nil if
// no verification was required. done receives one error code per partition, in the same order as the partitions.
func (s *Shard) commitTxnOffsets(out *coord.Output, r *kmsg.TxnOffsetCommitRequest, rows []partitionCommit,
	verified *storage.TxnPoint, done func(codes []int16)) {
	a := commitCodes{codes: make([]int16, len(rows)), done: done}
	var invalid *kerr.Error
	if m := s.modernGroup(r.Group); m != nil {
		invalid = s.checkModern(m, rows, modern.Commit{MemberID: r.MemberID, InstanceID: r.InstanceID, Epoch: r.Generation,
			Version: r.Version, Transactional: true})
	} else {
		var g *group
		if g, invalid = s.validateTxnCommit(r); invalid == nil && g == nil && s.isFull() {
			invalid = kerr.GroupMaxSizeReached
		}
	}
	if invalid != nil {
		a.reject(out, invalid.Code)
		return
	}
	records := s.offsetRecords(out, r.Group, rows, a.codes, -1, r.Version >= 2)
	if len(records) == 0 {
		a.onWriteDone(out, nil)
		return
	}
	out.Write(coord.Write{
		Records:     records,
		Transaction: &coord.Transaction{ProducerID: r.ProducerID, Epoch: r.ProducerEpoch, Verified: verified},
		Appended:    s.scheduleCleanup,
		Done:        a.onWriteDone,
	})
}

// validateTxnCommit checks whether the client may commit in a transaction (TXN-28). A request without a generation and
// member ID is not validated, because producers that predate KIP-447 don't send these fields.
func (s *Shard) validateTxnCommit(r *kmsg.TxnOffsetCommitRequest) (*group, *kerr.Error) {
	g := s.groups[r.Group]
	switch {
	case g == nil && r.Generation < 0:
		return nil, nil
	case g == nil && r.Version >= txnCommitByID:
		return nil, kerr.GroupIDNotFound
	case g == nil:
		return nil, kerr.IllegalGeneration
	case r.Generation < 0 && (g.state == empty || r.MemberID == "" && r.InstanceID == nil):
		return g, nil
	}
	if _, invalid := g.validate(r.MemberID, r.InstanceID); invalid != nil {
		return nil, invalid
	}
	if r.Generation != g.generation {
		return nil, kerr.IllegalGeneration
	}
	return g, nil
}

// endTxnOffsets writes a transaction marker to the shard's log. The transaction's offsets then take effect, or are
// dropped if it was aborted (TXN-29). done is called once the marker is committed.
func (s *Shard) endTxnOffsets(out *coord.Output, m coord.Marker, done func(error)) {
	out.Write(coord.Write{Marker: &m, Done: func(out *coord.Output, err error) { out.Reply(func() { done(err) }) }})
}
