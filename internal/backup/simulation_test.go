package backup

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/objectstore"
	"github.com/kbroker/kbroker/internal/objectstore/storetest"
	"github.com/kbroker/kbroker/internal/sim/seeds"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
)

// simulation runs concurrent backups against a changing cluster and a faulty store, and checks every result against the
// model. Each seed enables its own mix of troubles, so that rare orders of events get a chance.
type simulation struct {
	*world
	random    *rand.Rand
	processes []*process
	values    int
	// counts has how often each outcome occurred, over all seeds.
	counts map[string]int

	maxProcesses, keep     int
	faults, rot, deletions bool
	// backlog makes the cleaner work through old segments, a few at a time, instead of catching up with the log end.
	backlog bool
	// promised is the start of the latest command that succeeded.
	promised int64
	// rotten means that a file was corrupted, so that older backups may be damaged.
	rotten bool
}

func TestSimulation(t *testing.T) {
	counts := map[string]int{}
	n := seeds.CountOr(testkit.Sample(40))
	seeds.Each(t, n, func(t *testing.T, seed uint64) { simulate(t, seed, counts) })
	t.Log(counts)
	for _, outcome := range []string{"backup", "failed backup", "kill", "exact rewind", "joined rewind", "lossy rewind"} {
		if n >= 20 && counts[outcome] == 0 {
			t.Errorf("no seed reached the outcome %q", outcome)
		}
	}
}

func simulate(t *testing.T, seed uint64, counts map[string]int) {
	random := rand.New(rand.NewPCG(seed, 0))
	s := &simulation{world: newWorld(t), random: random, counts: counts, maxProcesses: 1 + random.IntN(3),
		keep: random.IntN(3), faults: random.IntN(3) == 0, rot: random.IntN(4) == 0, deletions: random.IntN(2) == 0}
	s.ignoresPauses = random.IntN(3) > 0
	s.backlog = seed%3 == 0
	s.ignoresPauses = s.ignoresPauses || s.backlog
	s.chunkBytes = []int{100, 400, 20_000}[random.IntN(3)]
	s.createTopic("table", map[string]string{"cleanup.policy": "compact", "delete.retention.ms": "0"})
	s.createTopic("events", map[string]string{"retention.ms": "-1"})
	for range 250 {
		switch n := random.IntN(100); {
		case n < 50:
			s.changeCluster()
		case n < 60:
			s.startOrKill()
		case n < 97:
			s.runProcess()
		default:
			s.checkRewind()
		}
	}
	// Without further trouble, everything completes, and nothing is left over a day later.
	s.faults, s.backlog = false, false
	for len(s.processes) > 0 {
		s.runProcess()
	}
	for range 5 {
		s.checkRewind()
	}
	s.millis += (lockExpiry + time.Second).Milliseconds()
	last := s.startBackup(TakeOptions{Keep: 1}).finish()
	testkit.Check(t, last.err)
	s.checkExit(last)
	used := map[string]bool{}
	for c := range last.taken.Backup.chunks() {
		used[c.name()] = true
	}
	files, locks := testkit.Must(listChunks(t.Context(), s.store)), testkit.Must(s.store.List(t.Context(), lockDir))
	if len(files) != len(used) || len(locks) > 0 {
		t.Fatalf("the store has %d chunks, of which %d are used, and the locks %v", len(files), len(used), locks)
	}
}

func (s *simulation) changeCluster() {
	table, events := s.topics["table"], s.topics["events"]
	switch n := s.random.IntN(100); {
	case n < 60:
		s.produceRandom([]*testTopic{table, table, events}[s.random.IntN(3)])
	case n < 78:
		kind := []batch.ControlType{batch.ControlCommit, batch.ControlAbort}[s.random.IntN(2)]
		s.endTransaction(1+s.random.Int64N(2), kind)
	case n < 92 && s.backlog: // it is compacted in runProcess
		for range 4 {
			s.produceRandom(table)
			testkit.Must(table.log.RollActive(s.tick(), 0))
		}
	case n < 92:
		for range 1 + s.random.IntN(3) { // it takes two passes to remove a tombstone
			s.produceRandom(table)
			s.compact(table)
		}
	case n < 95 && s.deletions:
		s.deleteRecords(events, s.random.Int64N(events.log.LogEndOffset()+1))
	case n < 97:
		s.millis += s.random.Int64N(20 * time.Minute.Milliseconds())
	case s.rot && len(s.processes) == 0: // a command can't notice what rots after it has read it
		if files := testkit.Must(s.store.List(s.t.Context(), chunkDir)); len(files) > 0 {
			s.flipBit(chunkDir + "/" + files[s.random.IntN(len(files))].Name)
			s.rotten = true
		}
	}
}

// compactBacklog compacts the older half of the dirty records, and then a few more, which removes tombstones.
func (s *simulation) compactBacklog() {
	table := s.topics["table"]
	dirty := view(table.written).from(table.log.FirstDirtyOffset())
	for i := len(dirty) / 2; i < min(len(dirty)/2+9, len(dirty)); i += 4 {
		cfg := table.log.Config()
		cfg.MinCompactionLagMillis = s.millis + 1 - dirty[i].millis
		table.log.SetConfig(cfg)
		s.compact(table)
	}
}

func (w *world) flipBit(path string) {
	data := testkit.Must(w.store.Get(w.t.Context(), path, maxChunkBytes))
	data[len(data)/2] ^= 1
	testkit.Check(w.t, w.store.Put(w.t.Context(), path, data))
}

func (s *simulation) produceRandom(topic *testTopic) {
	var records []string
	for range 1 + s.random.IntN(2) {
		s.values++
		record := fmt.Sprintf("k%d:", s.random.IntN(8))
		if s.random.IntN(4) > 0 {
			record += fmt.Sprint(s.values)
		}
		records = append(records, record)
	}
	s.produce(topic, max(s.random.Int64N(6)-3, 0), 0, records...)
}

func (s *simulation) startOrKill() {
	if len(s.processes) < s.maxProcesses {
		s.processes = append(s.processes, s.startBackup(TakeOptions{Keep: s.keep, Full: s.random.IntN(10) == 0}))
	} else if s.faults {
		s.processes[0].kill()
		s.processes = s.processes[1:]
		s.counts["kill"]++
	}
}

// runProcess advances one command. It often stops right before a request that changes the store, where races are.
func (s *simulation) runProcess() {
	if len(s.processes) == 0 {
		return
	}
	i := s.random.IntN(len(s.processes))
	p := s.processes[i]
	for steps := 1 + s.random.IntN(1<<s.random.IntN(7)); steps > 0 && p.next != ""; steps-- {
		if s.faults && s.random.IntN(100) == 0 {
			p.fault = []storetest.Fault{storetest.Fail, storetest.LoseResponse}[s.random.IntN(2)]
			if strings.HasPrefix(p.next, "get") && s.random.IntN(2) == 0 {
				p.fault = storetest.FlipBit
			}
		}
		if s.backlog && strings.HasPrefix(p.next, "read table") && s.random.IntN(8) == 0 {
			s.compactBacklog()
		}
		request := p.next
		p.step()
		if strings.HasPrefix(request, "delete") || strings.HasPrefix(request, "create") {
			s.checkStore()
		}
		if strings.HasSuffix(p.next, pendingSuffix) || strings.HasPrefix(p.next, "create") ||
			strings.HasPrefix(p.next, "delete records") && s.random.IntN(2) == 0 {
			break
		}
	}
	if p.next == "" {
		s.processes = slices.Delete(s.processes, i, i+1)
		s.checkExit(p)
	}
}

// checkStore checks that every backup has all its files, and that one is as recent as any command has promised.
func (s *simulation) checkStore() {
	ctx, latest := s.t.Context(), int64(0)
	files := testkit.Must(listChunks(ctx, s.store))
	names := testkit.Must(Names(ctx, s.store))
	for _, name := range names[max(len(names)-4, 0):] {
		m := testkit.Must(Load(ctx, s.store, name))
		if err := files.checkAll(m.Partitions); err != nil {
			s.t.Fatalf("backup %s: %v", name, err)
		}
		latest = max(latest, m.Time.UnixMilli())
	}
	if latest < s.promised {
		s.t.Fatalf("a command that started at %d succeeded, but the backups are %v", s.promised, names)
	}
}

// checkExit restores the backup of a command that succeeded.
func (s *simulation) checkExit(p *process) {
	if p.err != nil {
		s.counts["failed backup"]++
		injected := errors.Is(p.err, storetest.ErrInjected) || errors.Is(p.err, errUnreachable) ||
			s.faults && errors.Is(p.err, objectstore.ErrUnexpectedResponse)
		if !injected && !(s.ignoresPauses && strings.Contains(p.err.Error(), "gave up")) &&
			!strings.Contains(p.err.Error(), "took more than") {
			s.t.Fatalf("a backup failed without a reason: %v", p.err)
		}
		return
	}
	s.counts["backup"]++
	s.promised = max(s.promised, p.started)
	s.checkStore()
	m := p.taken.Backup
	if len(m.Losses) > 0 {
		s.t.Fatalf("nothing was lost, but backup %s reports %+v", m.Name, m.Losses)
	}
	if !slices.Contains(testkit.Must(Names(s.t.Context(), s.store)), m.Name) {
		return // a later one has replaced it
	}
	result, err := s.restore(RestoreRequest{Name: m.Name, NodeID: -1})
	testkit.Check(s.t, err)
	warned := strings.Contains(fmt.Sprint(p.taken.Warnings), "were deleted before")
	s.compare(result, m.Time.UnixMilli(), warned)
}

// checkRewind restores a random time. The restore must be exact, or be rejected.
func (s *simulation) checkRewind() {
	written := s.topics["table"].written
	if s.promised == 0 || len(written) == 0 {
		return
	}
	until := written[s.random.IntN(len(written))].millis + s.random.Int64N(3)
	o := RestoreRequest{Until: time.UnixMilli(until), NodeID: -1}
	result, err := s.restore(o)
	if _, lossy := errors.AsType[*LossError](err); lossy {
		s.counts["lossy rewind"]++
		o.AcceptLoss = true
		if result, err = s.restore(o); err == nil {
			// If a transaction's second marker, a millisecond after the first, is in a lost range, the first one decides.
			s.checkNothingInvented(result, until, until+1)
			return
		}
	}
	if s.rotten && isCorruptOrMissing(err) {
		return
	}
	testkit.Check(s.t, err)
	s.counts["exact rewind"]++
	if strings.Contains(fmt.Sprint(result.Notes), "were taken from") {
		s.counts["joined rewind"]++
	}
	s.compare(result, until, false)
}

// checkNothingInvented checks that each restored record was written by one time, and committed by another.
func (s *simulation) checkNothingInvented(result restoredWorld, millis, committedMillis int64) {
	for name, topic := range s.topics {
		committed, _ := topic.at(committedMillis)
		committed = slices.DeleteFunc(committed, func(r modelRecord) bool { return r.millis > millis })
		for _, r := range result.logs[name].records {
			if !slices.ContainsFunc(committed, func(c modelRecord) bool { return c.offset == r.offset && c.value == r.value }) {
				s.t.Fatalf("%s has %v, which was not committed at %d", name, view{r}, millis)
			}
		}
	}
}

// compare checks a restore against the model at a time. With startMayMove, the oldest records may be missing.
func (s *simulation) compare(result restoredWorld, millis int64, startMayMove bool) {
	s.checkNothingInvented(result, millis, millis)
	want, _ := s.topics["table"].at(millis)
	if got := result.logs["table"].records; !maps.Equal(got.table(), want.table()) {
		s.t.Fatalf("table at %d:\n got %v\nwant %v\nfrom %v", millis, got.table(), want.table(), got)
	}
	want, start := s.topics["events"].at(millis)
	got := result.logs["events"]
	if startMayMove {
		start = max(start, got.start)
	}
	if got.records.from(start).String() != want.from(start).String() {
		s.t.Fatalf("events at %d from offset %d:\n got %v\nwant %v", millis, start, got.records, want.from(start))
	}
}
