package httpapi

import "strings"

// olderProblems recognizes the problems of brokers up to format version 13, which send only text. The first match
// applies.
var olderProblems = []struct {
	words string
	kind  ProblemKind
}{
	{"it is unknown whether", ProblemUnchecked},
	{" damaged ", ProblemDamaged},
	{"no controller", ProblemNoController},
	{"not a member", ProblemNotMember},
	{"stalled", ProblemStalledDisk},
	{"is fenced", ProblemFenced},
	{"is missing", ProblemMissing},
	{"unresponsive", ProblemUnresponsive},
	{"cannot reach the controller", ProblemNotServing},
	{"disk of", ProblemFullDisk},
	{"memory budget", ProblemFullMemory},
	{"offline", ProblemOffline},
	{"min.insync", ProblemUnderMinISR},
	{"cordoned", ProblemCordoned},
	{"under-replicated", ProblemUnderReplicated},
}

func parseOlderProblem(text string) (p Problem) {
	p.Cause, p.Remedy, _ = strings.Cut(text, remedySeparator)
	for _, older := range olderProblems {
		if strings.Contains(p.Cause, older.words) {
			p.Kind = older.kind
			break
		}
	}
	return p
}

// InferKinds fills in ProblemDetails if the status is from an older broker.
func (s *ClusterStatus) InferKinds() {
	if len(s.ProblemDetails) > 0 {
		return
	}
	for _, text := range s.Problems {
		s.ProblemDetails = append(s.ProblemDetails, parseOlderProblem(text))
	}
}

// InferKinds fills in WaitingKind if the status is from an older broker.
func (s *BrokerStatus) InferKinds() {
	if s.WaitingKind == "" {
		s.WaitingKind = parseOlderProblem(s.Waiting).Kind
	}
}
