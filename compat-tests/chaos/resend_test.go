package chaos

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/kbroker/kbroker/compat-tests/rawbatch"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/sim/history"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// resender has an open transaction while the broker is killed, or while a node of the cluster fails. Then it sends its
// batch again, which must get its old offset. It ends the transaction, and sends the batch once more. That must be
// refused, because it would open a transaction that nobody ends.
type resender struct {
	cl    *kgo.Client
	rec   *recorder
	first bool // the first protocol of transactions, where an epoch goes on after the end
	n     int
	// patience is how long requests are repeated after retriable errors. In a cluster, another broker must first take
	// over.
	patience time.Duration

	batch rawbatch.Batch
	t     *history.Transaction
}

func newResender(addr string, rec *recorder, first bool) *resender {
	versions := rawbatch.Versions()
	if first {
		versions.SetMaxKeyVersion(kmsg.Produce.Int16(), 11)
		versions.SetMaxKeyVersion(kmsg.EndTxn.Int16(), 4)
	}
	cl, err := kgo.NewClient(append(clientOptions(addr), kgo.MaxVersions(versions))...)
	if err != nil {
		panic(err) // options that don't fit
	}
	return &resender{cl: cl, rec: rec, first: first}
}

func (r *resender) id() string {
	if r.first {
		return "resender-1"
	}
	return "resender-2"
}

// open begins a transaction and writes a record.
func (r *resender) open(ctx context.Context) error {
	id := r.id()
	init := kmsg.NewPtrInitProducerIDRequest()
	// The transaction must outlast the trouble and the recovery from it, each of which can take a minute.
	init.TransactionalID, init.TransactionTimeoutMillis = &id, 300_000
	var got *kmsg.InitProducerIDResponse
	err := r.patiently(ctx, func() (err error) {
		got, err = init.RequestWith(ctx, r.cl)
		return errors.Join(err, codeOf(err, func() int16 { return got.ErrorCode }))
	})
	if err != nil {
		return fmt.Errorf("InitProducerId: %w", err)
	}
	r.t = r.rec.begin(id, r.n)
	r.n++
	w := r.rec.writeIn(r.t, &kgo.Record{Topic: topicSide})
	r.batch = rawbatch.Batch{Topic: topicSide, ProducerID: got.ProducerID, ProducerEpoch: got.ProducerEpoch,
		TransactionalID: id, Value: w.Value, TimestampMillis: time.Now().UnixMilli()}
	if r.first {
		add := kmsg.NewPtrAddPartitionsToTxnRequest()
		add.TransactionalID, add.ProducerID, add.ProducerEpoch = id, got.ProducerID, got.ProducerEpoch
		rt := kmsg.NewAddPartitionsToTxnRequestTopic()
		rt.Topic, rt.Partitions = topicSide, []int32{0}
		add.Topics = append(add.Topics, rt)
		err := r.patiently(ctx, func() error {
			resp, err := add.RequestWith(ctx, r.cl)
			return errors.Join(err, codeOf(err, func() int16 { return resp.Topics[0].Partitions[0].ErrorCode }))
		})
		if err != nil {
			return fmt.Errorf("AddPartitionsToTxn: %w", err)
		}
	}
	offset, err := r.send(ctx)
	if err != nil {
		return fmt.Errorf("a transaction's first batch: %w", err)
	}
	r.rec.acknowledge(w, offset)
	return nil
}

func codeOf(err error, code func() int16) error {
	if err != nil {
		return nil
	}
	return kerr.ErrorForCode(code())
}

func (r *resender) send(ctx context.Context) (offset int64, err error) {
	err = r.patiently(ctx, func() error {
		resp, err := r.batch.Request().RequestWith(ctx, r.cl)
		if err != nil {
			return err
		}
		p := resp.Topics[0].Partitions[0]
		offset = p.BaseOffset
		return kerr.ErrorForCode(p.ErrorCode)
	})
	return offset, err
}

// patiently repeats a request until its answer isn't a retriable error, for patience at most.
func (r *resender) patiently(ctx context.Context, ask func() error) error {
	for end := time.Now().Add(r.patience); ; wake.Sleep(ctx, 20*time.Millisecond) {
		err := ask()
		refused := new(kerr.Error)
		if err == nil || errors.As(err, &refused) && !refused.Retriable || ctx.Err() != nil || time.Now().After(end) {
			return err
		}
	}
}

// finish is called when the trouble is over.
func (r *resender) finish(ctx context.Context) error {
	want := r.t.Writes[0].Offset
	if offset, err := r.send(ctx); err != nil || offset != want {
		return fmt.Errorf("Dedup survives: the batch was at %d, sent again it got %d, %w", want, offset, err)
	}
	end := kmsg.NewPtrEndTxnRequest()
	end.TransactionalID, end.ProducerID, end.ProducerEpoch, end.Commit = r.batch.TransactionalID, r.batch.ProducerID,
		r.batch.ProducerEpoch, true
	r.rec.requestCommit(r.t)
	err := r.patiently(ctx, func() error {
		resp, err := end.RequestWith(ctx, r.cl)
		return errors.Join(err, codeOf(err, func() int16 { return resp.ErrorCode }))
	})
	if err != nil {
		return fmt.Errorf("EndTxn after a restart: %w", err)
	}
	r.rec.end(r.t, history.Done)
	if offset, err := r.send(ctx); err == nil && offset != want {
		return fmt.Errorf("Epoch: a batch that comes after the end of its transaction was taken, at %d", offset)
	}
	return nil
}
