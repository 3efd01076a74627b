package quorum

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strconv"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// maxLoggedChanges is the maximum number of partition changes per operation that are logged individually. If there are
// more, a summary is logged, and the individual changes are logged only at debug level.
const maxLoggedChanges = 10

// logPartitionChanges logs the changes of leaders and ISRs that an operation has committed.
func logPartitionChanges(log *slog.Logger, op metadata.Operation, delta metadata.Delta) {
	var changed []metadata.PartitionChange
	var leaders, leaderless, shrunk, expanded int
	for _, c := range delta.Partitions {
		if c.Old == nil {
			continue
		}
		moved, left, joined := c.Old.Leader != c.New.Leader, hasOthers(c.Old.ISR, c.New.ISR), hasOthers(c.New.ISR, c.Old.ISR)
		if !moved && !left && !joined {
			continue
		}
		changed = append(changed, c)
		leaders += countIf(moved)
		leaderless += countIf(moved && c.New.Leader < 0)
		shrunk += countIf(left)
		expanded += countIf(joined)
	}
	if len(changed) == 0 {
		return
	}
	ctx, reason, level := context.Background(), changeReason(op), slog.LevelInfo
	if len(changed) > maxLoggedChanges {
		level = slog.LevelDebug
		log.Info("leaders or ISRs changed", "reason", reason, "partitions", len(changed), "leader_changes", leaders,
			"without_leader", leaderless, "isr_shrinks", shrunk, "isr_expansions", expanded, "first", partitionName(changed[0]))
	}
	if !log.Enabled(ctx, level) {
		return
	}
	for _, c := range changed {
		attrs := []any{"partition", partitionName(c), "reason", reason, "leader", c.New.Leader,
			"previous_leader", c.Old.Leader, "leader_epoch", c.New.LeaderEpoch, "isr", c.New.ISR, "previous_isr", c.Old.ISR}
		if c.Old.Leader != c.New.Leader {
			log.Log(ctx, level, "leader changed", attrs...)
		} else {
			log.Log(ctx, level, "ISR changed", attrs...)
		}
	}
}

// hasOthers reports whether the first slice has an element that the second one doesn't have.
func hasOthers(ids, known []int32) bool {
	return slices.ContainsFunc(ids, func(id int32) bool { return !slices.Contains(known, id) })
}

func countIf(condition bool) int {
	if condition {
		return 1
	}
	return 0
}

func partitionName(c metadata.PartitionChange) string {
	return c.Topic.Name + "-" + strconv.Itoa(int(c.Partition))
}

// changeReason describes why an operation changes leaders or ISRs.
func changeReason(op metadata.Operation) string {
	switch op := op.(type) {
	case metadata.FenceBroker:
		return fmt.Sprintf("broker %d was fenced", op.BrokerID)
	case metadata.UnfenceBroker:
		return fmt.Sprintf("broker %d was unfenced", op.BrokerID)
	case metadata.DrainBroker:
		return fmt.Sprintf("controlled shutdown of broker %d", op.BrokerID)
	case metadata.RegisterBroker:
		return fmt.Sprintf("broker %d restarted", op.Broker.ID)
	case metadata.UnregisterBroker:
		return fmt.Sprintf("broker %d was unregistered", op.BrokerID)
	case metadata.SetBrokerFull:
		return fmt.Sprintf("the disk on broker %d is full", op.BrokerID)
	case metadata.DirectoryFailed:
		return fmt.Sprintf("a data directory on broker %d failed", op.BrokerID)
	case metadata.AlterPartitions:
		return fmt.Sprintf("requested by the leader, broker %d", op.BrokerID)
	case metadata.ReportLogs:
		return fmt.Sprintf("broker %d reported the state of its logs", op.BrokerID)
	case metadata.ElectMissingLeaders:
		return "the partition had no leader"
	case metadata.BalanceLeaders:
		return "automatic preferred leader election"
	case metadata.ElectLeaders:
		return "election requested by a client"
	case metadata.AlterReassignments, metadata.GrowInternalTopics:
		return "partition reassignment"
	default:
		return "configuration change"
	}
}

// logAction logs an operation or voter change that the supervisor is about to propose. Routine checks are omitted.
func (s *supervisor) logAction(log *slog.Logger, op metadata.Operation, change *VoterChange) {
	if change != nil {
		log.Info("changing the metadata quorum", "action", change.Kind.String()+" node "+strconv.Itoa(int(change.Node)))
		return
	}
	switch op := op.(type) {
	case metadata.FenceBroker:
		level, reason := s.fenceReason(s.brokers[op.BrokerID])
		log.Log(context.Background(), level, "fencing broker", "broker", op.BrokerID, "reason", reason)
	case metadata.UnfenceBroker:
		log.Info("unfencing broker", "broker", op.BrokerID)
	case metadata.DrainBroker:
		log.Info("starting controlled shutdown of broker", "broker", op.BrokerID)
	case metadata.SetBrokerFull:
		if op.Full {
			log.Warn("moving leaders away from a broker whose disk is full", "broker", op.BrokerID)
		} else {
			log.Info("broker has free disk space again and may lead partitions", "broker", op.BrokerID)
		}
	case metadata.FormatCluster:
		log.Info("bootstrapping metadata for a new cluster")
	}
}

func (s *supervisor) fenceReason(b *brokerSession) (slog.Level, string) {
	switch {
	case b.drainFrom != 0:
		return slog.LevelInfo, "the broker has shut down"
	case b.lost:
		return slog.LevelInfo, "the broker's process has exited"
	case s.at < s.expiry(b):
		return slog.LevelWarn, "the broker's disk is stalled"
	default:
		return slog.LevelWarn, fmt.Sprintf("no heartbeat for %d ms", s.at-b.contact)
	}
}
