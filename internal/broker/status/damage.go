package status

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/scrub"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/httpapi"
)

const (
	// damageQueryTimeout is how long the cluster status waits for the other brokers' lists of damaged replicas.
	damageQueryTimeout = 700 * time.Millisecond
	// damageShown is how many damaged replicas of each broker the cluster status describes.
	damageShown = 3
)

// addDamage adds the damaged replicas of all brokers to the cluster status.
func addDamage(ctx context.Context, n *cluster.Node, status *httpapi.ClusterStatus) {
	ctx, cancel := context.WithTimeout(ctx, damageQueryTimeout)
	defer cancel()
	results := n.DamagedReplicas(ctx)
	status.Problems = append(status.Problems, damageProblems(n.Image(), results)...)
	status.Healthy = len(status.Problems) == 0
}

func damageProblems(img *metadata.Image, results []cluster.BrokerResult[[]scrub.Damage]) (problems []string) {
	for _, b := range results {
		for _, d := range b.Result[:min(len(b.Result), damageShown)] {
			problem := fmt.Sprintf("%s is damaged on broker %d (%s", d.Partition, b.Broker, httpapi.DescribeOffsets(d))
			if d.Error != "" {
				problem += "; " + d.Error
			}
			problems = append(problems, problem+")")
		}
		if more := len(b.Result) - damageShown; more > 0 {
			problems = append(problems, fmt.Sprintf("the damaged replicas on broker %d include %s",
				b.Broker, text.Counted(more, "other partition")))
		}
		// A fenced broker is already reported.
		if info := img.Broker(b.Broker); b.Err != nil && info != nil && !info.Fenced &&
			!errors.Is(b.Err, scrub.ErrUnsupported) {
			problems = append(problems,
				fmt.Sprintf("it is unknown whether broker %d has damaged replicas: %v", b.Broker, b.Err))
		}
	}
	return problems
}
