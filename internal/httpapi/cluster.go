package httpapi

import (
	"context"
	"encoding/json"
	"net/http"
	"time"
)

// Cluster provides this broker's view of the cluster. Status and Stats return false until the broker has joined its
// cluster.
type Cluster interface {
	// Status describes the cluster. It lists at most maxPartitions unhealthy partitions.
	Status(ctx context.Context, maxPartitions int) (ClusterStatus, bool)
	// Stats returns the cluster-wide metrics and this broker's replication metrics.
	Stats(ctx context.Context) (ClusterStats, bool)
	// Waiting returns the cluster condition that keeps this broker from becoming ready, or the zero value.
	Waiting() Problem
	// Behind returns the reason why a ready broker has not caught up with its cluster, or "" if it has.
	Behind() string
}

// maxPartitionsListed bounds how many unhealthy partitions a response to /cluster lists.
const maxPartitionsListed = 1000

// ClusterStatus is the response to GET /cluster. The command "kbroker cluster status" prints it.
type ClusterStatus struct {
	ClusterID string `json:"clusterId"`
	// Node is the broker that responds. The response reflects that broker's copy of the metadata, which may lag behind the
	// controller's.
	Node int32 `json:"node"`
	// Healthy is true if there are no Problems: there is a controller, all brokers are up, and all replicas are in sync.
	Healthy  bool     `json:"healthy"`
	Problems []string `json:"problems"`
	// ProblemDetails has the same problems in the same order, with their kinds. Older brokers omit it.
	ProblemDetails []Problem `json:"problemDetails,omitzero"`
	// Controller is the ID of the active controller; -1 if there is none.
	Controller int32            `json:"controller"`
	Quorum     QuorumStatus     `json:"quorum"`
	Nodes      []NodeStatus     `json:"nodes"`
	Partitions PartitionsStatus `json:"partitions"`
	// Unhealthy lists the users' topics before the internal ones, and in both parts the offline partitions first.
	Unhealthy []PartitionStatus `json:"troubledPartitions"`
	// UnhealthyOmitted is the number of unhealthy partitions that are omitted from Unhealthy.
	UnhealthyOmitted int `json:"troubledPartitionsLeftOut"`
	// Reassignments lists the reassignments in progress, up to a limit. Partitions.Reassigning counts them all.
	Reassignments []Reassignment `json:"reassignments,omitempty"`
	// Throttle is omitted if no replication throttle is configured.
	Throttle *Throttle `json:"throttle,omitempty"`
	// Warnings are risks that do not make the cluster unhealthy.
	Warnings []string `json:"warnings,omitempty"`
	// LastBackup is the timestamp of the latest complete backup. It is omitted if no backup is recorded.
	LastBackup time.Time `json:"lastBackup,omitzero"`
}

// QuorumStatus is the state of the metadata log.
type QuorumStatus struct {
	LeaderEpoch   int32 `json:"leaderEpoch"`
	HighWatermark int64 `json:"highWatermark"`
	LogEndOffset  int64 `json:"logEndOffset"`
	// AppliedOffset is the offset of the metadata that the responding broker currently uses.
	AppliedOffset int64           `json:"appliedOffset"`
	Voters        []QuorumReplica `json:"voters"`
	Observers     []QuorumReplica `json:"observers"`
}

// QuorumReplica is a node that has a copy of the metadata log.
type QuorumReplica struct {
	ID int32 `json:"id"`
	// Lag is the node's lag in the metadata log, in entries. It is absent if the controller can't be reached, because only
	// the controller knows the lag.
	Lag *int64 `json:"lag,omitempty"`
	// SilentMillis is the time since the controller last heard from the node. It is absent if unknown.
	SilentMillis *int64 `json:"silentMillis,omitempty"`
}

// NodeStatus is a registered broker, or a dedicated controller.
type NodeStatus struct {
	ID int32 `json:"id"`
	// ControllerOnly is true for a dedicated controller.
	ControllerOnly bool   `json:"controllerOnly,omitempty"`
	Rack           string `json:"rack,omitempty"`
	// State is active, full, draining, fenced or missing.
	State string `json:"state"`
	// Role is the broker's role in the metadata quorum: controller, voter, observer or none.
	Role string `json:"role"`
	// Version is the program's version; empty if unknown.
	Version string `json:"version,omitempty"`
	// Endpoints are the addresses that are advertised to clients, as NAME://HOST:PORT.
	Endpoints []string `json:"endpoints"`
	// Internal is the address for other brokers.
	Internal string `json:"internal,omitempty"`
	// Leaders is the number of partitions that the broker leads.
	Leaders int `json:"leaders"`
	// Replicas is the number of partitions that the broker has a replica of.
	Replicas int `json:"replicas"`
	// Cordoned is true if the broker gets no new replicas.
	Cordoned bool `json:"cordoned,omitempty"`
	// DeletedEarlyBytes is how much the broker has deleted since it started, before the retention expired, to stay within
	// its disk budget. The values of other brokers can be about 10 s old.
	DeletedEarlyBytes int64 `json:"deletedEarlyBytes,omitempty"`
}

// States and roles in NodeStatus.
const (
	NodeActive   = "active"
	NodeFull     = "full" // its disk is full
	NodeDraining = "draining"
	NodeFenced   = "fenced"
	// NodeMissing means that the responding broker cannot reach the node, and that there is no controller to fence it. A
	// dedicated controller is never fenced, so it is reported as missing as soon as it is unreachable.
	NodeMissing = "missing"

	RoleController = "controller"
	RoleVoter      = "voter"
	RoleObserver   = "observer"
	RoleNone       = "none"
)

// PartitionsStatus counts the cluster's partitions.
type PartitionsStatus struct {
	Total           int `json:"total"`
	UnderReplicated int `json:"underReplicated"`
	UnderMinISR     int `json:"underMinIsr"`
	Offline         int `json:"offline"`
	Reassigning     int `json:"reassigning,omitempty"`
}

// Reassignment is a partition whose replicas are being moved. Replicas includes those in Adding and Removing.
type Reassignment struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	Replicas  []int32 `json:"replicas"`
	Adding    []int32 `json:"adding,omitempty"`
	Removing  []int32 `json:"removing,omitempty"`
}

// Throttle describes the configs that throttle replication.
type Throttle struct {
	// Topics is the number of topics that have throttled replicas.
	Topics int            `json:"topics"`
	Rates  []ThrottleRate `json:"rates,omitempty"`
}

// ThrottleRate is the limit for throttled replicas. A rate of 0 is not set.
type ThrottleRate struct {
	// Broker is nil for the cluster-wide default.
	Broker                 *int32 `json:"broker,omitempty"`
	LeaderBytesPerSecond   int64  `json:"leaderBytesPerSecond,omitempty"`
	FollowerBytesPerSecond int64  `json:"followerBytesPerSecond,omitempty"`
}

// PartitionStatus is an unhealthy partition.
type PartitionStatus struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	Leader    int32   `json:"leader"` // -1 if there is none
	Replicas  []int32 `json:"replicas"`
	ISR       []int32 `json:"isr"`
	// UnderReplicated is true if a replica isn't in sync.
	UnderReplicated bool `json:"underReplicated"`
	// UnderMinISR is true if producers with acks=all are rejected.
	UnderMinISR bool `json:"underMinIsr"`
	// Offline is true if the partition has no active leader, or the responding node has lost the controller.
	Offline bool `json:"offline"`
}

// ClusterStats holds the cluster-wide metrics and this broker's replication metrics.
type ClusterStats struct {
	// Leaders counts the partitions that this broker leads, and Replicas those that it hosts. UnderReplicated and
	// UnderMinISR count only partitions that it leads.
	Leaders, Replicas, UnderReplicated, UnderMinISR int
	// Offline counts the cluster's partitions without an active leader. Fenced and Active count the cluster's brokers.
	Offline, Fenced, Active int
	// ActiveController is true if this broker is the controller.
	ActiveController bool
	// ISRShrinks and ISRExpands count changes of the ISR in partitions that this broker leads. Elections counts elections
	// of partition leaders in the cluster; UncleanElections are those that chose a leader outside the ISR. All of these
	// counters start at 0 when the process starts.
	ISRShrinks, ISRExpands, Elections, UncleanElections uint64
	// ControllerElections is the number of controller elections, including reelections.
	ControllerElections uint64
	// Lag is how far each follower is behind in the partitions that this broker leads, by broker ID.
	Lag map[int32]FollowerLag
	// Term is Raft's term.
	Term int32
	// CommittedOffset and AppliedOffset are the offsets up to which the metadata log is committed and applied.
	CommittedOffset, AppliedOffset int64
	Voters, Observers              int
	// VoterLag is the lag of the quorum's other nodes, in entries. It is set only on the active controller.
	VoterLag map[int32]int64
	// MajorityRack is the rack whose loss would leave the voters without a majority, or "" if there is none.
	// MajorityAvoidable is true if choosing other registered nodes as voters would remove that risk.
	MajorityRack      string
	MajorityAvoidable bool
	// DiskStall is how long an operation on this broker's disks has been hanging, or 0.
	DiskStall  time.Duration
	LastBackup time.Time // zero if none is recorded
}

// FollowerLag is how many records a follower is behind.
type FollowerLag struct {
	// Max is the follower's largest lag in any partition. Sum is its total lag over all partitions.
	Max, Sum int64
	// OutOfSync is the number of partitions where the follower isn't in the ISR.
	OutOfSync int
}

// cluster serves GET /cluster.
func (s *Server) cluster(w http.ResponseWriter, r *http.Request) {
	if s.deps.Cluster == nil {
		writeText(w, http.StatusNotFound, "cluster status is not available on this broker")
		return
	}
	status, ok := s.deps.Cluster.Status(r.Context(), maxPartitionsListed)
	if !ok {
		writeText(w, http.StatusServiceUnavailable, "the broker has not joined its cluster yet"+s.waiting())
		return
	}
	document, err := json.MarshalIndent(status, "", "  ")
	writeJSON(w, document, err)
}
