package brokers

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/base/held"
	"github.com/kbroker/kbroker/internal/sim/history"
	"github.com/kbroker/kbroker/internal/sim/seeds"
	"github.com/kbroker/kbroker/internal/testutil/overlay"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

const (
	moduleDir = "../../.."
	// plantedVariable names the bug that is switched on in a binary with planted bugs.
	plantedVariable = "KBROKER_PLANTED_BUG"
	// maxPlantedSeeds is the number of seeds with the right features within which a planted bug must be found.
	maxPlantedSeeds = 100
)

// switchSource is added to each package with a planted bug.
const switchSource = `package %s

import "os"

var plantedBug = os.Getenv("` + plantedVariable + `")
`

// plant returns the changed and the added files for some bugs, by absolute path.
func plant(t *testing.T, bugs []plantedBug) map[string][]byte {
	t.Helper()
	files := map[string][]byte{}
	for _, bug := range bugs {
		path := testkit.Must(filepath.Abs(filepath.Join(moduleDir, bug.file)))
		if files[path] == nil {
			files[path] = testkit.Must(os.ReadFile(path))
		}
		source := string(files[path])
		if n := strings.Count(source, bug.anchor); n != 1 {
			t.Fatalf("%s: %s has %q %d times, want once; adapt the bug to the code", bug.name, bug.file, bug.anchor, n)
		}
		planted := strings.NewReplacer("ANCHOR", bug.anchor, "PLANTED", fmt.Sprintf("(plantedBug == %q)", bug.name))
		files[path] = []byte(strings.Replace(source, bug.anchor, planted.Replace(bug.planted), 1))

		dir := filepath.Dir(path)
		files[filepath.Join(dir, "planted_bug.go")] = fmt.Appendf(nil, switchSource, filepath.Base(dir))
	}
	return files
}

// The test compiles itself once with the bugs, and runs that binary for each. With -find N, it lists which of N seeds
// find them.
func TestPlantedBugs(t *testing.T) {
	bugs := plantedBugs()
	if name := os.Getenv(plantedVariable); name != "" {
		bugs[slices.IndexFunc(bugs, func(b plantedBug) bool { return b.name == name })].search(t)
		return
	}
	if held.Checked {
		t.Skip("the binary with the bugs has no race detector")
	}

	plant(t, bugs) // even with -short, every bug must fit the code
	bugs = slices.DeleteFunc(bugs, func(b plantedBug) bool { return testing.Short() && !b.short })
	work := t.TempDir()
	build := overlay.Build{Dir: ".", Files: plant(t, bugs), Work: work, Binary: filepath.Join(work, "planted.exe"),
		Unoptimized: testing.Short()}
	testkit.Check(t, build.Compile(t.Context()))

	for _, bug := range bugs {
		t.Run(bug.name, func(t *testing.T) {
			cmd := exec.CommandContext(t.Context(), build.Binary, "-test.run=^TestPlantedBugs$", "-test.v",
				fmt.Sprint("-seed=", seeds.First()), fmt.Sprint("-find=", seeds.Listed()))
			cmd.Env = append(cmd.Environ(), plantedVariable+"="+bug.name)
			output, err := cmd.CombinedOutput()
			found := regexp.MustCompile(`found by .*`).Find(output)
			if err != nil || found == nil {
				t.Fatalf("the search has failed: %v\n%s", err, output)
			}
			t.Logf("%s", found)
		})
	}
}

// search runs the swarm, in a process that has the bug switched on, until a seed finds it.
func (bug plantedBug) search(t *testing.T) {
	limit := maxPlantedSeeds
	if seeds.Listed() > 0 {
		limit = seeds.Listed()
	}
	shows := func(v history.Violation) bool { return slices.Contains(bug.shows, v.Invariant) }

	var found []uint64
	tried := 0
	for seed := seeds.First(); tried < limit && (found == nil || seeds.Listed() > 0); seed++ {
		cfg := Config{Seed: seed, Swarm: true}
		if bug.needs != nil && !bug.needs(cfg.drawFeatures()) {
			continue
		}
		tried++
		if slices.ContainsFunc(Run(cfg).Violations, shows) {
			found = append(found, seed)
		}
	}
	if found == nil {
		t.Fatalf("none of %d seeds breaks one of %q", tried, bug.shows)
	}
	t.Logf("found by %d of %d seeds: %v", len(found), tried, found)
}
