package redpanda

// The paths of the Admin API that kbroker serves.
const (
	StatusPath = "/v1/status/ready"
	HealthPath = "/v1/cluster/health_overview"
	ConfigPath = "/v1/cluster_config"
)

// Health is the response of HealthPath.
type Health struct {
	Healthy              bool     `json:"is_healthy"`
	UnhealthyReasons     []string `json:"unhealthy_reasons"`
	ControllerID         int32    `json:"controller_id"`
	AllNodes             []int32  `json:"all_nodes"`
	NodesDown            []int32  `json:"nodes_down"`
	Leaderless           []string `json:"leaderless_partitions"`
	LeaderlessCount      int      `json:"leaderless_count"`
	UnderReplicated      []string `json:"under_replicated_partitions"`
	UnderReplicatedCount int      `json:"under_replicated_count"`
}

// ConfigPatch is the body of a PUT to ConfigPath.
type ConfigPatch struct {
	Upsert map[string]any `json:"upsert"`
	Remove []string       `json:"remove"`
}

// ConfigResult is the response to a ConfigPatch.
type ConfigResult struct {
	Version uint64 `json:"config_version"`
	// Ignored lists the properties that have no effect in kbroker. Redpanda doesn't send it.
	Ignored []string `json:"ignored,omitempty"`
}
