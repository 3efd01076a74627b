package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/kbroker/kbroker/internal/testutil/overlay"
)

// The limits of one run of a test. The factors apply to its run without a mutant.
const (
	cpuFactor    = 5
	cpuMargin    = 2 * time.Second
	wallFactor   = 10
	wallMargin   = 20 * time.Second
	maxMemoryKiB = 4 << 20
	maxBaseline  = 10 * time.Minute
)

// runner compiles and runs the tests of the package in dir, with its temporary files in work.
type runner struct {
	ctx       context.Context
	dir, work string
}

// binary returns the path of the test binary that has m, which may be nil.
func (r *runner) binary(m *mutant) string {
	if m != nil && m.constant {
		return filepath.Join(r.work, fmt.Sprintf("mutant%d.test", m.id))
	}
	return filepath.Join(r.work, "switches.test")
}

// compile builds the binary for m with the given contents in place of source files.
func (r *runner) compile(m *mutant, replaced map[string][]byte) error {
	files := map[string][]byte{}
	for path, content := range replaced {
		files[filepath.Base(path)] = content
	}
	return overlay.Build{Dir: r.dir, Files: files, Work: r.work, Binary: r.binary(m)}.Compile(r.ctx)
}

// baseline runs each matching test without a mutant. It returns those that pass, and an error for the others.
func (r *runner) baseline(pattern string, parallel int) (passing []*test, err error) {
	listing, err := r.execute(nil, maxBaseline, maxBaseline, "-test.list="+pattern)
	if err != nil || listing.outcome != passed {
		return nil, errors.Join(fmt.Errorf("cannot list the tests: %s", listing.output), err)
	}
	names := slices.DeleteFunc(strings.Fields(listing.output), func(name string) bool {
		return strings.HasPrefix(name, "Benchmark")
	})
	tests, failures := make([]*test, len(names)), make([]error, len(names))
	var group errgroup.Group
	group.SetLimit(parallel)
	for i, name := range names {
		group.Go(func() error {
			e, err := r.execute(nil, maxBaseline, maxBaseline, "-test.run=^"+name+"$")
			if e.outcome == passed {
				tests[i] = &test{name, e.cpu, e.wall, e.reached}
			} else {
				failures[i] = fmt.Errorf("%s fails without a mutant, and was left out:\n%s", name, e.output)
			}
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}
	for _, t := range tests {
		if t != nil {
			passing = append(passing, t)
		}
	}
	return passing, errors.Join(failures...)
}

func (r *runner) run(t *test, m *mutant) (outcome, error) {
	e, err := r.execute(m, cpuFactor*t.cpu+cpuMargin, wallFactor*t.wall+wallMargin, "-test.run=^"+t.name+"$")
	return e.outcome, err
}

// execution is one run of a test binary.
type execution struct {
	outcome   outcome
	cpu, wall time.Duration
	reached   map[int]bool
	output    string // only without a mutant
}

func (r *runner) execute(m *mutant, maxCPU, maxWall time.Duration, selection string) (e execution, err error) {
	temp, err := os.MkdirTemp(r.work, "")
	if err != nil {
		return e, err
	}
	defer func() { _ = os.RemoveAll(temp) }() // what a crashed test leaves behind
	reachedFile := filepath.Join(temp, "reached")
	if err := os.WriteFile(reachedFile, nil, 0o600); err != nil {
		return e, err
	}
	ctx, cancel := context.WithTimeout(r.ctx, maxWall)
	defer cancel()
	maxCPU = maxCPU.Round(time.Second)
	// Not every system can limit memory. Without a test timeout, the runtime detects deadlocks.
	script := fmt.Sprintf(`ulimit -d %d 2>/dev/null; ulimit -t %d; exec "$@"`, maxMemoryKiB, maxCPU/time.Second)
	cmd := exec.CommandContext(ctx, "sh", "-c", script, "sh", r.binary(m), "-test.failfast", "-test.timeout=0", selection)
	cmd.Dir, cmd.WaitDelay = r.dir, time.Second
	cmd.Env = append(cmd.Environ(), "TMPDIR="+temp, "RAPID_NOFAILFILE=true", "RAPID_SHRINKTIME=1ns", "RAPID_SEED=1")
	var output strings.Builder
	if m == nil {
		cmd.Env = append(cmd.Env, activeVariable+"=", reachedVariable+"="+reachedFile)
		cmd.Stdout, cmd.Stderr = &output, &output
	} else {
		cmd.Env = append(cmd.Env, activeVariable+"="+strconv.Itoa(m.id))
	}
	start := time.Now()
	if err := cmd.Run(); cmd.ProcessState == nil {
		return e, err
	}
	state := cmd.ProcessState
	e = execution{cpu: state.UserTime() + state.SystemTime(), wall: time.Since(start), output: output.String()}
	switch {
	case state.Success():
		e.outcome = passed
	case state.Exited(), ctx.Err() == nil && e.cpu >= maxCPU/2: // the kernel enforces the limit with a coarse clock
		e.outcome = failed
	default:
		e.outcome = interrupted
	}
	e.reached, err = readIDs(reachedFile)
	return e, err
}

func readIDs(path string) (map[int]bool, error) {
	content, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	ids := map[int]bool{}
	for field := range strings.FieldsSeq(string(content)) {
		id, err := strconv.Atoi(field)
		if err != nil {
			return nil, err
		}
		ids[id] = true
	}
	return ids, nil
}
