package httpapi

import (
	"context"
	"strconv"

	"github.com/kbroker/kbroker/internal/httpapi/prom"
)

// collectCluster exports the cluster-wide metrics and this broker's replication metrics.
func collectCluster(page *prom.Page, cluster Cluster) {
	s, ok := cluster.Stats(context.Background())
	m := metricWriter{page}
	// A node that hasn't joined its cluster knows only this. The alert for a missing controller needs it.
	m.gauge("kbroker_active_controller", "1 if this node is the active controller.", boolValue(ok && s.ActiveController))
	if !ok {
		return
	}
	m.gauge("kbroker_partition_leaders", "Partitions that this broker leads.", float64(s.Leaders))
	m.gauge("kbroker_partition_replicas", "Partitions that have a replica on this broker.", float64(s.Replicas))
	m.gauge("kbroker_under_replicated_partitions", "Partitions led by this broker that have a replica out of sync.",
		float64(s.UnderReplicated))
	m.gauge("kbroker_under_min_isr_partitions",
		"Partitions led by this broker with fewer in-sync replicas than min.insync.replicas.", float64(s.UnderMinISR))
	m.gauge("kbroker_offline_partitions",
		"Partitions of the cluster that have no active leader. A node that has lost the controller counts all partitions.",
		float64(s.Offline))
	m.gauge("kbroker_fenced_brokers", "Registered brokers that are fenced.", float64(s.Fenced))
	m.gauge("kbroker_active_brokers",
		"Registered brokers that are not fenced. Without a controller, only those that this node can reach.",
		float64(s.Active))
	m.counter("kbroker_isr_shrinks_total", "Times that a replica left the ISR of a partition led by this broker.",
		float64(s.ISRShrinks))
	m.counter("kbroker_isr_expands_total", "Times that a replica joined the ISR of a partition led by this broker.",
		float64(s.ISRExpands))
	m.counter("kbroker_leader_elections_total", "Partition leader elections in the cluster.",
		float64(s.Elections))
	m.counter("kbroker_unclean_leader_elections_total",
		"Elections of a partition leader from outside the ISR. Each may have lost records.",
		float64(s.UncleanElections))
	m.counter("kbroker_controller_elections_total", "Controller elections.", float64(s.ControllerElections))

	lagMax := m.gauges("kbroker_follower_lag_max",
		"Largest lag of a follower in a partition led by this broker, in records.", "follower")
	lagSum := m.gauges("kbroker_follower_lag_sum",
		"Total lag of a follower in the partitions led by this broker, in records.", "follower")
	outOfSync := m.gauges("kbroker_follower_out_of_sync_partitions",
		"Partitions led by this broker in which a follower is out of sync.", "follower")
	for id, lag := range s.Lag {
		follower := strconv.Itoa(int(id))
		lagMax(float64(lag.Max), follower)
		lagSum(float64(lag.Sum), follower)
		outOfSync(float64(lag.OutOfSync), follower)
	}

	m.gauge("kbroker_raft_term", "Raft term of the metadata quorum. It increases with each controller election.",
		float64(s.Term))
	m.gauge("kbroker_raft_committed_offset", "Offset up to which the metadata log is committed.",
		float64(s.CommittedOffset))
	m.gauge("kbroker_raft_applied_offset", "Offset up to which this node has applied the metadata log.",
		float64(s.AppliedOffset))
	m.gauge("kbroker_raft_voters", "Voters of the metadata quorum.", float64(s.Voters))
	m.gauge("kbroker_raft_observers", "Observers of the metadata quorum: nodes that replicate the metadata log but don't vote.", float64(s.Observers))
	majority := m.gauges("kbroker_raft_majority_rack",
		"1 if the loss of this rack would leave the voters without a majority. The label avoidable is true if choosing other "+
			"registered nodes as voters would remove that risk.", "rack", "avoidable")
	if s.MajorityRack != "" {
		majority(1, s.MajorityRack, strconv.FormatBool(s.MajorityAvoidable))
	}
	m.gauge("kbroker_disk_stalled_seconds", "How long an operation on this node's disks has been hanging; 0 if none is.",
		s.DiskStall.Seconds())
	if !s.LastBackup.IsZero() {
		m.gauge("kbroker_backup_last_success_timestamp_seconds",
			"Timestamp of the latest complete backup. Absent if none is recorded.",
			float64(s.LastBackup.UnixMilli())/1000)
	}
	voterLag := m.gauges("kbroker_raft_lag",
		"Lag of a node in the metadata log, in entries. Only the active controller exports it.", "node")
	for id, lag := range s.VoterLag {
		voterLag(float64(lag), strconv.Itoa(int(id)))
	}
}
