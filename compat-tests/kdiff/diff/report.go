package diff

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"time"
)

// A report prints results as they come.
type report struct {
	out      io.Writer
	verbose  bool
	results  []Result
	same     int
	skipped  int
	known    int // of same, those with known differences
	messages int
	differs  int
	areas    map[string]*areaCount
	order    []string
}

type areaCount struct{ cases, same, messages, differences int }

// mostDifferences are printed for one case unless -v is set.
const mostDifferences = 8

// mostRepeated is how many failed cases the summary repeats.
const mostRepeated = 5

func (r *report) add(res Result) {
	if res.Skipped != "" && len(res.Differences) == 0 {
		r.skipped++
		fmt.Fprintf(r.out, "skipped    %s: %s\n", res.Name, res.Skipped)
		return
	}
	r.results = append(r.results, res)
	r.count(res)
	r.verdict(res)
	for _, d := range res.Known {
		fmt.Fprintf(r.out, "    known: %s: %s\n", d.Path, d.Reason)
	}
	if r.verbose && !res.same() {
		r.steps("A", res.A)
		r.steps("B", res.B)
	}
}

func (r *report) verdict(res Result) {
	switch {
	case res.Error != "":
		fmt.Fprintf(r.out, "error      %s: %s\n", res.Name, res.Error)
	case res.same() && len(res.Known) > 0:
		fmt.Fprintf(r.out, "same       %s (%d known)\n", res.Name, len(res.Known))
	case res.same():
		fmt.Fprintf(r.out, "same       %s\n", res.Name)
	default:
		fmt.Fprintf(r.out, "DIFFERS %-3d %s  [%s]\n", len(res.Differences), res.Name, strings.Join(res.IDs, " "))
	}
	r.differences(res.Differences)
}

func (r *report) count(res Result) {
	if r.areas == nil {
		r.areas = map[string]*areaCount{}
	}
	area := Case{Name: res.Name}.area()
	if r.areas[area] == nil {
		r.areas[area] = &areaCount{}
		r.order = append(r.order, area)
	}
	r.areas[area].cases++
	r.areas[area].differences += len(res.Differences)
	r.differs += len(res.Differences)
	switch {
	case res.same():
		r.areas[area].same++
		r.same++
		r.known += min(1, len(res.Known))
	case res.onlyMessages():
		r.areas[area].messages++
		r.messages++
	}
}

func (r *report) differences(ds []Difference) {
	for i, d := range ds {
		if i == mostDifferences && !r.verbose {
			fmt.Fprintf(r.out, "    ... and %d more\n", len(ds)-i)
			return
		}
		fmt.Fprintf(r.out, "    %s\n        A: %s\n        B: %s\n", d.Path, d.A, d.B)
	}
}

func (r *report) steps(side string, steps []Step) {
	for _, s := range steps {
		tree, _ := json.Marshal(s.Tree)
		fmt.Fprintf(r.out, "    %s> %s [%s] %s %s %s\n", side, s.Label, s.Request, s.Outcome, s.Took, tree)
	}
}

func (r *report) summary(took time.Duration, seed string) {
	fmt.Fprintln(r.out)
	for _, area := range r.order {
		c := r.areas[area]
		fmt.Fprintf(r.out, "%-8s %3d of %3d the same, %d more but for messages; %d differences\n", area, c.same, c.cases,
			c.messages, c.differences)
	}
	fmt.Fprintf(r.out, "%d cases differ only in error messages being null, empty or text\n", r.messages)
	fmt.Fprintf(r.out, "%d cases have known differences, %d were skipped\n", r.known, r.skipped)
	r.repeatFailures()
	fmt.Fprintf(r.out, "took %s with -seed %s\n", took.Round(100*time.Millisecond), seed)
	fmt.Fprintf(r.out, "%d of %d cases the same; %d differences\n", r.same, len(r.results), r.differs)
}

// repeatFailures prints the first cases that failed once more: of a long log, people often get only the end.
func (r *report) repeatFailures() {
	left := mostRepeated
	for _, res := range r.results {
		if !res.same() && left > 0 {
			r.verdict(res)
			left--
		}
	}
}
