// Package broker assembles a broker from its components. Start (start.go) performs these steps in order, because each
// depends on the previous ones:
//
//  1. Bind the addresses, so that a port in use is reported before anything is written.
//  2. Start the HTTP server. Liveness probes succeed from then on, but readiness probes still fail.
//  3. Reject data directories that don't match the metadata (data_dirs.go). Reject or adopt directories that Apache
//     Kafka wrote (kafka_dirs.go).
//  4. In a cluster: start gossip and the internal port, and determine this node's identity (membership.go).
//  5. Lock the data directories and read their checkpoints. After a crash, recover the logs.
//  6. Start the node (cluster.Node). It loads the cluster's metadata and opens the partitions.
//  7. Load the coordinators' partitions. In a cluster, wait until the controller unfences this broker. Create the
//     topics of --topic, and apply the file of --setup.
//  8. Open the Kafka port. From then on, produce requests succeed.
//
// Stop (stop.go) works in the opposite order, so that no write is acknowledged while it could still be lost:
//
//  1. Mark the broker as not ready. In a cluster, transfer partition leadership to other brokers.
//  2. Stop reading requests, and wait until appended records are committed and acknowledged.
//  3. Complete parked requests (Kafka's purgatory): Fetch returns the available records, and JoinGroup returns
//     NOT_COORDINATOR.
//  4. Unload the coordinators' shards, starting with the transaction coordinator.
//  5. Close the connections, then stop the node.
//  6. Flush the logs and mark the directories as cleanly closed.
//
// # Source files
//
//	the broker       broker.go, state.go, deps.go, start.go, stop.go, startup_lines.go, settings_log.go
//	storage          data_dirs.go, kafka_dirs.go, boot_id.go, memory.go, tiered_store.go
//	the cluster      membership.go, discovery.go, listed_controllers.go, peer_server.go, leader_append.go,
//	                 end_offsets.go
//	ZooKeeper        meeting*.go
//	serving clients  wire_server.go, handlers.go, shortage.go
//	security         security.go, scram_users.go
//	coordinators     coordinator*.go, share_*.go, dead_letters.go, lost_markers.go
//	initial data     seed_topics.go, setup.go
//	HTTP             http.go, status.go, console.go, registry.go, tier_http.go
//	services         auto_rebalance.go, backup.go, cluster_links.go, scrub.go
//	the control API  control.go, faults.go, operator.go, kill.go, reset*.go, succession.go
package broker
