package chaos

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/sim/history"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// observer consumes all topics with read_committed during the whole test, and asks for the ends of their partitions.
type observer struct {
	mu   sync.Mutex
	seen []history.Read
	ends []history.Marks
}

func (o *observer) consume(ctx context.Context, addr string) {
	cl, err := kgo.NewClient(append(clientOptions(addr), kgo.ConsumeTopics(topics...),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchMaxWait(200*time.Millisecond))...)
	if err != nil {
		panic(err) // options that don't fit
	}
	defer cl.Close()
	for ctx.Err() == nil {
		fetches := cl.PollFetches(ctx)
		o.mu.Lock()
		fetches.EachRecord(func(r *kgo.Record) { o.seen = append(o.seen, read(observerName, r, true)) })
		o.mu.Unlock()
	}
}

const observerName = "the observer"

func read(consumer string, r *kgo.Record, committed bool) history.Read {
	return history.Read{Consumer: consumer, Partition: partitionName(r.Topic, r.Partition), Committed: committed,
		Offset: r.Offset, Value: string(r.Value), At: now()}
}

func (o *observer) watch(ctx context.Context, addr string) {
	cl, err := kgo.NewClient(clientOptions(addr)...)
	if err != nil {
		panic(err) // options that don't fit
	}
	defer cl.Close()
	epochs := map[string]int32{}
	for ctx.Err() == nil {
		if ends, err := endsOf(ctx, kadm.NewClient(cl), epochs, topics...); err == nil {
			o.mu.Lock()
			o.ends = append(o.ends, ends...)
			o.mu.Unlock()
		}
		wake.Sleep(ctx, 100*time.Millisecond)
	}
}

// endsOf asks for the last stable offsets first. The marks have no Begin, so they aren't compared with what was
// acknowledged meanwhile: a leader that is cut off may still respond. It may do so even after its successor has, if
// the change was planned. That is an error here: epochs has the latest leader epoch seen in each partition.
func endsOf(ctx context.Context, adm *kadm.Client, epochs map[string]int32, of ...string) ([]history.Marks, error) {
	stable, err := adm.ListCommittedOffsets(ctx, of...)
	if err != nil || stable.Error() != nil {
		return nil, fmt.Errorf("last stable offsets: %w", errors.Join(err, stable.Error()))
	}
	high, err := adm.ListEndOffsets(ctx, of...)
	if err != nil || high.Error() != nil {
		return nil, fmt.Errorf("end offsets: %w", errors.Join(err, high.Error()))
	}
	var ends []history.Marks
	high.Each(func(h kadm.ListedOffset) {
		s, ok := stable.Lookup(h.Topic, h.Partition)
		name := partitionName(h.Topic, h.Partition)
		epochs[name] = max(epochs[name], h.LeaderEpoch, s.LeaderEpoch)
		if ok && min(h.LeaderEpoch, s.LeaderEpoch) < epochs[name] {
			err = fmt.Errorf("a former leader of %s has responded", name)
		} else if ok {
			ends = append(ends, history.Marks{Partition: name, LogStart: -1,
				LastStable: s.Offset, HighWatermark: h.Offset, At: now()})
		}
	})
	return ends, err
}

// settle waits, for limit at most, until no partition has an open transaction. It returns the ends.
func settle(ctx context.Context, adm *kadm.Client, limit time.Duration, of ...string) ([]history.Marks, error) {
	var ends []history.Marks
	err := testkit.Retry(ctx, limit, func() (err error) {
		if ends, err = endsOf(ctx, adm, map[string]int32{}, of...); err != nil {
			return err
		}
		for _, e := range ends {
			if e.LastStable < e.HighWatermark {
				return fmt.Errorf("LSO: %s is stable up to %d of %d", e.Partition, e.LastStable, e.HighWatermark)
			}
		}
		return nil
	})
	return ends, err
}

// readAll reads every topic to its end, and returns the records by partition. Nobody writes any more.
func readAll(ctx context.Context, addr string, ends []history.Marks,
	level kgo.IsolationLevel) (map[string][]history.Read, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	cl, err := kgo.NewClient(append(clientOptions(addr), kgo.ConsumeTopics(topics...), kgo.FetchIsolationLevel(level),
		kgo.KeepControlRecords(),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))...)
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	left := map[string]int64{}
	for _, e := range ends {
		if e.LastStable > 0 {
			left[e.Partition] = e.LastStable - 1 // a marker: the last that happens in a partition
		}
	}
	all := map[string][]history.Read{}
	for len(left) > 0 {
		fetches := cl.PollFetches(ctx)
		if ctx.Err() != nil {
			return nil, fmt.Errorf("%w: of %v not all was read", ctx.Err(), left)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			rec := read("the last reader", r, level == kgo.ReadCommitted())
			if last, ok := left[rec.Partition]; ok && rec.Offset >= last {
				delete(left, rec.Partition)
			}
			if !r.Attrs.IsControl() {
				all[rec.Partition] = append(all[rec.Partition], rec)
			}
		})
	}
	return all, nil
}

// committed returns the stable offsets of the copying group.
func committed(ctx context.Context, adm *kadm.Client) (map[string]int64, error) {
	got, err := adm.FetchOffsets(ctx, copyGroup)
	if errors.Is(err, kerr.GroupIDNotFound) {
		return map[string]int64{}, nil // it never committed
	}
	if err != nil || got.Error() != nil {
		return nil, fmt.Errorf("committed offsets: %w", errors.Join(err, got.Error()))
	}
	offsets := map[string]int64{}
	got.Each(func(o kadm.OffsetResponse) {
		if o.Topic == topicIn {
			offsets[partitionName(o.Topic, o.Partition)] = o.At
		}
	})
	return offsets, nil
}
