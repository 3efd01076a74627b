package comparison

import (
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"
)

// Table shows the medians of the rows' rounds, as "baseline > candidate". Each row must have a round.
func Table(rows []Row) string {
	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)

	header := []string{"workload", recordsName + " %"}
	for _, c := range costs {
		header = append(header, c.name)
	}
	fmt.Fprintln(table, strings.Join(append(header, "cut off", "seconds", "MB/s", "CPU", "verdict"), "\t"))

	for _, r := range rows {
		fmt.Fprintln(table, strings.Join(r.cells(), "\t"))
	}
	_ = table.Flush() // a strings.Builder doesn't fail
	return text.String()
}

func (r Row) cells() []string {
	percent := func(run Run) float64 { return float64(100 * run.Records / r.Workload.Records()) } // rounded down
	cells := []string{r.Workload.Name, r.pair("%.0f", percent)}
	for _, c := range costs {
		cells = append(cells, r.pair(c.format, c.of))
	}

	cpuPerByte := func(run Run) float64 { return run.CPU.Seconds() / run.deliveredBytes() }
	cpuRatio := r.median(func(round Round) float64 { return cpuPerByte(round.Candidate) / cpuPerByte(round.Baseline) })
	return append(cells,
		r.pair("%.0f", func(run Run) float64 { return float64(run.CutOff) }),
		r.pair("%.1f", func(run Run) float64 { return run.Took.Seconds() }),
		r.pair("%.1f", func(run Run) float64 { return run.deliveredBytes() / 1e6 / run.Took.Seconds() }),
		fmt.Sprintf("%.2f", cpuRatio),
		r.verdict())
}

func (r Row) verdict() string {
	if worse := r.Worse(); len(worse) > 0 {
		return "WORSE: " + strings.Join(worse, ", ")
	}
	if slices.ContainsFunc(r.Rounds, func(round Round) bool { return round.Candidate.Records < r.Workload.Records() }) {
		return "not worse, but incomplete"
	}
	return "ok"
}

func (r Row) pair(format string, of func(Run) float64) string {
	return fmt.Sprintf(format+" > "+format,
		r.median(func(round Round) float64 { return of(round.Baseline) }),
		r.median(func(round Round) float64 { return of(round.Candidate) }))
}

func (r Row) median(of func(Round) float64) float64 {
	var values []float64
	for _, round := range r.Rounds {
		values = append(values, of(round))
	}
	slices.Sort(values)
	return (values[(len(values)-1)/2] + values[len(values)/2]) / 2
}
