// Command mutate measures how many one-line faults a package's own tests find. It tests a seeded sample of mutants,
// prints the survivors, and exits 1 if a package's kill rate is below the goal. Source files aren't modified: each
// mutant is compiled through an overlay.
//
//	go run ./internal/testutil/mutate [-n 60] [-seed 1] [-goal 85] DIRECTORY...
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"go/build"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"time"
)

var (
	sample = flag.Int("n", 60, "mutants per package")
	seed   = flag.Uint64("seed", 1, "seed of the sample")
	goal   = flag.Int("goal", 85, "percentage of mutants that the tests must kill")
)

// A mutant that makes the tests hang counts as killed once they take this much longer than without it.
const (
	timeoutFactor = 4
	timeoutMargin = 5 * time.Second
	maxBaseline   = 10 * time.Minute
)

func main() {
	flag.Parse()
	failed := flag.NArg() == 0
	for _, dir := range flag.Args() {
		killed, tested, err := measure(dir)
		if err != nil {
			fmt.Fprintf(os.Stderr, "%s: %v\n", dir, err)
			failed = true
			continue
		}
		fmt.Printf("%s: %d of %d mutants killed (%d%%)\n", dir, killed, tested, 100*killed/tested)
		failed = failed || 100*killed < *goal*tested
	}
	if failed {
		os.Exit(1)
	}
}

func measure(dir string) (killed, tested int, err error) {
	mutants, sources, err := shuffledMutants(dir)
	if err != nil {
		return 0, 0, err
	}
	work, err := os.MkdirTemp("", "mutate")
	if err != nil {
		return 0, 0, err
	}
	defer func() { _ = os.RemoveAll(work) }() // temporary files
	r := runner{dir: dir, work: work}
	if err := r.compile(nil); err != nil {
		return 0, 0, fmt.Errorf("the tests don't compile: %w", err)
	}
	start := time.Now()
	if err := r.test(maxBaseline); err != nil {
		return 0, 0, fmt.Errorf("the tests fail without a mutant: %w", err)
	}
	timeout := timeoutFactor*time.Since(start) + timeoutMargin
	for _, m := range mutants {
		if tested == *sample {
			break
		}
		if r.compile(map[string][]byte{m.position.Filename: m.apply(sources[m.position.Filename])}) != nil {
			continue // not a valid program, such as subtracting strings
		}
		tested++
		if r.test(timeout) != nil {
			killed++
		} else {
			fmt.Println("survived:", m)
		}
	}
	if tested == 0 {
		return 0, 0, errors.New("the package has no valid mutants")
	}
	return killed, tested, nil
}

func shuffledMutants(dir string) (mutants []mutant, sources map[string][]byte, err error) {
	pkg, err := build.ImportDir(dir, 0)
	if err != nil {
		return nil, nil, err
	}
	sources = map[string][]byte{}
	for _, name := range pkg.GoFiles {
		path := filepath.Join(dir, name)
		if sources[path], err = os.ReadFile(path); err != nil {
			return nil, nil, err
		}
		found, err := mutantsOf(path, sources[path])
		if err != nil {
			return nil, nil, err
		}
		mutants = append(mutants, found...)
	}
	random := rand.New(rand.NewPCG(*seed, 0))
	random.Shuffle(len(mutants), func(i, j int) { mutants[i], mutants[j] = mutants[j], mutants[i] })
	return mutants, sources, nil
}

// runner compiles and runs the tests of the package in dir, with its temporary files in work.
type runner struct{ dir, work string }

func (r runner) binary() string { return filepath.Join(r.work, "mutant.test") }

// compile builds the test binary with the given contents in place of source files.
func (r runner) compile(replaced map[string][]byte) error {
	overlay := map[string]string{}
	for path, content := range replaced {
		overlay[path] = filepath.Join(r.work, filepath.Base(path))
		if err := os.WriteFile(overlay[path], content, 0o600); err != nil {
			return err
		}
	}
	encoded, err := json.Marshal(map[string]any{"Replace": overlay})
	if err != nil {
		return err
	}
	path := filepath.Join(r.work, "overlay.json")
	if err := os.WriteFile(path, encoded, 0o600); err != nil {
		return err
	}
	return run(exec.CommandContext(context.Background(), "go", "test", "-c", "-vet=off", "-overlay", path,
		"-o", r.binary(), "./"+filepath.Clean(r.dir)))
}

func (r runner) test(timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, r.binary(), "-test.failfast")
	cmd.Dir = r.dir
	return run(cmd)
}

func run(cmd *exec.Cmd) error {
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%w\n%s", err, out)
	}
	return nil
}
