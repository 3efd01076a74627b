package tiering

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/kbroker/kbroker/cluster/tier"
	"github.com/kbroker/kbroker/internal/sim/events"
	"github.com/kbroker/kbroker/internal/sim/history"
)

const (
	// interval is remote.log.manager.task.interval.ms.
	interval = time.Second
	// numEvents is the length of a run, without the quiet time at its end.
	numEvents = 250
	// interleaving is the probability that another event happens during a request.
	interleaving = 0.03
	// quietRounds is how long a cluster has to settle in the end.
	quietRounds = 12
	// randomStream separates this simulation's choices from those of the others.
	randomStream = 7
)

// Incidents is a set of the things that can happen to data directories.
type Incidents uint8

// The incidents of a run.
const (
	Copies Incidents = 1 << iota
	TruncatedMetadata
	LostSegments
	ShortReplicas
	AllIncidents = Copies | TruncatedMetadata | LostSegments | ShortReplicas
)

// Config describes a run.
type Config struct {
	Seed      uint64
	Incidents Incidents
	// Sabotage defeats one safeguard of package tier.
	Sabotage Sabotage
	// HideDamage keeps a log from noticing that it has lost a segment.
	HideDamage bool
	// Trace, if set, receives a line for each event.
	Trace io.Writer
}

// Stats counts what happened in a run.
type Stats struct {
	Commits, ObjectsDeleted, LocalDeletions, Lies        int
	Rollbacks, Clones, Truncations, LostSegments         int
	HandOvers, Reattachments, Discards, RestoredSegments int
}

type simulation struct {
	Config
	*events.Queue
	ctx   context.Context
	store *store
	// running are the clusters that aren't stopped for good. There are two while a clone runs beside its original.
	running []*cluster
	// copy is the latest copy of a cluster's data directories, or nil.
	copy *cluster
	// quiet is set while requests have no faults. nested is set while no other event may happen during a request.
	quiet, nested bool
	clusters      int
	topics        int
	values        int

	stats      Stats
	violations []history.Violation
}

func newSimulation(cfg Config) *simulation {
	s := &simulation{Config: cfg, Queue: events.New(cfg.Seed, randomStream, cfg.Trace), ctx: context.Background()}
	s.store = newStore(s)
	return s
}

// Run runs one seed. It must be called in a testing/synctest bubble.
func Run(cfg Config) history.Result[Stats] {
	s := newSimulation(cfg)
	brokers := 1
	if cfg.Incidents&(LostSegments|ShortReplicas) != 0 && (cfg.Incidents&TruncatedMetadata == 0 || s.Chance(0.5)) {
		brokers = 3
	}
	s.running = []*cluster{newCluster(s, brokers)}
	s.running[0].createTopic()
	for i := 0; i < numEvents && len(s.violations) == 0; i++ {
		s.event()
	}
	if len(s.violations) == 0 {
		s.finish()
	}
	return history.Result[Stats]{Hash: s.Hash, Violations: s.violations, Stats: s.stats}
}

// note adds a line to the trace and to the hash of the run.
func (s *simulation) note(format string, args ...any) {
	line := fmt.Sprintf(format, args...)
	for i := range len(line) {
		s.Mix(uint64(line[i]))
	}
	s.Note("%s", line)
}

func (s *simulation) violate(invariant, format string, args ...any) {
	v := history.Violation{Invariant: invariant, Detail: fmt.Sprintf(format, args...)}
	s.note("VIOLATION %v", v)
	s.violations = append(s.violations, v)
}

func pick[T any](s *simulation, from []T) T { return from[s.Rand.IntN(len(from))] }

// atomically calls f without other events during its requests.
func (s *simulation) atomically(f func()) {
	before := s.nested
	s.nested = true
	f()
	s.nested = before
}

// quietly is atomically for a store that works.
func (s *simulation) quietly(f func()) {
	before := s.quiet
	s.quiet = true
	s.atomically(f)
	s.quiet = before
}

func (s *simulation) event() {
	s.store.deliverLate()
	c := pick(s, s.running)
	switch n := s.Rand.IntN(100); {
	case n < 28:
		c.produce()
	case n < 48:
		pick(s, c.brokers).step(tier.TaskRound)
	case n < 66:
		pick(s, c.brokers).step(tier.Task(s.Rand.IntN(int(tier.NumTasks))))
	case n < 74:
		s.passTime()
	case n < 78:
		s.store.changeMode()
	case n < 81:
		c.elect()
	case n < 83:
		pick(s, c.brokers).kill()
	case n < 89:
		c.recoverBrokers()
	case n < 94:
		c.administer()
	default:
		s.incident(c)
	}
}

// interleave lets another event happen while a broker waits for a response.
func (s *simulation) interleave(waiting *broker) {
	if s.nested || !s.Chance(interleaving) {
		return
	}
	s.atomically(func() {
		c := pick(s, s.running)
		switch other := pick(s, c.brokers); s.Rand.IntN(5) {
		case 0:
			waiting.kill()
		case 1:
			c.elect()
		case 2:
			c.produce()
		case 3:
			s.takeCopy(c)
		default:
			if other != waiting {
				other.step(tier.Task(s.Rand.IntN(int(tier.NumTasks))))
			}
		}
	})
}

// passTime lets one task interval pass, in which every sweeper checks the claims, as its timer would make it.
func (s *simulation) passTime() {
	time.Sleep(interval)
	s.Now += interval.Microseconds()
	s.store.reliable = true
	for _, c := range s.running {
		for _, b := range c.brokers {
			s.atomically(func() {
				b.step(tier.TaskVerify)
				b.step(tier.TaskClaim)
			})
		}
	}
	s.store.reliable = false
}

func (s *simulation) incident(c *cluster) {
	switch n := s.Rand.IntN(10); {
	case n < 2:
		s.takeCopy(c)
	case n < 4 && s.copy != nil && len(s.running) == 1:
		s.startCopy()
	case n < 6 && s.Incidents&TruncatedMetadata != 0 && len(c.brokers) == 1 && len(s.running) == 1:
		c.truncateMetadata()
	case n < 6 && s.Incidents&LostSegments != 0 && len(c.brokers) > 1:
		c.loseSegment()
	case n < 8 && s.Incidents&ShortReplicas != 0 && len(c.brokers) > 1:
		c.shortenReplica()
	case n == 9:
		s.callOperator()
	}
}

func (s *simulation) takeCopy(c *cluster) {
	if s.Incidents&Copies != 0 && !c.unresolved {
		s.note("%s is copied", c.name)
		s.copy = c.clone()
	}
}

// startCopy starts the copy beside the running cluster, or in its place.
func (s *simulation) startCopy() {
	original, c := s.running[0], s.copy
	s.copy, c.unresolved = nil, true
	if s.Chance(0.3) {
		s.note("%s starts beside %s", c.name, original.name)
		s.stats.Clones++
		original.unresolved = true
		s.running = append(s.running, c)
		s.atomically(original.recoverBrokers)
		original.undisturbed = true
	} else {
		s.note("%s starts instead of %s", c.name, original.name)
		s.stats.Rollbacks++
		original.stop()
		s.running[0] = c
	}
	c.recoverBrokers()
}

// callOperator stops one of two clusters, and decides about the objects of the other as the manual describes.
func (s *simulation) callOperator() {
	if len(s.running) > 1 {
		i := s.Rand.IntN(2)
		s.running[i].stop()
		s.running = slices.Delete(s.running, i, i+1)
	}
	s.quietly(s.running[0].resolve)
}

func (s *simulation) finish() {
	s.note("the faults end")
	s.quiet, s.nested = true, true
	s.store.mode = working
	s.store.flushLate()
	s.callOperator()
	c := s.running[0]
	for round := range quietRounds {
		if round == quietRounds/2 {
			c.resolve()
		}
		c.recoverBrokers()
		c.repairReplicas()
		if round < 2 { // an upload of a former leader is deleted only once another has taken its place
			c.produceEverywhere()
		}
		c.runTasks()
		s.passTime()
	}
	c.checkRecords()
	c.checkSettled()
	c.checkRestore()
}
