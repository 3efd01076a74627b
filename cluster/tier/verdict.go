package tier

import (
	"context"
	"fmt"
	"strings"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// A command's findings concern the whole cluster, but often only one broker can see them. That broker records the first
// problem in the metadata, where every broker's status and each backup find it. It then repeats the comparison until
// nothing is left.

// maxVerdictBytes limits a recorded problem.
const maxVerdictBytes = 1000

func verdictKey(broker int32) metadata.TieringKey { return brokerKey("verdict", broker) }

// CheckProblem returns an unsolved problem that kbroker tier has found on a running broker, or "".
func CheckProblem(img *metadata.Image) string {
	for _, b := range img.Brokers() {
		if problem := img.TieringState(verdictKey(b.ID)); problem != "" && !b.Fenced {
			return fmt.Sprintf("broker %d: %s", b.ID, problem)
		}
	}
	return ""
}

// reportFindings adds the findings to a report, and records the first problem among them.
func (rs *resolver) reportFindings(ctx context.Context, f *findings, report *Report) error {
	earlier, verdict := len(report.Problems), ""
	rs.describeFindings(f, report)
	if len(report.Problems) > earlier {
		verdict, _, _ = strings.Cut(report.Problems[earlier], ". ") // without the advice
	}
	return rs.updateState(ctx, verdictKey(rs.node.NodeID()), verdict[:min(len(verdict), maxVerdictBytes)])
}

// verdictLoop repeats the comparison while this broker has recorded a problem: at startup, after each command, and
// periodically. It runs until ctx is done.
func (rs *resolver) verdictLoop(ctx context.Context) {
	for wait := min(rs.interval, retryInterval); awaitSignal(ctx, rs.resolved, wait); {
		if !rs.checker.bad.loaded.Load() || !rs.checker.identity.verified() {
			continue
		}
		wait = rs.recheckInterval()
		if rs.node.Image().TieringState(verdictKey(rs.node.NodeID())) != "" {
			_ = rs.reviewVerdict(ctx) // the problem stays recorded
		}
	}
}

func (rs *resolver) reviewVerdict(ctx context.Context) error {
	if err := rs.busy.acquire(ctx); err != nil {
		return err
	}
	defer rs.busy.release()
	f, err := rs.inspect(ctx)
	if err != nil {
		return err
	}
	for _, k := range rs.checker.suspects() { // one that is still bad is enough
		if _, err := rs.checker.findUnreadable(ctx, []metadata.RemoteKey{k}); err != nil || rs.checker.knownBad()[k] {
			break
		}
	}
	return rs.reportFindings(ctx, f, &Report{})
}
