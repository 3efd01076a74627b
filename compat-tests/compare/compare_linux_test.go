package compare

import (
	"flag"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/comparison"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

var (
	baseline = flag.String("baseline", "", "absolute path of the binary with which $KBROKER_BIN is compared")
	only     = flag.String("only", "", "regular expression that selects workloads by their names")
	rounds   = flag.Int("rounds", 2, "how often each workload runs on each build")
	repeats  = flag.Int("repeats", 1, "further rounds that must confirm that a workload is worse")
)

func TestMain(m *testing.M) { proc.Main(m) }

func TestCompare(t *testing.T) {
	if *baseline == "" {
		t.Skip("make compare runs it")
	}
	if *rounds < 1 {
		t.Fatalf("-rounds is %d, but must be at least 1", *rounds)
	}
	plan := comparison.Plan{Rounds: *rounds, Repeats: *repeats}

	var rows []comparison.Row
	for _, w := range selectedWorkloads(t) {
		if row, ok := runRounds(t, w, plan); ok {
			rows = append(rows, row)
		}
	}

	fmt.Printf("\n%s > %s\n%s\n", *baseline, proc.Binary(t), comparison.Table(rows))
	for _, row := range rows {
		if worse := row.Worse(); len(worse) > 0 {
			t.Errorf("%s is clearly worse in each of %d rounds: %s", row.Workload.Name, len(row.Rounds),
				strings.Join(worse, ", "))
		}
	}
}

func selectedWorkloads(t *testing.T) (selected []comparison.Workload) {
	filter, err := regexp.Compile(*only)
	testkit.Check(t, err)

	var names []string
	for _, w := range comparison.Workloads() {
		names = append(names, w.Name)
		if filter.MatchString(w.Name) {
			selected = append(selected, w)
		}
	}
	if len(selected) == 0 {
		t.Fatalf("-only %q selects none of the workloads:\n%s", *only, strings.Join(names, "\n"))
	}
	return selected
}

// runRounds reports whether all runs could be measured. If not, the test has failed.
func runRounds(t *testing.T, w comparison.Workload, plan comparison.Plan) (row comparison.Row, ok bool) {
	type build struct {
		name, bin string
		result    *comparison.Run
	}

	row.Workload = w
	for plan.NeedsRound(row) {
		var round comparison.Round
		builds := []build{{"baseline", *baseline, &round.Baseline}, {"candidate", proc.Binary(t), &round.Candidate}}
		if len(row.Rounds)%2 == 1 {
			slices.Reverse(builds) // so that a machine that gets busier favors neither
		}

		for _, b := range builds {
			name := fmt.Sprintf("%s/%s/%d", w.Name, b.name, len(row.Rounds)+1)
			t.Run(name, func(t *testing.T) { *b.result = measure(t, w, b.bin) })
			if *b.result == (comparison.Run{}) {
				t.Errorf("%s wasn't measured", name)
				return row, false
			}
			fmt.Printf("%s: %d of %d records in %.1f s\n", name, b.result.Records, w.Records(), b.result.Took.Seconds())
		}
		row.Rounds = append(row.Rounds, round)
	}
	return row, true
}
