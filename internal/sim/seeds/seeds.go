// Package seeds runs a simulation for its tests. -seeds N and -seed FIRST select the seeds; -seeds 1 -v shows what
// happens in one. -find N lists which of N seeds detect each injected bug. -digests prints what each seed
// has done, for a comparison of two builds.
//
// make sim runs the tests of every package that uses this one, so a new simulation needs no entry in the Makefile.
package seeds

import (
	"cmp"
	"flag"
	"fmt"
	"io"
	"os"
	"reflect"
	"runtime"
	"runtime/debug"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/kbroker/kbroker/internal/base/held"
	"github.com/kbroker/kbroker/internal/sim/history"
)

var (
	count = flag.Int("seeds", 0, "how many seeds each simulation runs; 0 for its usual number")
	first = flag.Uint64("seed", 1, "the first of them")
	find  = flag.Int("find", 0, "list which of so many seeds find the mistakes on purpose")

	digests = flag.Bool("digests", false, "print each seed's hash and the digest of its file operations")
)

const (
	// maxFailed is the number of failed seeds after which a test stops.
	maxFailed = 10
	// raceDivisor divides the usual number of seeds under the race detector, which finds little if only one goroutine
	// runs at a time.
	raceDivisor = 25
	// shortDivisor divides the usual number of seeds if the tests run with -short.
	shortDivisor = 4
	// maxSearched is the number of seeds within which an injected bug must be detected.
	maxSearched = 1000
	// gcPercent makes garbage collections rarer, because a run allocates much and keeps little.
	gcPercent = 400
	// memoryLimit keeps the heap of a long series of seeds from growing by that percentage.
	memoryLimit = 2 << 30
)

// Count returns the number of seeds to run: the flag's value, or else the usual number. With -short or the race
// detector, it is a part of that.
func Count(usual int) int {
	switch {
	case held.Checked:
		usual /= raceDivisor
	case testing.Short():
		usual /= shortDivisor
	}
	return CountOr(max(usual, 1))
}

// CountOr returns the flag's value, or else n.
func CountOr(n int) int { return cmp.Or(*count, n) }

// First returns the first seed to run.
func First() uint64 { return *first }

// Listed returns the number of seeds of which -find wants to know whether they detect an injected bug, or 0.
func Listed() int { return *find }

// Each runs n seeds as subtests, for a simulation that reports its own failures. It stops after maxFailed of them.
func Each(t *testing.T, n int, run func(t *testing.T, seed uint64)) {
	t.Helper()
	failed := 0
	for seed := *first; seed < *first+uint64(n) && failed < maxFailed; seed++ {
		passed := t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) { run(t, seed) })
		if !passed {
			failed++
			t.Logf("again: -run '%s$' -seeds 1 -seed %d", t.Name(), seed)
		}
	}
}

// Simulation is a kind of run.
type Simulation[Stats any] struct {
	// Run runs a seed. trace, if set, receives a line for each event.
	Run func(seed uint64, trace io.Writer) history.Result[Stats]
	// Serial means that a process can only execute one run at a time.
	Serial bool
}

// Check runs n seeds, of which none may have a violation. It returns the sum of their counts.
func (s Simulation[Stats]) Check(t *testing.T, n int) (total Stats) {
	t.Helper()
	var trace io.Writer
	if *count == 1 && testing.Verbose() {
		trace = os.Stdout
	}
	failed := 0
	s.each(n, trace, func(seed uint64, r history.Result[Stats]) bool {
		sum, more := reflect.ValueOf(&total).Elem(), reflect.ValueOf(r.Stats)
		for i := range sum.NumField() {
			sum.Field(i).SetInt(sum.Field(i).Int() + more.Field(i).Int())
		}
		if *digests {
			fmt.Printf("digest %s/%d %016x %016x\n", t.Name(), seed, r.Hash, r.Digest)
		}
		if len(r.Violations) > 0 {
			failed++
			t.Errorf("seed %d: %v\nagain, with what happens: -run '%s$' -seeds 1 -seed %d -v", seed, r.Violations, t.Name(),
				seed)
		}
		return failed < maxFailed
	})
	t.Logf("%d seeds: %+v", n, total)
	return total
}

// Often checks that each counter in total, which is summed over n seeds, is at least n/one. With fewer than 100 seeds,
// it checks nothing.
func Often(t *testing.T, total any, n, one int) {
	t.Helper()
	for f, v := range reflect.ValueOf(total).Fields() {
		if n >= 100 && !t.Failed() && v.Int() < int64(n/one) {
			t.Errorf("%s: only %d in %d seeds", f.Name, v.Int(), n)
		}
	}
}

// Replays checks that two runs of each of n seeds are the same, event by event.
func (s Simulation[Stats]) Replays(t *testing.T, n int) {
	t.Helper()
	s.each(n, nil, func(seed uint64, r history.Result[Stats]) bool {
		if again := s.Run(seed, nil); !reflect.DeepEqual(r, again) {
			t.Errorf("seed %d: %+v, then %+v; compare what -seeds 1 -v shows", seed, r, again)
		}
		return true
	})
}

// Finds checks that a seed detects an injected bug as a violation of one of the invariants, and that the same seed
// passes without the bug (sound). Code changes alter what seeds do: if the known seed no longer detects the bug,
// another one must, and the test reports it.
func (s Simulation[Stats]) Finds(t *testing.T, sound Simulation[Stats], known uint64, invariants ...string) {
	t.Helper()
	if testing.Short() {
		t.Skip("it tests the simulation, and may have to search many seeds")
	}
	finds := func(r history.Result[Stats]) bool {
		return slices.ContainsFunc(r.Violations,
			func(v history.Violation) bool { return slices.Contains(invariants, v.Invariant) })
	}
	by := []uint64{known}
	if *find > 0 || !finds(s.Run(known, nil)) {
		by = nil
		s.each(cmp.Or(*find, maxSearched), nil, func(seed uint64, r history.Result[Stats]) bool {
			if finds(r) {
				by = append(by, seed)
			}
			return by == nil || *find > 0
		})
		if by == nil {
			t.Fatal("no seed finds it")
		}
		slices.Sort(by)
		t.Logf("the known seed is %d; found by %v", known, by)
	}
	if r := sound.Run(by[0], nil); len(r.Violations) > 0 {
		t.Errorf("seed %d, with nothing broken: %v", by[0], r.Violations)
	}
}

// each runs n seeds on all processors, and passes their results to the callback, one at a time, until it returns false.
func (s Simulation[Stats]) each(n int, trace io.Writer, see func(seed uint64, r history.Result[Stats]) bool) {
	debug.SetGCPercent(gcPercent)
	debug.SetMemoryLimit(memoryLimit)

	workers := runtime.GOMAXPROCS(0)
	if s.Serial {
		workers = 1
	}
	var started atomic.Int64
	var mu sync.Mutex
	var all sync.WaitGroup
	for range workers {
		all.Go(func() {
			for i := started.Add(1); i <= int64(n); i = started.Add(1) {
				seed := *first + uint64(i) - 1
				r := s.runNamingPanic(seed, trace)
				mu.Lock()
				if !see(seed, r) {
					started.Store(int64(n))
				}
				mu.Unlock()
			}
		})
	}
	all.Wait()
}

// runNamingPanic is like Run, and prints the seed if that panics.
func (s Simulation[Stats]) runNamingPanic(seed uint64, trace io.Writer) history.Result[Stats] {
	returned := false
	defer func() {
		if !returned {
			fmt.Printf("seed %d panics; again: -seeds 1 -seed %d -v\n", seed, seed)
		}
	}()
	r := s.Run(seed, trace)
	returned = true
	return r
}
