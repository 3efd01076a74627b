package httpapi

import (
	"cmp"
	"fmt"
	"slices"
)

// Problem is something that makes a cluster unhealthy, or keeps a broker from becoming ready.
type Problem struct {
	Kind  ProblemKind `json:"kind"`
	Cause string      `json:"cause"`
	// Remedy is empty if the usual remedy for the kind applies.
	Remedy string `json:"remedy,omitempty"`
}

// ProblemKind identifies a problem to programs. Its values are the same in all versions, and later ones may add some.
type ProblemKind string

// The kinds of problems.
const (
	ProblemNoController     ProblemKind = "no-controller"
	ProblemJoining          ProblemKind = "joining"
	ProblemSeparateClusters ProblemKind = "separate-clusters"
	ProblemNotMember        ProblemKind = "not-a-member"
	ProblemMissingVoters    ProblemKind = "missing-voters"

	ProblemFenced       ProblemKind = "fenced"
	ProblemMissing      ProblemKind = "missing"
	ProblemUnresponsive ProblemKind = "unresponsive"
	ProblemNotServing   ProblemKind = "not-serving"
	ProblemCordoned     ProblemKind = "cordoned"

	ProblemStalledDisk   ProblemKind = "stalled-disk"
	ProblemFullDisk      ProblemKind = "full-disk"
	ProblemFullMemory    ProblemKind = "full-memory"
	ProblemStuckDeletion ProblemKind = "stuck-deletion"

	ProblemOffline         ProblemKind = "offline"
	ProblemUnderMinISR     ProblemKind = "under-min-isr"
	ProblemUnderReplicated ProblemKind = "under-replicated"
	ProblemDamaged         ProblemKind = "damaged"
	ProblemLostRecords     ProblemKind = "lost-records"
	ProblemUnchecked       ProblemKind = "unchecked"

	ProblemSharedSchemaID ProblemKind = "shared-schema-id"
)

// Problemf returns a problem with a formatted cause.
func Problemf(kind ProblemKind, format string, args ...any) Problem {
	return Problem{Kind: kind, Cause: fmt.Sprintf(format, args...)}
}

// String returns the problem as an element of ClusterStatus.Problems.
func (p Problem) String() string {
	if p.Remedy == "" {
		return p.Cause
	}
	return p.Cause + ". To resolve this: " + p.Remedy
}

// AddProblems adds problems to the status, in both of their forms, and sets Healthy.
func (s *ClusterStatus) AddProblems(problems ...Problem) {
	for _, p := range problems {
		s.Problems = append(s.Problems, p.String())
		s.ProblemDetails = append(s.ProblemDetails, p)
	}
	s.Healthy = len(s.Problems) == 0
}

// NoControllerRemedy is the remedy for ProblemNoController.
const NoControllerRemedy = "start the other nodes, and check --join and the cluster key; if most nodes have lost " +
	"their data, follow docs/running/recovery.md"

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

// remedies has the usual remedies. Problems of one severity are listed in this order.
var remedies = []struct {
	kind     ProblemKind
	severity severity
	remedy   string
}{
	{ProblemNoController, stopsCluster, NoControllerRemedy},
	{ProblemDamaged, needsDecision,
		"the broker repairs it if there is another copy; run kbroker cluster scrub for details"},
	{ProblemNotMember, nodeFailure,
		"to form one cluster, keep the data of one node, and restart the others with empty directories"},
	{ProblemStalledDisk, nodeFailure, "check the broker's disk; the broker recovers when the disk responds"},
	{ProblemFenced, nodeFailure, "start the node, or check its log if it is running"},
	{ProblemMissing, nodeFailure, "start the node, or check its log if it is running"},
	{ProblemUnresponsive, nodeFailure, "start the node, or check the network"},
	{ProblemNotServing, nodeFailure, "check the broker's log and the network"},
	{ProblemFullDisk, nodeFailure, "producers are rejected; add disk space, or delete topics"},
	{ProblemFullMemory, nodeFailure, "producers are rejected; delete topics, or restart with a larger --memory-budget"},
	{ProblemOffline, consequence,
		"these partitions cannot be read or written; restore one of their brokers or disks (see kbroker cluster status)"},
	{ProblemUnderMinISR, consequence, "producers with acks=all are rejected until a missing broker is back"},
	{ProblemCordoned, consequence,
		"finish the decommission, or delete the broker config cordoned.log.dirs with kafka-configs"},
	{ProblemUnderReplicated, consequence, "this resolves when all brokers are running and have caught up"},
	{ProblemUnchecked, unknownState, "start the node, or check the network"},
}

// advice is what to do about a problem, and its place in a list.
type advice struct {
	remedy   string
	severity severity
	row      int // the index in remedies
}

func adviceFor(p Problem) advice {
	if p.Remedy != "" {
		return advice{remedy: p.Remedy, severity: needsDecision}
	}
	for row, usual := range remedies {
		if usual.kind == p.Kind {
			return advice{usual.remedy, usual.severity, row}
		}
	}
	return advice{"run kbroker cluster status for details", consequence, len(remedies)}
}

// ExplainProblems gives each problem a remedy, and lists causes before their consequences. Both kbroker status and the
// console show the result.
func ExplainProblems(problems []Problem) []Problem {
	explained := slices.SortedStableFunc(slices.Values(problems), func(p, q Problem) int {
		a, b := adviceFor(p), adviceFor(q)
		return cmp.Or(cmp.Compare(a.severity, b.severity), cmp.Compare(a.row, b.row))
	})
	for i, p := range explained {
		explained[i].Remedy = adviceFor(p).remedy
	}
	return explained
}
