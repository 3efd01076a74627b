package control

import (
	"cmp"
	"context"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/control/scenarios"
	"github.com/kbroker/kbroker/internal/control/traffic"
	"github.com/kbroker/kbroker/internal/ingest"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

// The values of Production.Transaction.
const (
	TransactionCommit = "commit"
	TransactionAbort  = "abort"
)

// transactionWriter writes records to one partition, each in its own transaction. It writes the markers itself, so no
// transactional ID or coordinator is involved.
type transactionWriter struct {
	c          *Control
	partition  traffic.Partition
	producerID int64
	sequence   int32
}

// writeTransactions writes records to a partition, and returns their offsets. outcome is a value of
// Production.Transaction, and gaps is what the current scenario asks for.
func (c *Control) writeTransactions(
	ctx context.Context,
	partition traffic.Partition,
	outcome string,
	gaps scenarios.Gaps,
	records []ingest.Record,
) (offsets []int64, _ error) {
	w := transactionWriter{c: c, partition: partition}
	if err := c.retryTransient(ctx, func(brokers []Broker) (err error) {
		w.producerID, err = withLatestMetadata(brokers).Node().NextProducerID(ctx)
		return err
	}); err != nil {
		return nil, err
	}
	kind := batch.ControlCommit
	if outcome == TransactionAbort {
		kind = batch.ControlAbort
	}
	for _, r := range records {
		if gaps.Aborted {
			offset, marker, err := w.write(ctx, r, batch.ControlAbort)
			if err != nil {
				return nil, err
			}
			c.scenarios.NoteAborted(partition, offset, marker)
		}
		offset, marker, err := w.write(ctx, r, kind)
		if err != nil {
			return nil, err
		}
		if gaps.Transactions {
			c.scenarios.NoteMarker(partition, marker)
		}
		offsets = append(offsets, offset)
	}
	return offsets, nil
}

// write writes one transaction, and returns the offsets of its record and its marker.
func (w *transactionWriter) write(
	ctx context.Context,
	r ingest.Record,
	kind batch.ControlType,
) (offset, markerOffset int64, err error) {
	builder := batch.NewBuilder().SetProducer(w.producerID, 0, w.sequence).SetTransactional()
	b, err := batch.Parse(builder.Append(r.TimestampMillis, r.Key, r.Value, r.Headers...).Build())
	if err != nil {
		return 0, 0, err
	}
	w.sequence++
	appended := false
	info, err := w.c.appendCommitted(ctx, w.partition,
		func(ctx context.Context, broker Broker, p *replica.Partition) (storage.AppendInfo, error) {
			info, err := broker.Ingest().Append(ctx, broker.Node().Image(), p, b, nil)
			appended = appended || err == nil
			return info, err
		})
	if err != nil && !appended {
		return 0, 0, err
	}
	if err != nil {
		kind = batch.ControlAbort
	}
	// Write the marker even if the caller has gone, because an open transaction would block read_committed consumers.
	marker, markerErr := w.c.appendCommitted(context.WithoutCancel(ctx), w.partition,
		func(_ context.Context, broker Broker, p *replica.Partition) (storage.AppendInfo, error) {
			return appendMarker(broker, p, w.producerID, kind)
		})
	return info.FirstOffset, marker.FirstOffset, cmp.Or(err, markerErr)
}

// appendMarker ends a transaction of a producer that has no coordinator.
func appendMarker(
	b Broker,
	p *replica.Partition,
	producerID int64,
	kind batch.ControlType,
) (storage.AppendInfo, error) {
	marker, err := batch.Parse(batch.EndTxnMarker(b.Node().WallMillis(), producerID, 0, kind, 0))
	if err != nil {
		return storage.AppendInfo{}, err
	}
	return p.Append(replica.AppendRequest{Batch: marker, Acks: -1, Origin: storage.OriginCoordinator})
}
