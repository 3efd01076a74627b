package status

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/progress"
	"github.com/kbroker/kbroker/internal/httpapi"
)

// explainFullDisks gives each full disk a remedy that applies to the topic that fills it. A broker that doesn't tell
// keeps the usual remedy.
func (m statusBuilder) explainFullDisks(ctx context.Context, n *cluster.Node, status *httpapi.ClusterStatus) {
	ctx, cancel := context.WithTimeout(ctx, damageQueryTimeout)
	defer cancel()
	var calls sync.WaitGroup
	defer calls.Wait()

	problems := slices.Clone(status.ProblemDetails)
	for _, node := range status.Nodes {
		if node.State != httpapi.NodeFull {
			continue
		}
		i := slices.Index(problems, m.fullProblem(node.ID))
		if i < 0 || problems[i].Kind != httpapi.ProblemFullDisk {
			continue
		}
		calls.Go(func() {
			if largest, err := n.LargestTopic(ctx, node.ID); err == nil && largest.Name != "" {
				status.ProblemDetails[i].Remedy = fullDiskRemedy(largest)
			}
		})
	}
}

func fullDiskRemedy(largest cluster.LargestTopic) string {
	var ways []string
	if largest.AwaitsUploads {
		ways = append(ways, "check its uploads with kbroker tier check")
	}
	if largest.DelaysCompaction {
		ways = append(ways, "lower its min.compaction.lag.ms")
	}
	if !metadata.IsInternalTopic(largest.Name) {
		if largest.Expires {
			ways = append(ways, "lower its retention.ms or retention.bytes")
		}
		ways = append(ways, "delete it")
	}
	if largest.InBudget {
		ways = append(ways, "raise --disk-budget")
	} else {
		ways = append(ways, "add disk space")
	}

	kind := "topic"
	if !largest.Expires {
		kind = "compacted topic"
	}
	return fmt.Sprintf("producers are rejected, and the %s %s takes the most space (%s); %s", kind, largest.Name,
		progress.Bytes(largest.Bytes), strings.Join(ways, ", or "))
}
