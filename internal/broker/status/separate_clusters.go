package status

import "github.com/kbroker/kbroker/internal/httpapi"

// SetSeparateClusters sets the function that describes the brokers that share this one's ZooKeeper but not its cluster,
// or returns "". It must be called before the view is used.
func (v *View) SetSeparateClusters(problem func() string) { v.separateClusters = problem }

func (v *View) addSeparateClusters(status *httpapi.ClusterStatus) {
	if v.separateClusters == nil {
		return
	}
	if problem := v.separateClusters(); problem != "" {
		status.AddProblems(httpapi.Problem{Kind: httpapi.ProblemSeparateClusters, Cause: problem})
	}
}
