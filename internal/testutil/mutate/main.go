// Command mutate measures how many one-line faults a package's own tests find. It tests a seeded, uniform sample of
// mutants, prints the survivors, and exits 1 if a package's kill rate is below the goal.
//
//	go run ./internal/testutil/mutate [-n 60] [-seed 1] [-goal 85] [-unreached] [-run REGEXP] DIRECTORY...
//
// The sample is compiled into one test binary, in which an environment variable switches a mutant on. Source files
// aren't modified. Each test first runs without a mutant, which shows its CPU time and the mutants that it reaches. A
// mutant then runs only the tests that reach it, the cheapest first, until one kills it.
//
// The result doesn't depend on the machine's load. A test kills a mutant if it fails or exceeds its CPU limit twice,
// and passes without the mutant in between. A test that exceeds only the wall-clock limit kills nothing.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/signal"
	"runtime"
	"slices"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"
)

type options struct {
	sample    int
	skip      int
	seed      uint64
	parallel  int
	unreached bool
	tests     string // a regular expression
	work      string // the directory for temporary files
	out       io.Writer
}

func main() {
	o := options{out: os.Stdout}
	flag.IntVar(&o.sample, "n", 60, "mutants per package")
	flag.IntVar(&o.skip, "skip", 0, "omit the first mutants of the sample, which a run with a smaller -n has tested")
	flag.Uint64Var(&o.seed, "seed", 1, "seed of the sample")
	flag.IntVar(&o.parallel, "p", runtime.GOMAXPROCS(0), "tests to run in parallel")
	flag.BoolVar(&o.unreached, "unreached", false, "also list the mutants outside the sample that no test reaches")
	flag.StringVar(&o.tests, "run", ".", "use only the tests that match this regular expression")
	goal := flag.Int("goal", 85, "percentage of mutants that the tests must kill")
	flag.Parse()
	if flag.NArg() == 0 || o.sample < 1 || o.parallel < 1 {
		fmt.Fprintln(os.Stderr, "usage: mutate [flags] DIRECTORY...; -n and -p must be at least 1")
		flag.PrintDefaults()
		os.Exit(2)
	}
	var err error
	if o.work, err = os.MkdirTemp("", "mutate"); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	ok := o.measureAll(ctx, flag.Args(), *goal)
	stop()
	_ = os.RemoveAll(o.work) // temporary files
	if !ok {
		os.Exit(1)
	}
}

// measureAll reports whether all packages reach the goal.
func (o options) measureAll(ctx context.Context, dirs []string, goal int) bool {
	ok := true
	for _, dir := range dirs {
		killed, tested, err := o.measure(ctx, dir)
		if ctx.Err() != nil {
			return false
		}
		if tested > 0 {
			fmt.Fprintf(o.out, "%s: %d of %d mutants killed (%d%%), seed %d\n", dir, killed, tested, 100*killed/tested, o.seed)
		}
		if err != nil {
			fmt.Fprintf(os.Stderr, "%s: %v\n", dir, err)
		}
		ok = ok && err == nil && 100*killed >= goal*tested
	}
	return ok
}

// measure tests a sample of the mutants in dir. If tests fail without a mutant, it returns the result of the other
// tests together with an error.
func (o options) measure(ctx context.Context, dir string) (killed, tested int, err error) {
	pkg, err := load(ctx, dir)
	if err != nil {
		return 0, 0, err
	}
	r := &runner{ctx: ctx, dir: dir, work: o.work}
	sample := o.draw(pkg, r)
	sample = sample[min(max(o.skip, 0), len(sample)):]
	if len(sample) == 0 {
		return 0, 0, errors.New("the package has no valid mutants")
	}
	included := sample
	if o.unreached {
		included = pkg.mutants
	}
	if err := r.compile(nil, pkg.withSwitches(included)); err != nil {
		return 0, 0, fmt.Errorf("the tests don't compile: %w", err)
	}
	tests, failures := r.baseline(o.tests, o.parallel)
	if len(tests) == 0 {
		return 0, 0, errors.Join(errors.New("the package has no passing tests"), failures)
	}
	slices.SortStableFunc(tests, func(a, b *test) int { return cmp.Compare(a.cpu, b.cpu) })
	o.printCost(dir, tests)
	if o.unreached {
		o.listUnreached(pkg, sample, tests)
	}
	var mu sync.Mutex
	var group errgroup.Group
	group.SetLimit(o.parallel)
	for _, m := range sample {
		group.Go(func() error {
			v, err := judge(m, tests, r.run)
			if err != nil {
				return err
			}
			mu.Lock()
			defer mu.Unlock()
			if v == verdictKilled {
				killed++
			} else {
				fmt.Fprintf(o.out, "%s: %s\n", v, m)
			}
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		return 0, 0, err
	}
	return killed, len(sample), failures
}

// draw returns the sample. It compiles the binaries of the constant mutants, and skips those that don't compile.
func (o options) draw(pkg *sourcePackage, r *runner) (sample []*mutant) {
	for _, i := range rand.New(rand.NewPCG(o.seed, 0)).Perm(len(pkg.mutants)) {
		if len(sample) == o.sample {
			break
		}
		m := pkg.mutants[i]
		if !m.constant || r.compile(m, pkg.withMutant(m)) == nil {
			sample = append(sample, m)
		}
	}
	return sample
}

func (o options) listUnreached(pkg *sourcePackage, sample []*mutant, tests []*test) {
	for _, m := range pkg.mutants {
		if !slices.Contains(sample, m) && !slices.ContainsFunc(tests, func(t *test) bool { return t.reaches(m) }) {
			fmt.Fprintf(o.out, "%s, not in the sample: %s\n", verdictUnreached, m)
		}
	}
	fmt.Fprintf(o.out, "%s has %d mutants\n", pkg.dir, len(pkg.mutants))
}

// printCost shows what a survivor can cost, and the tests that account for most of it. They are sorted by CPU time.
func (o options) printCost(dir string, tests []*test) {
	var total time.Duration
	for _, t := range tests {
		total += t.cpu
	}
	fmt.Fprintf(o.out, "%s: %d tests take %.1f s of CPU time", dir, len(tests), total.Seconds())
	for _, t := range slices.Backward(tests) {
		if t.cpu > max(total/10, time.Second) {
			fmt.Fprintf(o.out, "; %s %.1f s", t.name, t.cpu.Seconds())
		}
	}
	fmt.Fprintln(o.out)
}
