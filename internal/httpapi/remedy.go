package httpapi

import (
	"cmp"
	"slices"
	"strings"
)

const remedySeparator = ". To resolve this: "

// WithRemedy returns an element of ClusterStatus.Problems that names its own remedy, unless that is empty.
func WithRemedy(problem, remedy string) string {
	if remedy == "" {
		return problem
	}
	return problem + remedySeparator + remedy
}

// CutRemedy is the inverse of WithRemedy.
func CutRemedy(s string) (problem, remedy string, found bool) { return strings.Cut(s, remedySeparator) }

// NoController is the problem of a node that knows of no active controller, and NoControllerRemedy is its remedy.
const (
	NoController       = "there is no controller"
	NoControllerRemedy = "start the other nodes, and check --join and the cluster key; if most nodes have lost their " +
		"data, follow docs/running/recovery.md"
)

// Problem is an element of ClusterStatus.Problems, with what to do about it.
type Problem struct {
	Cause, Remedy string
	severity      severity
	row           int // the index in remedies
}

// severity orders problems, so that a cause comes before its consequences.
type severity int

const (
	stopsCluster severity = iota
	// needsDecision is a problem that names its own remedy, because it doesn't end when the nodes are back.
	needsDecision
	nodeFailure
	consequence
	// unknownState is something that couldn't be checked, usually because of another problem.
	unknownState
)

// remedies recognizes problems by their words, because brokers of all versions send them as text. The first match
// applies, and problems of one severity are listed in this order.
var remedies = []struct {
	words    string
	severity severity
	remedy   string
}{
	{"it is unknown whether", unknownState, "start the node, or check the network"},
	{" damaged ", needsDecision, "the broker repairs it if there is another copy; run kbroker cluster scrub for details"},
	{"no controller", stopsCluster, NoControllerRemedy},
	{"not a member", nodeFailure,
		"to form one cluster, keep the data of one node, and restart the others with empty directories"},
	{"stalled", nodeFailure, "check the broker's disk; the broker recovers when the disk responds"},
	{"is fenced", nodeFailure, "start the node, or check its log if it is running"},
	{"is missing", nodeFailure, "start the node, or check its log if it is running"},
	{"unresponsive", nodeFailure, "start the node, or check the network"},
	{"cannot reach the controller", nodeFailure, "check the broker's log and the network"},
	{"disk of", nodeFailure, "producers are rejected; free disk space, delete topics or lower their retention.ms"},
	{"memory budget", nodeFailure, "producers are rejected; delete topics, or restart with a larger --memory-budget"},
	{"offline", consequence, "these partitions cannot be read or written; restore one of their brokers or disks (see " +
		"kbroker cluster status)"},
	{"min.insync", consequence, "producers with acks=all are rejected until a missing broker is back"},
	{"cordoned", consequence, "finish the decommission, or delete the broker config cordoned.log.dirs with kafka-configs"},
	{"under-replicated", consequence, "this resolves when all brokers are running and have caught up"},
	{"", consequence, "run kbroker cluster status for details"},
}

// ExplainProblems gives each problem a remedy, and lists causes before their consequences. Both kbroker status and the
// console show the result.
func ExplainProblems(problems []string) []Problem {
	explained := make([]Problem, len(problems))
	for i, text := range problems {
		explained[i] = explain(text)
	}
	slices.SortStableFunc(explained, func(a, b Problem) int {
		return cmp.Or(cmp.Compare(a.severity, b.severity), cmp.Compare(a.row, b.row))
	})
	return explained
}

func explain(text string) Problem {
	if cause, remedy, found := CutRemedy(text); found {
		return Problem{Cause: cause, Remedy: remedy, severity: needsDecision}
	}
	row := 0
	for !strings.Contains(text, remedies[row].words) { // the last row matches everything
		row++
	}
	return Problem{Cause: text, Remedy: remedies[row].remedy, severity: remedies[row].severity, row: row}
}
