package sharing

import (
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/handlers"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/internal/share"
	"github.com/kbroker/kbroker/internal/share/sharecoord"
	"github.com/kbroker/kbroker/internal/sim/events"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	lockDuration  = 700 * time.Millisecond
	deliveryLimit = 5
)

// newShares creates the broker's share service.
func (b *broker) newShares(host coord.Host) *share.Service {
	host.Go = func(_ *sync.WaitGroup, f func()) { b.Later(0, "background", f) }
	settings := &share.Settings{
		Rules: share.Rules{LockDuration: lockDuration, DeliveryLimit: deliveryLimit, MaxInFlight: 200, Renewals: true},
		Reset: share.Reset{Earliest: true},
	}
	if b.w.cfg.Faulty.ForgetLocks {
		settings.LockDuration = time.Millisecond
	}
	burying := *settings
	burying.DeadLetters = true
	states := &states{b, sharecoord.Requests{Do: b.router.Do}}
	return share.NewHosted(host, states, deadLetterTopics{b}, func(group string) *share.Settings {
		if hasDeadLetterTopic(keyOf(group, 0).group) {
			return &burying
		}
		return settings
	}, groups*membersPerGroup)
}

// hasDeadLetterTopic reports whether a group has a dead-letter topic.
func hasDeadLetterTopic(group int) bool { return group == 0 }

// deadLetterTopics are the groups' dead-letter topics.
type deadLetterTopics struct{ b *broker }

// Write implements share.DeadLetterTopics.
func (l deadLetterTopics) Write(d share.DeadLetters, done func()) {
	w, k := l.b.w, keyOf(d.Group, d.Partition)
	l.b.Later(w.Between(0, 300*events.Millisecond), "bury", func() {
		w.Note("broker %d: %v: %d to %d are buried", l.b.id, k, d.First, d.Last)
		for offset := d.First; offset <= d.Last; offset++ {
			w.truth[k].record(offset).buried = true
		}
		w.stats.Buried++
		done()
	})
}

// states routes a broker's share state requests to their coordinators, and records what they store.
type states struct {
	b    *broker
	next share.Persister
}

// Read implements share.Persister.
func (s *states) Read(r *kmsg.ReadShareGroupStateRequest, done func(*kmsg.ReadShareGroupStateResponse)) {
	k, row, w := keyOf(r.GroupID, r.Topics[0].Partitions[0].Partition), &r.Topics[0].Partitions[0], s.b.w
	epoch := row.LeaderEpoch
	if w.cfg.Faulty.KeepOldLeaders {
		row.LeaderEpoch = 0
	}
	s.next.Read(r, func(resp *kmsg.ReadShareGroupStateResponse) {
		a := &resp.Topics[0].Partitions[0]
		w.Note("broker %d, epoch %d: %v is loaded: code %d, from %d, %v", s.b.id, epoch, k, a.ErrorCode, a.StartOffset,
			a.StateBatches)
		switch a.ErrorCode {
		case 0:
			w.truth[k].stored(max(a.StartOffset, 0), 0, "the coordinator")
		case kerr.InvalidRequest.Code:
			w.Broken("Forgotten", "%v: the coordinator doesn't know it any more", k)
		}
		done(resp)
	})
}

// Write implements share.Persister.
func (s *states) Write(r *kmsg.WriteShareGroupStateRequest, done func(*kmsg.WriteShareGroupStateResponse)) {
	k, row, w := keyOf(r.GroupID, r.Topics[0].Partitions[0].Partition), &r.Topics[0].Partitions[0], s.b.w
	epoch := row.LeaderEpoch
	if w.cfg.Faulty.KeepOldLeaders {
		row.LeaderEpoch = 0
	}
	if w.cfg.Faulty.RespondBeforeStored {
		done(&kmsg.WriteShareGroupStateResponse{Topics: []kmsg.WriteShareGroupStateResponseTopic{{
			Partitions: []kmsg.WriteShareGroupStateResponseTopicPartition{{}}}}})
		done = func(*kmsg.WriteShareGroupStateResponse) {}
	}
	s.next.Write(r, func(resp *kmsg.WriteShareGroupStateResponse) {
		code := resp.Topics[0].Partitions[0].ErrorCode
		w.Note("broker %d, epoch %d: %v: stored from %d, %d complete, %v: code %d", s.b.id, epoch, k, row.StartOffset,
			row.DeliveryCompleteCount, row.StateBatches, code)
		if code == 0 {
			// A later write may have been stored by a later leader, which started from this leader's state.
			t := w.truth[k]
			t.stored(max(t.start, row.StartOffset), row.StartOffset+int64(row.DeliveryCompleteCount), "a leader")
		}
		done(resp)
	})
}

// dataLog is a partition that groups read. All of its records are committed.
type dataLog struct {
	leader  int
	epoch   int32
	batches []stateBatch
	end     int64
}

func (l *dataLog) now() leadership { return leadership{l.leader, l.epoch} }

// append appends records in batches of a few.
func (l *dataLog) append(r *rand.Rand, n int64) {
	for upTo := l.end + n; l.end < upTo; {
		b := batch.NewBuilder().SetBaseOffset(l.end)
		for range min(1+r.Int64N(5), upTo-l.end) {
			b.Append(0, nil, nil)
		}
		base := l.end
		l.end += int64(b.Len())
		l.batches = append(l.batches, stateBatch{b.Build(), base, l.end})
	}
}

// hostedLog is a dataLog as seen by one broker. Only its leader reads it. It implements share.Log.
type hostedLog struct {
	handlers.Partition // nil: the handlers of share groups call only the methods below
	*dataLog
	b         *broker
	partition int
	watchers  []replica.Watcher
}

// TopicID implements handlers.Partition.
func (*hostedLog) TopicID() metadata.TopicID { return topicID }

// CountSent implements handlers.Partition.
func (*hostedLog) CountSent(int64) {}

// BeginSync implements handlers.Partition. A dataLog has no unsynced records.
func (l *hostedLog) BeginSync() (end int64, needed bool) { return l.end, false }

// LeaderEpoch implements share.Log.
func (l *hostedLog) LeaderEpoch() int32 { return l.b.data[l.partition].epoch }

// Serving implements share.Log. A leader doesn't serve reads once there may be another one.
func (l *hostedLog) Serving() error {
	if known := l.b.data[l.partition]; known.leader != l.b.id || known != l.now() {
		return replica.ErrNotLeader
	}
	return nil
}

// Read implements share.Log.
func (l *hostedLog) Read(r replica.ReadRequest) (replica.ReadResult, error) {
	if err := l.Serving(); err != nil {
		return replica.ReadResult{}, err
	}
	if r.CurrentLeaderEpoch != l.LeaderEpoch() {
		return replica.ReadResult{}, replica.ErrFencedLeaderEpoch
	}
	result := replica.ReadResult{HighWatermark: l.end, LastStableOffset: l.end}
	result.Records = storage.Records{Next: r.Offset, Release: func() {}}
	first, _ := slices.BinarySearchFunc(l.batches, r.Offset, func(b stateBatch, offset int64) int {
		if b.next <= offset {
			return -1
		}
		return 1
	})
	for _, b := range l.batches[first:] {
		size := int64(len(b.bytes))
		if result.Records.Bytes+size > r.MaxBytes && (result.Records.Bytes > 0 || !r.AtLeastOne) {
			break
		}
		result.Records.Chunks = append(result.Records.Chunks, vfs.Chunk{Bytes: b.bytes})
		result.Records.Bytes += size
		result.Records.Next = b.next
	}
	return result, nil
}

// Offsets implements share.Log.
func (l *hostedLog) Offsets() (logStart, highWatermark, lastStable int64) { return 0, l.end, l.end }

// OffsetsKnown implements share.Log. A new leader sometimes doesn't know its offsets for a while.
func (l *hostedLog) OffsetsKnown() error {
	if !l.b.w.Healing && l.b.w.Chance(0.3) {
		return replica.ErrOffsetNotAvailable
	}
	return nil
}

// OffsetForTimestamp implements share.Log. All groups begin at the earliest offset.
func (l *hostedLog) OffsetForTimestamp(int64, replica.Isolation) (storage.TimestampOffset, error) {
	panic("nobody begins at a time")
}

// Watch implements share.Log.
func (l *hostedLog) Watch(w replica.Watcher) { l.watchers = append(l.watchers, w) }

// Unwatch implements share.Log.
func (l *hostedLog) Unwatch(w replica.Watcher) {
	l.watchers = slices.DeleteFunc(slices.Clone(l.watchers), func(x replica.Watcher) bool { return x == w })
}

// wake notifies the watchers of more records or, with 0, of another change.
func (l *hostedLog) wake(more int64) {
	for _, x := range l.watchers {
		x.Wake(more, false)
	}
}

var (
	_ share.Log              = (*hostedLog)(nil)
	_ share.Persister        = (*states)(nil)
	_ share.DeadLetterTopics = deadLetterTopics{}
)
