// Package comparison is the core of make compare: the workloads, the verdict on what two builds did with them, and the
// table that shows it. It has no clock and no I/O. compat-tests/compare runs the workloads, and bench/README.md
// describes the method.
package comparison

import (
	"fmt"
	"strings"
)

// Storage is where a workload's records are when the consumers start.
type Storage string

const (
	Disk   Storage = "disk"
	Memory Storage = "memory"
	Tiered Storage = "tiered"
)

// Pace is how the consumers read their responses. It selects the workload's Load.
type Pace string

const (
	Quick    Pace = "quick"
	SlowLink Pace = "slow"
	Paused   Pace = "paused"
)

// Consumer is the kind of a workload's consumers.
type Consumer string

const (
	Plain         Consumer = "plain"
	ReadCommitted Consumer = "committed"
	Share         Consumer = "share"
)

// Budgets are the limits of each broker. A zero leaves the broker's default.
type Budgets struct{ MemoryMiB, Descriptors int }

var (
	ample = Budgets{Descriptors: 20_000}
	small = Budgets{MemoryMiB: 128, Descriptors: 1024}
)

// Choices are the properties whose pairs the workloads cover.
type Choices struct {
	Storage      Storage
	Pace         Pace
	Consumer     Consumer
	Budgets      Budgets
	LargeFetches bool // of LargeFetchBytes, instead of the client's defaults
	Brokers      int
	TLS          bool // for clients, and with a cluster key between brokers
	Fsync        bool
}

const (
	// RecordBytes is the size of each record's value.
	RecordBytes = 4000
	// LargeFetchBytes is the limit of a large fetch, and of each of its partitions.
	LargeFetchBytes = 10_000_000

	megabit = 1_000_000 / 8 // in bytes
)

// Load is the fixed work of a workload. Each consumer reads all records of one topic; the topics are assigned in turn.
type Load struct {
	Topics         int
	Partitions     int // of each topic
	PartitionBytes int

	// Steady consumers read without a pause.
	Steady int
	// Paused consumers stop in their first response, and continue when the steady ones have finished.
	Paused int
	// Stalled connections stop in their first response and never continue. Their records aren't part of the work.
	Stalled int

	// LinkBytesPerSecond is shared by the responses to all consumers; 0 means no limit.
	LinkBytesPerSecond int
}

// PartitionRecords returns how many records of each partition must be delivered.
func (l Load) PartitionRecords() int { return l.PartitionBytes / RecordBytes }

// Records returns how many records must be delivered to all consumers together.
func (l Load) Records() int64 {
	return int64((l.Steady + l.Paused) * l.Partitions * l.PartitionRecords())
}

// Each of these loads fits into the small memory budget of an in-memory broker.
var loads = map[Pace]Load{
	Quick:    {Topics: 2, Partitions: 3, PartitionBytes: 12e6, Steady: 4},
	SlowLink: {Topics: 14, Partitions: 2, PartitionBytes: 2.5e6, Steady: 100, LinkBytesPerSecond: 400 * megabit},
	Paused:   {Topics: 3, Partitions: 2, PartitionBytes: 12e6, Steady: 3, Paused: 12},
}

// pairwise has each pair of choices at least once. No table with fewer rows can, since two choices have three values.
var pairwise = []Choices{
	{Storage: Disk, Pace: Quick, Consumer: Share, Budgets: ample, LargeFetches: true, Brokers: 1},
	{Storage: Disk, Pace: SlowLink, Consumer: ReadCommitted, Budgets: small, Brokers: 1, Fsync: true},
	{Storage: Disk, Pace: Paused, Consumer: Plain, Budgets: ample, Brokers: 3, TLS: true, Fsync: true},
	{Storage: Memory, Pace: Quick, Consumer: Plain, Budgets: small, Brokers: 3},
	{Storage: Memory, Pace: SlowLink, Consumer: Share, Budgets: ample, LargeFetches: true, Brokers: 3, TLS: true,
		Fsync: true},
	{Storage: Memory, Pace: Paused, Consumer: ReadCommitted, Budgets: small, LargeFetches: true, Brokers: 1, TLS: true},
	{Storage: Tiered, Pace: Quick, Consumer: ReadCommitted, Budgets: ample, Brokers: 3, TLS: true, Fsync: true},
	{Storage: Tiered, Pace: SlowLink, Consumer: Plain, Budgets: small, LargeFetches: true, Brokers: 1},
	{Storage: Tiered, Pace: Paused, Consumer: Share, Budgets: small, Brokers: 1},
}

// Workload is one row of the comparison.
type Workload struct {
	Name string
	Choices
	Load
}

// regressions are inputs on which a release has failed.
var regressions = []Workload{
	{
		Name:    "tiered-replay",
		Choices: Choices{Storage: Tiered, Consumer: Plain, Budgets: Budgets{MemoryMiB: 256}, Brokers: 1},
		Load:    Load{Topics: 80, Partitions: 1, PartitionBytes: 5e6, Steady: 80, LinkBytesPerSecond: 100 * megabit},
	},
	{
		Name:    "thousand-stalled",
		Choices: Choices{Storage: Disk, Consumer: Plain, Budgets: ample, Brokers: 1},
		Load:    Load{Topics: 1, Partitions: 6, PartitionBytes: 1e6, Steady: 20, Stalled: 1000},
	},
}

// Workloads returns all rows of the comparison.
func Workloads() (all []Workload) {
	for _, c := range pairwise {
		all = append(all, Workload{Name: c.name(), Choices: c, Load: loads[c.Pace]})
	}
	return append(all, regressions...)
}

// name leaves out the usual choices: ample budgets, default fetches, one broker, plaintext and --durability os.
func (c Choices) name() string {
	words := []string{string(c.Storage), string(c.Pace), string(c.Consumer)}
	if c.Budgets == small {
		words = append(words, "small")
	}
	if c.LargeFetches {
		words = append(words, "10MB")
	}
	if c.Brokers > 1 {
		words = append(words, fmt.Sprintf("x%d", c.Brokers))
	}
	if c.TLS {
		words = append(words, "tls")
	}
	if c.Fsync {
		words = append(words, "fsync")
	}
	return strings.Join(words, "-")
}
