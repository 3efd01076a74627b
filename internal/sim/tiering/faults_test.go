package tiering_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/control"
	"github.com/kbroker/kbroker/internal/sim/history"
	"github.com/kbroker/kbroker/internal/sim/seeds"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

const (
	// Records are deleted only in the partition trimmed.
	whole, trimmed = 0, 1
	faultTime      = 40 * time.Second
)

// run is a world with clients that record what they see.
type run struct {
	*world
	rand    *rand.Rand
	started time.Time
	// deletedBefore is the highest offset of any DeleteRecords.
	deletedBefore int64

	mu      sync.Mutex
	history history.History
}

func TestWholeBrokers(t *testing.T) {
	seeds.Each(t, seeds.Count(3), func(t *testing.T, seed uint64) {
		synctest.Test(t, func(t *testing.T) {
			r := &run{world: newWorld(t, 2, "local.retention.bytes=1"), started: time.Now(),
				rand: rand.New(rand.NewPCG(testkit.Seed(t), seed))}
			r.run()
		})
	})
}

func (r *run) now() int64 { return int64(time.Since(r.started)) }

func (r *run) run() {
	ctx, stop := context.WithCancel(r.t.Context())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer stop()
	clients.Go(func() { r.produce(ctx) })
	clients.Go(func() { r.transact(ctx) })
	clients.Go(func() { r.reread(ctx) })
	time.Sleep(3 * time.Second)
	r.store.faulty.Store(true)
	for time.Since(r.started) < faultTime {
		r.fault()
		if missing, _ := r.compare(); len(missing) > 0 {
			r.t.Fatalf("the metadata list missing objects: %v", missing)
		}
		time.Sleep(time.Duration(r.rand.Int64N(int64(time.Second))))
	}
	r.store.faulty.Store(false)
	stop()
	clients.Wait()
	r.finish()
	for _, v := range history.Check(&r.history) {
		r.t.Errorf("violation in the history: %v", v)
	}
	testkit.Eventually(r.t, waitTimeout, func() error {
		_, err := r.admin.DeleteTopic(r.t.Context(), topic)
		if errors.Is(err, kerr.UnknownTopicOrPartition) { // an earlier attempt has succeeded
			return nil
		}
		return err
	})
	r.awaitClean()
}

func (r *run) fault() {
	id, partition := r.rand.IntN(3)+1, r.rand.Int32N(2)
	lasts := time.Duration(r.rand.Int64N(int64(4 * time.Second)))
	switch r.rand.IntN(7) {
	case 0, 1:
		testkit.Check(r.t, r.Kill(id))
		time.Sleep(lasts)
		testkit.Check(r.t, r.Start(r.t.Context(), id))
	case 2:
		testkit.Check(r.t, r.CutOff(id, control.FromBrokers))
		time.Sleep(2 * lasts)
		testkit.Check(r.t, r.Connect(id))
	case 3, 4:
		order := r.rand.Perm(3)
		_ = r.reassign(partition, int32(order[0]+1), int32(order[1]+1)) // the controller may be changing
	case 5:
		r.store.down.Store(true)
		time.Sleep(lasts)
		r.store.down.Store(false)
	case 6:
		var before kadm.Offsets
		r.deletedBefore = max(r.deletedBefore, r.rand.Int64N(r.info(trimmed).Remote.End+1))
		before.AddOffset(topic, trimmed, r.deletedBefore, -1)
		_, _ = r.admin.DeleteRecords(testkit.Within(r.t, 5*time.Second), before) // the leader may be changing
	}
}

// write sends one record and waits for its acknowledgement.
func (r *run) write(cl *kgo.Client, producer string, seq int, txn *history.Transaction) error {
	record := &kgo.Record{Partition: int32(seq % 2), Value: fmt.Appendf(nil, "%s-%060d", producer, seq)}
	w := &history.Write{Partition: fmt.Sprint(record.Partition), Value: string(record.Value), Producer: producer, Seq: seq,
		Transaction: txn, Begin: r.now(), End: history.Never, Offset: -1}
	ctx, cancel := context.WithTimeout(r.t.Context(), waitTimeout)
	defer cancel()
	err := cl.ProduceSync(ctx, record).FirstErr()
	if err == nil {
		w.Acked(r.now(), record.Offset)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.history.Writes = append(r.history.Writes, w)
	if txn != nil {
		txn.Writes = append(txn.Writes, w)
	}
	return err
}

func (r *run) produce(ctx context.Context) {
	cl := r.client()
	for seq := 0; wake.Sleep(ctx, 60*time.Millisecond); seq++ {
		if err := r.write(cl, "idempotent", seq, nil); err != nil {
			r.t.Errorf("the producer failed: %v", err)
			return
		}
	}
}

// transact writes transactions that span segments, and aborts every third. After an error it starts a new producer.
func (r *run) transact(ctx context.Context) {
	for life := 0; ctx.Err() == nil; life++ {
		cl := r.client(kgo.TransactionalID("id"), kgo.TransactionTimeout(20*time.Second))
		for n := 0; ctx.Err() == nil && r.transaction(cl, fmt.Sprint("transactional-", life), n) == nil; {
			n++
		}
		cl.Close()
		wake.Sleep(ctx, 100*time.Millisecond)
	}
}

func (r *run) transaction(cl *kgo.Client, producer string, n int) error {
	const records = 4
	txn := &history.Transaction{Name: producer, Begin: r.now(), CommitRequestedAt: history.Never, End: history.Never}
	if err := cl.BeginTransaction(); err != nil {
		return err
	}
	for i := range records {
		time.Sleep(100 * time.Millisecond)
		if err := r.write(cl, producer, n*records+i, txn); err != nil {
			return err
		}
	}
	end, outcome := kgo.TryAbort, history.Rejected
	if n%3 > 0 {
		end, outcome, txn.CommitRequestedAt = kgo.TryCommit, history.Done, r.now()
	}
	err := cl.EndTransaction(testkit.Within(r.t, waitTimeout), end)
	if err == nil {
		txn.End, txn.Outcome = r.now(), outcome
	}
	return err
}

// reread reads the whole partition again and again, with read_committed. It must never be told to skip records.
func (r *run) reread(ctx context.Context) {
	for n := 0; ctx.Err() == nil; n++ {
		cl := r.client(kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.ConsumeResetOffset(kgo.NoResetOffset()),
			kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {whole: kgo.NewOffset().At(0)}}))
		at := history.Position{Consumer: fmt.Sprint("reader-", n), Partition: fmt.Sprint(whole), Committed: true}
		pass, cancel := context.WithTimeout(ctx, 8*time.Second)
		for pass.Err() == nil {
			fetches := cl.PollFetches(pass)
			if errors.Is(fetches.Err(), kerr.OffsetOutOfRange) {
				r.t.Errorf("%s at offset %d: %v", at.Consumer, at.Next, fetches.Err())
				<-pass.Done()
			}
			r.mu.Lock()
			for record := range fetches.RecordsAll() {
				r.history.Reads = append(r.history.Reads, r.read(at.Consumer, record, true))
				at.Next = record.Offset + 1
			}
			r.mu.Unlock()
		}
		cancel()
		cl.Close()
		r.mu.Lock()
		r.history.Positions = append(r.history.Positions, at)
		r.mu.Unlock()
	}
}

func (r *run) read(consumer string, record *kgo.Record, committed bool) history.Read {
	return history.Read{Consumer: consumer, Partition: fmt.Sprint(record.Partition), Committed: committed,
		Offset: record.Offset, Value: string(record.Value), At: r.now()}
}

// finish waits until the cluster has healed and all closed segments are remote, and then reads everything.
func (r *run) finish() {
	cl := r.client(kgo.TransactionalID("id"))
	testkit.Eventually(r.t, waitTimeout, func() error { // aborts the last producer's open transaction
		_, _, err := cl.ProducerID(testkit.Within(r.t, waitTimeout))
		return err
	})
	last := r.client()
	for partition := range int32(2) {
		testkit.Eventually(r.t, waitTimeout, func() error {
			if p := r.info(partition); len(p.Replicas) != 2 || len(p.ISR) != 2 {
				return fmt.Errorf("%+v", p)
			}
			return nil
		})
		testkit.Check(r.t, r.write(last, "last", int(partition), nil))
	}
	r.awaitClean()
	for partition := range int32(2) {
		f := history.Final{Partition: fmt.Sprint(partition)}
		testkit.Eventually(r.t, waitTimeout, func() error {
			p, err := r.leader(partition)
			if err != nil {
				return err
			}
			f.LogStart, f.End, f.LastStable = p.Offsets()
			if f.LastStable < f.End || p.Size() > 2048 {
				return fmt.Errorf("%+v with %d local bytes", f, p.Size())
			}
			return nil
		})
		if partition == whole && f.LogStart > 0 || f.LogStart > r.deletedBefore {
			r.t.Errorf("partition %d starts at %d", partition, f.LogStart)
		}
		for _, record := range r.readAll(partition, f.End, kgo.ReadUncommitted()) {
			f.Uncommitted = append(f.Uncommitted, r.read("final", record, false))
		}
		for _, record := range r.readAll(partition, f.End, kgo.ReadCommitted()) {
			f.Committed = append(f.Committed, r.read("final", record, true))
		}
		r.history.Finals = append(r.history.Finals, f)
	}
	if r.info(whole).Remote.Empty() || r.store.faults.Load() == 0 {
		r.t.Error("too little has happened: the run proved nothing")
	}
}
