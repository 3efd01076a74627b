// Package warnings finds mistakes of applications in what their clients send and receive. A warning describes something
// that has happened, never a mere setting, and says what to change.
//
// A cluster has one Detector. Its work is bounded: after each reset, it examines a limited amount of traffic and then
// stops intercepting, so that a broker under load runs at full speed.
package warnings

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/kbroker/kbroker/internal/control/traffic"
)

const (
	// maxWarnings is how many warnings a Detector keeps. It drops later ones.
	maxWarnings = 100
	// maxTracked limits each of a Detector's tables. A full table accepts no new entries.
	maxTracked = 10_000
	// budgetBytes is how much is examined after a reset: of produced batches, of fetched records, and of offset commits.
	// Each request counts as at least minCostBytes.
	budgetBytes, minCostBytes = 32 << 20, 4 << 10
	// maxExaminedBytes is the size of the largest fetch response or decompressed batch that is examined.
	maxExaminedBytes = 2 << 20
)

// The kinds of warnings.
const (
	UnassignedPartition = "unassigned-partition"
	AcksZero            = "acks-0"
	SplitKey            = "split-key"
	AbortedDelivered    = "aborted-delivered"
	FormerOwnerCommit   = "former-owner-commit"
	CommitOffByOne      = "commit-off-by-one"
	DuplicateWrite      = "duplicate-write"
	ExpiredOnArrival    = "expired-on-arrival"
)

// Warning is a probable mistake of the application.
type Warning struct {
	Kind    string `json:"kind" jsonschema:"unassigned-partition, acks-0, split-key, aborted-delivered, former-owner-commit, commit-off-by-one, duplicate-write or expired-on-arrival"`
	Message string `json:"message" jsonschema:"what happened"`
	Advice  string `json:"advice" jsonschema:"what to change"`
}

// List holds the warnings since the last reset.
type List struct {
	Warnings []Warning `json:"warnings"`
	Partial  bool      `json:"partial" jsonschema:"there was more traffic than the broker examines, so warnings may be missing"`
}

// Cluster is what a Detector looks up.
type Cluster interface {
	// Consumers describes one group or, if id is empty, all groups that have members.
	Consumers(id string) []traffic.Group
	// Withheld lists the partitions that a scenario has taken from a group.
	Withheld(group string) []traffic.Partition
	Topic(name string) traffic.Topic
	// Outcome returns how the transaction of the batch at an offset has ended.
	Outcome(p traffic.Partition, offset int64) Outcome
	// LogStartOffset and LogEndOffset return -1 if the offset is unknown.
	LogStartOffset(p traffic.Partition) int64
	LogEndOffset(p traffic.Partition) int64
	// HasExpired reports whether retention may already delete a record that is written to a partition with a timestamp.
	HasExpired(p traffic.Partition, timestampMillis int64) bool
}

// Outcome is how a transaction has ended.
type Outcome int

// Undecided also covers a batch that can't be read at the moment.
const (
	Undecided Outcome = iota
	Committed
	Aborted
)

// Detector collects the warnings of a cluster. It is safe for concurrent use.
type Detector struct {
	cluster                      Cluster
	produced, fetched, committed budget
	// skipped is set if something was too large to examine, or didn't fit into a table.
	skipped atomic.Bool

	mu sync.Mutex // guards the fields below; it isn't held during calls of the Cluster
	findings
	// subscribed holds each topic as it was when a group first subscribed to it. It outlives a reset, as members do.
	subscribed map[groupTopic]traffic.Topic
	// expired holds the first expired record of each partition, until that record is deleted.
	expired map[traffic.Partition]ExpiredRecord
}

// findings is what a Detector has seen since the last reset.
type findings struct {
	warnings []Warning
	// taken is how many warnings TakeNew has returned.
	taken int
	// subjects holds what the warnings are about, so that each is given once.
	subjects map[subject]bool
	keys     map[topicKey]keyWrite
	// unresolved holds the transactional batches that read_uncommitted consumers have received.
	unresolved map[deliveredBatch]bool
	// fetchedUpTo holds the offset after the last record that was fetched from a partition.
	fetchedUpTo traffic.Offsets
	// commits holds the last offsets that members have committed.
	commits map[groupPartition]int64
}

type subject struct{ kind, who, topic string }

// budget counts the bytes that have been examined.
type budget struct{ spent atomic.Int64 }

func (b *budget) left() bool      { return b.spent.Load() < budgetBytes }
func (b *budget) spend(bytes int) { b.spent.Add(int64(max(bytes, minCostBytes))) }

// New returns a Detector without warnings.
func New(cluster Cluster) *Detector { return &Detector{cluster: cluster} }

// Clear removes the warnings, and starts examining traffic again.
func (d *Detector) Clear() {
	d.mu.Lock()
	d.expired = nil
	d.mu.Unlock()
	d.ClearTraffic()
}

// ClearTraffic is like Clear, but remembers the expired records. It is for the end of a reset, which has itself written
// the records that the test has declared.
func (d *Detector) ClearTraffic() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.findings = findings{}
	d.skipped.Store(false)
	for _, b := range []*budget{&d.produced, &d.fetched, &d.committed} {
		b.spent.Store(0)
	}
}

// All lists the warnings, oldest first.
func (d *Detector) All() List {
	d.CheckAssignments("")
	d.resolveTransactions()
	d.resolveExpired()
	d.mu.Lock()
	defer d.mu.Unlock()
	return List{
		Warnings: append([]Warning{}, d.warnings...),
		Partial:  d.skipped.Load() || !d.produced.left() || !d.fetched.left() || !d.committed.left(),
	}
}

// TakeNew lists the warnings that it hasn't returned before, so that tests which share a broker each get their own.
func (d *Detector) TakeNew() []Warning {
	d.CheckAssignments("")
	d.resolveTransactions()
	d.resolveExpired()
	d.mu.Lock()
	defer d.mu.Unlock()
	fresh := append([]Warning{}, d.warnings[d.taken:]...)
	d.taken = len(d.warnings)
	return fresh
}

// warn adds a warning, unless there is one of its kind about the same client or group (who) and topic. The caller holds
// d.mu.
func (d *Detector) warn(who, topic string, w Warning) {
	about := subject{w.Kind, who, topic}
	if d.subjects[about] || len(d.warnings) == maxWarnings {
		return
	}
	put(d, &d.subjects, about, true)
	d.warnings = append(d.warnings, w)
}

// put sets an entry of one of d's tables, unless the table is full. The caller holds d.mu.
func put[M ~map[K]V, K comparable, V any](d *Detector, table *M, key K, value V) {
	if *table == nil {
		*table = M{}
	}
	if _, known := (*table)[key]; !known && len(*table) >= maxTracked {
		d.skipped.Store(true)
		return
	}
	(*table)[key] = value
}

// client names a client in a message.
func client(id string) string {
	if id == "" {
		return "a client without an ID"
	}
	return "client " + id
}

// sorted returns the partitions of some offsets in order, so that the same traffic gives the same messages.
func sorted(offsets traffic.Offsets) []traffic.Partition {
	return slices.SortedFunc(maps.Keys(offsets), traffic.Compare)
}
