// Package localcluster runs clusters of one or more brokers in this process. Each has its own data, addresses and
// network between its brokers, so clusters don't notice each other.
//
// The brokers of a cluster know each other beforehand and are connected in memory. So they need no gossip and no port,
// and the first one becomes the controller immediately. Their data is in memory too, unless the configuration names a
// directory, and survives when a broker is stopped or killed, until the cluster is closed.
//
// Each broker's connections pass a gate (gate.go), which can suspend or close them. Clients connect to a port of the
// machine, or within the process through Cluster.Dial (listeners.go).
package localcluster
