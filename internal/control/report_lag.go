package control

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/base/groups"
	nextrecord "github.com/kbroker/kbroker/internal/base/unread"
	"github.com/kbroker/kbroker/internal/lag"
	"github.com/kbroker/kbroker/internal/txncoord"
)

// accountLines returns the indented facts about a group that has lag. They need no samples, so it doesn't wait.
func accountLines(ctx context.Context, brokers []Broker, g Group) (lines []string) {
	observed := lag.Group{ID: g.ID, HasMembers: len(g.Members) > 0}
	for _, p := range g.Partitions {
		next := p.EndOffset - p.OffsetLag
		if g.Type == groups.Share {
			next = p.Committed
		}
		observed.Positions = append(observed.Positions, lag.Position{ID: lag.ID{Topic: p.Topic, Partition: p.Partition},
			Committed: p.Committed, Next: next, End: p.EndOffset, Lag: p.Lag})
	}
	if !slices.ContainsFunc(observed.Positions, func(p lag.Position) bool { return p.Lag > 0 }) {
		return nil
	}

	for _, line := range lag.Look(ctx, localSource(brokers), observed, &lag.Samples{}, time.Now()).Sentences() {
		lines = append(lines, "  "+line)
	}
	return lines
}

// localSource is a lag.Source of the brokers in this process. It sends no request, so faults don't apply to it.
type localSource []Broker

func (s localSource) NowMillis() int64 { return withLatestMetadata(s).Node().WallMillis() }

// fromLeaders returns a value for each partition that is led in this process, unless f fails.
func fromLeaders[V any](s localSource, ids []lag.ID, f func(*replica.Partition) (V, error)) map[lag.ID]V {
	found := map[lag.ID]V{}
	for _, id := range ids {
		p, err := leaderOf(s, id.Topic, id.Partition)
		if err != nil {
			continue
		}
		if v, err := f(p); err == nil {
			found[id] = v
		}
	}
	return found
}

func (s localSource) StableOffsets(_ context.Context, ids []lag.ID) map[lag.ID]int64 {
	return fromLeaders(s, ids, func(p *replica.Partition) (int64, error) {
		_, _, stable := p.Offsets()
		return stable, checkHighWatermark(p)
	})
}

func (s localSource) LocalStarts(_ context.Context, ids []lag.ID) map[lag.ID]int64 {
	return fromLeaders(s, ids, func(p *replica.Partition) (int64, error) { return p.LocalLogStartOffset(), nil })
}

func (s localSource) OffsetsAfter(_ context.Context, ids []lag.ID, millis int64) map[lag.ID]int64 {
	return fromLeaders(s, ids, func(p *replica.Partition) (int64, error) {
		found, err := p.OffsetForTimestamp(millis, replica.ReadUncommitted)
		return found.Offset, err
	})
}

func (s localSource) OpenTransactions(_ context.Context, ids []lag.ID) map[lag.ID][]lag.OpenTransaction {
	return fromLeaders(s, ids, func(p *replica.Partition) (open []lag.OpenTransaction, _ error) {
		for _, producer := range p.Producers() {
			if producer.CurrentTxnStartOffset >= 0 {
				open = append(open, lag.OpenTransaction{Offset: producer.CurrentTxnStartOffset, ProducerID: producer.ProducerID})
			}
		}
		return open, nil
	})
}

func (s localSource) Transactions(_ context.Context, producerIDs []int64) map[int64]lag.Described {
	found := map[int64]lag.Described{}
	for _, b := range s {
		all, _ := b.Transactions().List() // a transaction whose coordinator is loading stays unnamed
		for _, t := range all {
			if t.State != txncoord.Ongoing || !slices.Contains(producerIDs, t.Producer.ID) {
				continue
			}
			d := lag.Described{ID: t.ID, StartMillis: t.StartMillis}
			for _, p := range t.Partitions {
				d.Partitions = append(d.Partitions, lag.ID{Topic: p.Topic, Partition: p.Partition})
			}
			found[t.Producer.ID] = d
		}
	}
	return found
}

func (s localSource) Activity(_ context.Context, group string) groups.Activity {
	for _, b := range s {
		if activity, ok := b.Groups().Activity(group, func(string) bool { return true }); ok {
			return activity
		}
	}
	return groups.Activity{}
}

func (s localSource) Fetch(_ context.Context, id lag.ID, f nextrecord.Fetch) (got nextrecord.Fetched, err error) {
	p, err := leaderOf(s, id.Topic, id.Partition)
	if err != nil {
		return got, err
	}
	if f.Offset < p.LocalLogStartOffset() {
		return got, kerr.OffsetMovedToTieredStorage
	}
	isolation := replica.ReadUncommitted
	if f.ReadCommitted {
		isolation = replica.ReadCommitted
	}
	r, err := p.Read(replica.ReadRequest{Offset: f.Offset, MaxBytes: int64(f.MaxBytes), AtLeastOne: true,
		Isolation: isolation, CurrentLeaderEpoch: -1, LastFetchedEpoch: -1})
	if err != nil {
		return got, err
	}
	defer r.Records.Release()

	var fetched kmsg.FetchResponseTopicPartition
	if fetched.RecordBatches, err = bytesOf(r.Records); err != nil {
		return got, err
	}
	for _, t := range r.Aborted {
		fetched.AbortedTransactions = append(fetched.AbortedTransactions,
			kmsg.FetchResponseTopicPartitionAbortedTransaction{ProducerID: t.ProducerID, FirstOffset: t.FirstOffset})
	}
	return lag.FirstRecord(&fetched, f.Offset)
}
