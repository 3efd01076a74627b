package status

import (
	"fmt"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/internal/httpapi"
)

// successorOf returns an active broker that has an address of a fenced one, and that address. That happens if a machine
// is installed again without its node ID.
func successorOf(fenced httpapi.NodeStatus, nodes []httpapi.NodeStatus) (id int32, address string, ok bool) {
	for _, n := range nodes {
		if n.State == httpapi.NodeFenced || n.State == httpapi.NodeMissing {
			continue
		}
		for _, endpoint := range n.Endpoints {
			if slices.Contains(fenced.Endpoints, endpoint) {
				_, address, _ = strings.Cut(endpoint, "://")
				return n.ID, address, true
			}
		}
	}
	return 0, "", false
}

// isReplaced reports whether a node is a fenced broker with a successor. The advice to start it would be wrong.
func isReplaced(id int32, nodes []httpapi.NodeStatus) bool {
	return slices.ContainsFunc(nodes, func(n httpapi.NodeStatus) bool {
		if n.ID != id || n.State != httpapi.NodeFenced {
			return false
		}
		_, _, hasSuccessor := successorOf(n, nodes)
		return hasSuccessor
	})
}

func fencedProblem(fenced httpapi.NodeStatus, nodes []httpapi.NodeStatus) httpapi.Problem {
	successor, address, ok := successorOf(fenced, nodes)
	if !ok {
		return httpapi.Problemf(httpapi.ProblemFenced, "broker %d is fenced", fenced.ID)
	}
	p := httpapi.Problemf(httpapi.ProblemFenced, "broker %d is fenced, and broker %d has its address %s", fenced.ID,
		successor, address)
	p.Remedy = fmt.Sprintf("if the data of broker %[1]d still exists, start broker %[1]d with that data, in place of "+
		"broker %[2]d or at another address; if it is gone, run kbroker cluster decommission %[1]d", fenced.ID, successor)
	return p
}
