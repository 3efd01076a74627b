package status

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/scrub"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/httpapi"
	"github.com/kbroker/kbroker/storage"
)

const (
	// damageQueryTimeout is how long the cluster status waits for the other brokers' lists of damaged replicas.
	damageQueryTimeout = 700 * time.Millisecond
	// damageShown is how many damaged replicas of each broker the cluster status describes.
	damageShown = 3
	// lossesShown is how many partitions with lost records it describes, and names in the command that acknowledges them.
	lossesShown = 100
)

// addLogProblems adds the damaged replicas, the losses, the stuck deletions and the lost transaction markers of all
// brokers to the cluster status.
func addLogProblems(ctx context.Context, n *cluster.Node, a availability, status *httpapi.ClusterStatus) {
	// The queries run at once, so that a broker that doesn't respond costs only one timeout.
	stuckDeletions := make(chan []httpapi.Problem, 1)
	go func() { stuckDeletions <- stuckDeletionProblems(ctx, n) }()
	txnWaits := make(chan []string, 1)
	go func() { txnWaits <- txnWaitWarnings(ctx, n) }()
	results := damagedReplicas(ctx, n)

	status.Warnings = append(<-txnWaits, status.Warnings...)
	status.AddProblems(<-stuckDeletions...)
	status.AddProblems(damageProblems(a, results)...)
	status.AddProblems(lossProblems(n.Image(), n.Image().Topics())...)
}

func damageProblems(a availability, results []cluster.BrokerResult[[]scrub.Damage]) (problems []httpapi.Problem) {
	for _, b := range results {
		b.Result = slices.DeleteFunc(b.Result, func(d scrub.Damage) bool { return d.Skipped }) // see lossProblems
		for _, d := range b.Result[:min(len(b.Result), damageShown)] {
			problem := fmt.Sprintf("%s is damaged on broker %d (%s", d.Partition, b.Broker, httpapi.DescribeOffsets(d))
			if d.Error != "" {
				problem += "; " + d.Error
			}
			problems = append(problems, httpapi.Problem{Kind: httpapi.ProblemDamaged, Cause: problem + ")", Remedy: d.Remedy})
		}
		if more := len(b.Result) - damageShown; more > 0 {
			problems = append(problems, httpapi.Problemf(httpapi.ProblemDamaged, "the damaged replicas on broker %d include %s",
				b.Broker, text.Counted(more, "other partition")))
		}
		// A fenced or missing broker is already reported.
		if b.Err != nil && a.active(b.Broker) && !errors.Is(b.Err, scrub.ErrUnsupported) {
			problems = append(problems, httpapi.Problemf(httpapi.ProblemUnchecked,
				"it is unknown whether broker %d has damaged replicas: %v", b.Broker, b.Err))
		}
	}
	return problems
}

// lossProblems describes the lost local records that no operator has acknowledged, as one problem with one remedy.
func lossProblems(img *metadata.Image, topics iter.Seq[*metadata.TopicInfo]) []httpapi.Problem {
	var partitions []string
	offsets := map[string][]storage.OffsetRange{}
	warning := ""
	for t := range topics {
		for _, loss := range img.TopicLosses(t.ID) {
			if loss.Acknowledged || loss.Object != "" {
				continue
			}
			name := storage.TopicPartition{Topic: t.Name, Partition: loss.Partition}.String()
			if offsets[name] == nil {
				partitions = append(partitions, name)
			}
			offsets[name] = append(offsets[name], loss.OffsetRange)
			if loss.MayLackMarkers {
				warning = "; transaction markers may be missing, so earlier transactions may change their outcome"
			}
		}
	}
	if len(partitions) == 0 {
		return nil
	}
	slices.Sort(partitions)
	described := make([]string, len(partitions))
	for i, name := range partitions {
		described[i] = fmt.Sprintf("%s (%s)", name, httpapi.DescribeOffsets(scrub.Damage{Offsets: offsets[name]}))
	}
	problem := "consumers skip lost records in " + text.Some(described, lossesShown) + warning
	remedy := scrub.LossRemedy(partitions[:min(len(partitions), lossesShown)]...)
	return []httpapi.Problem{{Kind: httpapi.ProblemLostRecords, Cause: problem, Remedy: remedy}}
}
