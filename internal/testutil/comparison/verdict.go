package comparison

import (
	"slices"
	"time"
)

// Run is what one build did with one workload.
type Run struct {
	// Records is how many records the consumers have received, each counted once.
	Records int64
	// OverTrafficLimit is set if the run was ended because the brokers had sent more than the workload's TrafficLimit.
	OverTrafficLimit bool

	Errors int64 // that the clients have seen, including those that they retry
	Closed int64 // connections that a broker has closed
	CutOff int64 // responses that had begun to arrive on those connections

	SentBytes int64 // from the brokers to the consumers
	ReadBytes int64 // by the brokers, from files and sockets

	PeakMemoryBytes int64 // of the broker with the most
	PeakDescriptors int64 // of the broker with the most

	CPU  time.Duration // of all brokers
	Took time.Duration
}

// TrafficLimit returns how many bytes the brokers may send. It ends a run that keeps retrying at the same point on a
// quick machine and on a busy one.
func (l Load) TrafficLimit() int64 { return l.Records() * RecordBytes * 3 / 2 }

// deliveredBytes is at least one record's, so that it can be a divisor.
func (r Run) deliveredBytes() float64 { return float64(max(r.Records, 1) * RecordBytes) }

func (r Run) sentPerByte() float64 { return float64(r.SentBytes) / r.deliveredBytes() }

// Round is a run of each build, one right after the other.
type Round struct{ Baseline, Candidate Run }

// cost is a count of which less is better. It is clearly worse above the baseline's value times factor, plus slack.
type cost struct {
	name          string
	of            func(Run) float64
	format        string
	factor, slack float64
	// allowance, if set, returns further slack for a workload.
	allowance func(w Workload, baseline Run) float64
}

var costs = []cost{
	{name: "errors", format: "%.0f", factor: 2, slack: 5, allowance: pausedIfMemoryIsShort,
		of: func(r Run) float64 { return float64(r.Errors) }},
	{name: "closed", format: "%.0f", factor: 2, slack: 2, allowance: pausedIfMemoryIsShort,
		of: func(r Run) float64 { return float64(r.Closed) }},
	{name: "sent/B", format: "%.2f", factor: 1.3, allowance: moreIfBaselineRetries, of: Run.sentPerByte},
	{name: "read/B", format: "%.2f", factor: 2, slack: 0.25,
		of: func(r Run) float64 { return float64(r.ReadBytes) / r.deliveredBytes() }},
	{name: "peak MB", format: "%.0f", factor: 1.5, slack: 32,
		of: func(r Run) float64 { return float64(r.PeakMemoryBytes) / 1e6 }},
	{name: "descriptors", format: "%.0f", factor: 1.5, slack: 32, allowance: stalledThatWereClosed,
		of: func(r Run) float64 { return float64(r.PeakDescriptors) }},
}

// pausedIfMemoryIsShort allows a broker with a small budget to disconnect each paused consumer once.
func pausedIfMemoryIsShort(w Workload, _ Run) float64 {
	if w.Budgets != small {
		return 0
	}
	return float64(w.Paused)
}

// moreIfBaselineRetries allows for chance. At the traffic limit, the bytes sent per byte vary as much as the records.
func moreIfBaselineRetries(_ Workload, baseline Run) float64 {
	if !baseline.OverTrafficLimit {
		return 0
	}
	return baseline.sentPerByte()
}

// stalledThatWereClosed allows for the descriptors that the baseline has saved by closing stalled connections.
func stalledThatWereClosed(w Workload, baseline Run) float64 {
	return float64(min(int64(w.Stalled), baseline.Closed))
}

const recordsName = "records"

// worse returns the names of the counts in which the candidate is clearly worse in this round.
func (r Round) worse(w Workload) (names []string) {
	if r.deliversFewer() {
		names = append(names, recordsName)
	}
	for _, c := range costs {
		limit := c.of(r.Baseline)*c.factor + c.slack
		if c.allowance != nil {
			limit += c.allowance(w, r.Baseline)
		}
		if c.of(r.Candidate) > limit {
			names = append(names, c.name)
		}
	}
	return names
}

func (r Round) deliversFewer() bool {
	// How much arrives within the traffic limit depends on which responses were cut off.
	if r.Baseline.OverTrafficLimit || r.Candidate.OverTrafficLimit {
		return r.Candidate.Records < r.Baseline.Records/2
	}
	return r.Candidate.Records < r.Baseline.Records
}

// Row is a workload with its rounds so far.
type Row struct {
	Workload Workload
	Rounds   []Round
}

// Worse returns the names of the counts in which the candidate is clearly worse in every round.
func (r Row) Worse() []string {
	if len(r.Rounds) == 0 {
		return nil
	}
	names := r.Rounds[0].worse(r.Workload)
	for _, round := range r.Rounds[1:] {
		again := round.worse(r.Workload)
		names = slices.DeleteFunc(names, func(name string) bool { return !slices.Contains(again, name) })
	}
	return names
}

// Plan is how often a workload runs.
type Plan struct {
	Rounds int
	// Repeats is how many further rounds must confirm that the candidate is worse.
	Repeats int
}

// NeedsRound reports whether a row needs another round.
func (p Plan) NeedsRound(r Row) bool {
	if len(r.Rounds) < p.Rounds {
		return true
	}
	return len(r.Rounds) < p.Rounds+p.Repeats && len(r.Worse()) > 0
}
