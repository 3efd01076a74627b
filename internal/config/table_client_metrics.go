package config

// clientMetricsKeys are the settings of a client metrics subscription (KIP-714), sorted by name.
var clientMetricsKeys = []Key{
	{Scope: ClientMetrics, Name: "interval.ms", Type: TypeInt, Default: "300000", HasDefault: true,
		Valid: "[100,...,3600000]", UpdateMode: ClusterWide,
		Doc: "How often a client pushes its metrics."},
	{Scope: ClientMetrics, Name: "match", Type: TypeList, HasDefault: true, UpdateMode: ClusterWide,
		Doc: "Clients that the subscription applies to, as SELECTOR=REGEXP; empty means all."},
	{Scope: ClientMetrics, Name: "metrics", Type: TypeList, HasDefault: true, UpdateMode: ClusterWide,
		Doc: "Name prefixes of the requested metrics; * means all, and empty means none."},
}
