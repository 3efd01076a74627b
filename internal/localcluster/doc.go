// Package localcluster runs clusters of one or more brokers in this process. Each cluster has its own data, addresses
// and inter-broker network, so clusters are isolated from each other.
//
// The brokers of a cluster are statically configured and connected in memory. They need no gossip and no inter-broker
// port, and the first broker becomes the controller immediately. Their data is in memory too, unless the configuration
// specifies a directory. The data is kept when a broker is stopped or killed, until the cluster is closed.
//
// Each broker's connections go through a gate (gate.go), which can suspend or close them. Clients connect to a TCP
// port, or within the process through Cluster.Dial (listeners.go). The brokers can share their HTTP ports
// (http_ports.go).
package localcluster
