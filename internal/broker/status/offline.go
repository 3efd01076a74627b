package status

import (
	"context"
	"fmt"
	"net"
	"time"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/httpapi"
)

// explainOfflineTimeout is how long the cluster status waits for the causes of offline partitions.
const explainOfflineTimeout = 500 * time.Millisecond

// explainOffline adds the causes of offline partitions to the cluster status. If the controller doesn't respond, or
// runs an older version, the status only counts them.
func (v *View) explainOffline(ctx context.Context, n *cluster.Node, status *httpapi.ClusterStatus) {
	if status.Partitions.Offline > 0 && status.Controller >= 0 {
		status.AddProblems(v.offlineProblems(ctx, n, "")...)
	}
}

// offlineProblems describes the offline partitions of a topic, or of all topics if it is empty.
func (v *View) offlineProblems(ctx context.Context, n *cluster.Node, topic string) (problems []httpapi.Problem) {
	ctx, cancel := context.WithTimeout(ctx, explainOfflineTimeout)
	defer cancel()
	op := metadata.ExplainOffline{Topic: topic}
	if listeners := v.cfg.Load().Listeners; len(listeners) > 0 {
		op.Standalone = localAddress(listeners[0].Addresses[0])
	}
	result, _ := n.Do(ctx, op)
	causes, _ := result.([]metadata.OfflineCause)
	for _, c := range causes {
		verb := "is"
		if c.Count > 1 {
			verb = "and " + text.Counted(c.Count-1, "other partition") + " are"
		}
		problem := fmt.Sprintf("%s-%d %s offline (%s)", c.Topic, c.Partition, verb, c.Cause)
		problems = append(problems, httpapi.Problem{Kind: httpapi.ProblemOffline, Cause: problem, Remedy: c.Remedy})
	}
	return problems
}

// localAddress returns the address with which a client on this machine reaches a listen address.
func localAddress(address string) string {
	host, port, _ := net.SplitHostPort(address) // the configuration was validated
	if host == "" || net.ParseIP(host).IsUnspecified() {
		host = "localhost"
	}
	return net.JoinHostPort(host, port)
}
