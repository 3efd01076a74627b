package disks

import (
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/kbroker/kbroker/internal/sim/history"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

// starts is the number of broker startups in a run.
const starts = 14

// Config configures one run.
type Config struct {
	Seed   uint64
	Faulty Faulty
	// MacOS makes the file system ignore case, and flush the drive once for many files.
	MacOS bool
	// Trace, if set, receives a line for each event.
	Trace io.Writer
}

// Faulty lists bugs that the simulation can inject, to prove that it detects them.
type Faulty struct {
	// SkipCheck starts without dirs.Check.
	SkipCheck bool
	// ForgetDirs keeps the IDs of the data directories out of the metadata.
	ForgetDirs bool
	// CountIDs allocates producer IDs from the metadata counter only, without using the time.
	CountIDs bool
}

// Result is the outcome of a run. It ends with its first violation.
type Result struct {
	Violations []history.Violation
	// Happened counts the operator's changes and their outcomes, by name.
	Happened map[string]int
}

// truth is the expected state: the acknowledged values of each partition.
type truth map[storage.TopicPartition][]string

func (t truth) clone() truth {
	c := truth{}
	for tp, values := range t {
		c[tp] = slices.Clone(values)
	}
	return c
}

func (t truth) partitions() []storage.TopicPartition {
	return slices.SortedFunc(maps.Keys(t), storage.TopicPartition.Compare)
}

// world is one run.
type world struct {
	Config
	Result
	rand  *rand.Rand
	fs    *vfs.Mem
	fsync bool

	machine
	truth     truth
	backup    *backup
	producers []*producer
	// foreignDisk is a disk of another broker with the same cluster ID and node ID.
	foreignDisk disk
	// names counts the disks, topics and values, so that each has a unique name.
	names int
}

// Run runs one seed.
func Run(cfg Config) Result {
	w := &world{Config: cfg, Result: Result{Happened: map[string]int{}}, rand: rand.New(rand.NewPCG(cfg.Seed, 0xd15c)),
		fs: vfs.NewMem(vfs.MemOptions{TrackSync: true, FoldCase: cfg.MacOS, SharedFlush: cfg.MacOS})}
	w.resetDisks(2)
	w.live(w.settings())
	w.foreignDisk, w.fsync = w.copyDisk(w.data[1]), w.chance(0.5)
	w.resetDisks(1 + w.rand.IntN(3))
	w.live(w.settings())
	for range starts {
		if w.Violations != nil {
			break
		}
		time.Sleep(time.Second)
		w.live(w.operate())
	}
	if w.Violations == nil {
		w.live(w.settings())
	}
	return w.Result
}

func (w *world) chance(p float64) bool { return w.rand.Float64() < p }

func (w *world) name(prefix string) string {
	w.names++
	return fmt.Sprint(prefix, w.names)
}

func (w *world) note(format string, args ...any) {
	if w.Trace != nil {
		fmt.Fprintf(w.Trace, format+"\n", args...)
	}
}

func (w *world) count(what string) {
	w.Happened[what]++
	w.note("-- %s", what)
}

func (w *world) broken(invariant, format string, args ...any) {
	if w.Violations == nil {
		w.Violations = []history.Violation{{Invariant: invariant, Detail: fmt.Sprintf(format, args...)}}
	}
}

// must reports an error that nothing in the simulation explains.
func (w *world) must(err error) bool {
	if err != nil {
		w.broken("No error", "%v", err)
	}
	return err == nil
}
