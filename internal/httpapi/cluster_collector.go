package httpapi

import (
	"context"
	"strconv"

	"github.com/kbroker/kbroker/internal/httpapi/prom"
)

// collectCluster exports the metrics of the cluster, and of this broker's part in it.
func collectCluster(page *prom.Page, cluster Cluster) {
	s, ok := cluster.Stats(context.Background())
	if !ok {
		return
	}
	m := sheet{page}
	m.gauge("kbroker_partition_leaders", "Partitions that this broker leads.", float64(s.Leaders))
	m.gauge("kbroker_partition_replicas", "Partitions of which this broker has a replica.", float64(s.Replicas))
	m.gauge("kbroker_under_replicated_partitions", "Partitions led by this broker of which a replica isn't in sync.",
		float64(s.UnderReplicated))
	m.gauge("kbroker_under_min_isr_partitions",
		"Partitions led by this broker with fewer replicas in sync than min.insync.replicas.", float64(s.UnderMinISR))
	m.gauge("kbroker_offline_partitions", "Partitions of the cluster that have no leader that is there.",
		float64(s.Offline))
	m.gauge("kbroker_fenced_brokers", "Brokers of the cluster that are registered and not there.", float64(s.Fenced))
	m.gauge("kbroker_active_brokers", "Brokers of the cluster that are there.", float64(s.Active))
	m.gauge("kbroker_active_controller", "1 where this broker is the controller.", truth(s.ActiveController))
	m.counter("kbroker_isr_shrinks_total", "Times that a replica left the ISR of a partition led by this broker.",
		float64(s.ISRShrinks))
	m.counter("kbroker_isr_expands_total", "Times that a replica joined the ISR of a partition led by this broker.",
		float64(s.ISRExpands))
	m.counter("kbroker_leader_elections_total", "Leaders of partitions that were elected in the cluster.",
		float64(s.Elections))
	m.counter("kbroker_unclean_leader_elections_total",
		"Leaders of partitions that were elected from outside the ISR, with which records may be lost.",
		float64(s.UncleanElections))
	m.counter("kbroker_controller_elections_total", "Controllers that were elected.", float64(s.ControllerElections))

	lagMax := m.gauges("kbroker_follower_lag_max",
		"Records that a follower is behind in the partition led by this broker in which it is furthest behind.", "follower")
	lagSum := m.gauges("kbroker_follower_lag_sum",
		"Records that a follower is behind in all partitions led by this broker.", "follower")
	outOfSync := m.gauges("kbroker_follower_out_of_sync_partitions",
		"Partitions led by this broker in which a follower isn't in sync.", "follower")
	for id, lag := range s.Lag {
		follower := strconv.Itoa(int(id))
		lagMax(float64(lag.Max), follower)
		lagSum(float64(lag.Sum), follower)
		outOfSync(float64(lag.OutOfSync), follower)
	}

	m.gauge("kbroker_raft_term", "Raft's term of the metadata quorum; it rises with each election of a controller.",
		float64(s.Term))
	m.gauge("kbroker_raft_committed_offset", "Offset up to which the metadata log is committed.",
		float64(s.CommittedOffset))
	m.gauge("kbroker_raft_applied_offset", "Offset of the metadata log up to which this broker works with it.",
		float64(s.AppliedOffset))
	m.gauge("kbroker_raft_voters", "Voters of the metadata quorum.", float64(s.Voters))
	m.gauge("kbroker_raft_observers", "Nodes that follow the metadata log without a vote.", float64(s.Observers))
	voterLag := m.gauges("kbroker_raft_lag", "Entries of the metadata log that a node is behind, on the controller.",
		"node")
	for id, lag := range s.VoterLag {
		voterLag(float64(lag), strconv.Itoa(int(id)))
	}
}
