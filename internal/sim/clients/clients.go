// Package clients simulates the Kafka clients of a broker or cluster. Each client is a coroutine that is driven by
// events, uses connections that can break, and behaves like a real Kafka client. Its observations are recorded in a
// history. The simulation tells the clients where its brokers are (Cluster).
package clients

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"io"

	"github.com/kbroker/kbroker/internal/sim/events"
	"github.com/kbroker/kbroker/internal/sim/history"
	"github.com/kbroker/kbroker/storage"
)

// Durations in virtual microseconds.
const (
	millisecond = events.Millisecond
	second      = events.Second
)

// World is the simulation run that the clients belong to.
type World struct {
	*events.Queue
	Cluster Cluster
	// History is what the clients saw. Violations are faults that only the simulation can see.
	History    history.History
	Violations []history.Violation
	Count      Counts
	// Loss is the probability that a request breaks its connection. Slow is the longest delay of a message in µs.
	Loss float64
	Slow int64
	// Healing is set once fault injection has ended. Over is set when all clients must stop.
	Healing, Over bool
	// OneAtFirst makes a producer wait for its first acknowledgement before it sends more batches to a partition. A log
	// accepts any sequence number from an unknown producer, so if the first batch went to another leader, the second could
	// otherwise overtake it.
	OneAtFirst bool
	// Pipelining makes a producer remember leaders, and send to a new one while batches are in flight to the old one.
	Pipelining bool
	// MayRejectSequence, if set, reports whether a log may rightly find a batch out of sequence.
	MayRejectSequence func(RejectedBatch) bool
	// LeaderAcks are the acknowledgements with acks=1.
	LeaderAcks []LeaderAck
	// Keys is the number of different keys, or 0 for the usual number.
	Keys int
	// Recreated is a topic that is deleted and created again, so that its offsets and producer states start over.
	Recreated string
	// Expired has the highest log start offset that retention or DeleteRecords has chosen for each partition. The next
	// leader may not have learned of it.
	Expired map[storage.TopicPartition]int64
	// WithLoss has the partitions for which a leader has recorded a loss. A batch that was in it fails.
	WithLoss map[storage.TopicPartition]bool
	// Timeout is how long clients wait for a response, in µs.
	Timeout int64
	Tasks   []*Task

	cleanups  []func()
	consumers []*consumer
	nextValue int
	// hasMemberEpochs is set if the copiers may form a consumer group, whose members have no common generation.
	hasMemberEpochs bool
	// readers has the members of modern groups, by ID.
	readers map[string]*reader
}

// Counts counts what the clients did.
type Counts struct {
	Writes, Commits, Aborts, Fenced, Resends, Copied, Rebalances, OffsetReads, Redirects int
}

// Cluster tells clients what they need to know about the brokers.
type Cluster interface {
	// Find returns the broker that a client would send the request to; ok is false if it knows of none.
	Find(c *Client, to To) (id int32, ok bool)
	// Dial connects a client to a broker. It returns false if the broker can't be reached.
	Dial(cn *Conn, id int32) bool
	// WallMillis returns the wall-clock time.
	WallMillis() int64
	// Recorded reports whether a topic holds values that clients wrote. Compacted reports whether compaction may remove
	// them.
	Recorded(topic string) bool
	Compacted(topic string) bool
}

// To identifies the broker that a request is for: the leader of a partition or, if ID is set, the coordinator of a
// transactional ID.
type To struct {
	Partition storage.TopicPartition
	ID        string
	// Group, if set, means the coordinator of this group.
	Group string
	// Follower means that any replica of the partition may be used.
	Follower bool
	// NotOlder excludes a coordinator that is older than one that the client has already used.
	NotOlder bool

	broker   int32 // a specific broker, unless it is 0
	promptly bool  // the request never arrives after its connection has broken
}

// Broken records a violation that only the simulation can see.
func (w *World) Broken(invariant, format string, args ...any) {
	v := history.Violation{Invariant: invariant, Detail: fmt.Sprintf(format, args...)}
	w.Note("VIOLATION %v", v)
	if len(w.Violations) < 10 {
		w.Violations = append(w.Violations, v)
	}
}

// Delay returns a random message delay.
func (w *World) Delay() int64 { return w.Between(50, w.Slow) }

// values generates n new values, with keys from a small set.
func (w *World) values(who string, n int) (keys, values []string) {
	for range n {
		w.nextValue++
		keys = append(keys, fmt.Sprintf("k%d", w.Rand.IntN(cmp.Or(w.Keys, 12))))
		values = append(values, fmt.Sprintf("%s:%d", who, w.nextValue))
	}
	return keys, values
}

// Cleanup registers f to be called by Stop.
func (w *World) Cleanup(f func()) { w.cleanups = append(w.cleanups, f) }

// Stop ends all clients and goroutines of brokers, whatever they are doing.
func (w *World) Stop() {
	for _, f := range w.cleanups {
		f()
	}
}

// Sum adds the history to the hash.
func (w *World) Sum() {
	for _, x := range w.History.Writes {
		w.Mix(hashString(x.Value), uint64(x.Begin), uint64(x.End), uint64(x.Offset), uint64(x.Outcome))
	}
	for _, r := range w.History.Reads {
		w.Mix(hashString(r.Value), uint64(r.Offset), uint64(r.At))
	}
	for _, h := range w.History.Holdings {
		w.Mix(hashString(h.Partition), uint64(h.From), uint64(h.Until), uint64(h.Confirmed))
	}
	for _, f := range w.History.Finals {
		w.Mix(uint64(f.LogStart), uint64(f.End), uint64(len(f.Committed)), uint64(len(f.Uncommitted)))
	}
}

func hashString(s string) uint64 {
	h := fnv.New64a()
	_, _ = io.WriteString(h, s) // writing to a hash never fails
	return h.Sum64()
}
