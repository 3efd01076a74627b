package status

import (
	"context"
	"fmt"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/httpapi"
)

const stuckDeletionRemedy = "close the program that has the file open, or remove what protects it, such as chattr +i"

// stuckDeletionProblems asks all brokers for the deletions that keep failing. damageProblems reports a broker that
// doesn't respond.
func stuckDeletionProblems(ctx context.Context, n *cluster.Node) []httpapi.Problem {
	ctx, cancel := context.WithTimeout(ctx, damageQueryTimeout)
	defer cancel()
	return describeStuckDeletions(n.StuckDeletions(ctx))
}

// describeStuckDeletions returns one problem for each broker that has some.
func describeStuckDeletions(results []cluster.BrokerResult[[]cluster.StuckDeletion]) (problems []httpapi.Problem) {
	for _, b := range results {
		if len(b.Result) == 0 {
			continue
		}

		first := b.Result[0]
		problem := fmt.Sprintf("broker %d cannot delete old data in %s (%s)", b.Broker, first.Dir, first.Cause)
		if more := len(b.Result) - 1; more > 0 {
			problem += " and " + text.Counted(more, "other partition")
		}
		problems = append(problems,
			httpapi.Problem{Kind: httpapi.ProblemStuckDeletion, Cause: problem, Remedy: stuckDeletionRemedy})
	}
	return problems
}
