package chaos

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/kbroker/kbroker/compat-tests/chaos/history"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// observer consumes all topics with read_committed during the whole test, and asks for the ends of their partitions.
type observer struct {
	mu   sync.Mutex
	seen []history.Record
	ends []history.Ends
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
		fetches.EachRecord(func(r *kgo.Record) { o.seen = append(o.seen, read(r)) })
		o.mu.Unlock()
	}
}

func read(r *kgo.Record) history.Record {
	return history.Record{Position: history.Position{Partition: history.Partition{Topic: r.Topic, Partition: r.Partition},
		Offset: r.Offset}, Value: string(r.Value)}
}

func (o *observer) watch(ctx context.Context, addr string) {
	cl, err := kgo.NewClient(clientOptions(addr)...)
	if err != nil {
		panic(err) // options that don't fit
	}
	defer cl.Close()
	for ctx.Err() == nil {
		if ends, err := endsOf(ctx, kadm.NewClient(cl), topics...); err == nil {
			o.mu.Lock()
			o.ends = append(o.ends, ends...)
			o.mu.Unlock()
		}
		wake.Sleep(ctx, 100*time.Millisecond)
	}
}

// endsOf asks for the last stable offsets first.
func endsOf(ctx context.Context, adm *kadm.Client, of ...string) ([]history.Ends, error) {
	stable, err := adm.ListCommittedOffsets(ctx, of...)
	if err != nil || stable.Error() != nil {
		return nil, fmt.Errorf("last stable offsets: %w", errors.Join(err, stable.Error()))
	}
	high, err := adm.ListEndOffsets(ctx, of...)
	if err != nil || high.Error() != nil {
		return nil, fmt.Errorf("end offsets: %w", errors.Join(err, high.Error()))
	}
	var ends []history.Ends
	high.Each(func(h kadm.ListedOffset) {
		if s, ok := stable.Lookup(h.Topic, h.Partition); ok {
			ends = append(ends, history.Ends{Partition: history.Partition{Topic: h.Topic, Partition: h.Partition},
				LastStable: s.Offset, HighWatermark: h.Offset})
		}
	})
	return ends, nil
}

// settle waits, for limit at most, until no partition has an open transaction. It returns the ends.
func settle(ctx context.Context, adm *kadm.Client, limit time.Duration, of ...string) ([]history.Ends, error) {
	deadline := time.Now().Add(limit)
	for {
		ends, err := endsOf(ctx, adm, of...)
		open := false
		for _, e := range ends {
			open = open || e.LastStable < e.HighWatermark
		}
		if err == nil && !open || time.Now().After(deadline) {
			return ends, err
		}
		wake.Sleep(ctx, 50*time.Millisecond)
	}
}

// readAll reads every topic to its end. Nobody writes any more.
func readAll(ctx context.Context, addr string, ends []history.Ends, level kgo.IsolationLevel) ([]history.Record,
	error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	cl, err := kgo.NewClient(append(clientOptions(addr), kgo.ConsumeTopics(topics...), kgo.FetchIsolationLevel(level),
		kgo.KeepControlRecords(),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))...)
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	left := map[history.Partition]int64{}
	for _, e := range ends {
		if e.LastStable > 0 {
			left[e.Partition] = e.LastStable - 1 // a marker: the last that happens in a partition
		}
	}
	var all []history.Record
	for len(left) > 0 {
		fetches := cl.PollFetches(ctx)
		if ctx.Err() != nil {
			return nil, fmt.Errorf("%w: of %v not all was read", ctx.Err(), left)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			rec := read(r)
			if last, ok := left[rec.Partition]; ok && rec.Offset >= last {
				delete(left, rec.Partition)
			}
			if !r.Attrs.IsControl() {
				all = append(all, rec)
			}
		})
	}
	return all, nil
}

// committed returns the stable offsets of the copying group.
func committed(ctx context.Context, adm *kadm.Client) (map[int32]int64, error) {
	got, err := adm.FetchOffsets(ctx, copyGroup)
	if errors.Is(err, kerr.GroupIDNotFound) {
		return nil, nil // it never committed
	}
	if err != nil || got.Error() != nil {
		return nil, fmt.Errorf("committed offsets: %w", errors.Join(err, got.Error()))
	}
	offsets := map[int32]int64{}
	got.Each(func(o kadm.OffsetResponse) {
		if o.Topic == topicIn {
			offsets[o.Partition] = o.At
		}
	})
	return offsets, nil
}
