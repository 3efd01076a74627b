// Package metadata defines the replicated state of a cluster: brokers, topics, partitions with their replicas and
// leaders, configs, features, and the allocated producer IDs.
//
//	Image       the immutable state at one index of the metadata log; unchanged parts are shared between images
//	Record      one change to the state; applying a batch of records yields the next Image and a Delta
//	Operation   a change requested from the controller: a pure function of the latest image that returns
//	            records, or an APIError with a Kafka error code
//	elections   decides a partition's leader, ISR and ELR after any change; all operations share it
//	LinkState   the state of a cluster link, and its transitions
//	RemoteLog   the segments of a tiered partition that are in the object store, and its log start offset
//
// This package starts no goroutines, reads no clock and does no I/O. The outcome of an operation depends only on the
// image, the operation and Env.
//
// # Source files
//
//	the image       image*.go, config_store.go, table.go, shard_map.go, id_lists.go, uuid.go
//	records         record.go, record_codec.go, records_bytes.go
//	operations      ops_*.go, admin.go
//	elections       election*.go, log_reports.go, offline.go, *_epochs.go
//	brokers         controllers.go, voter_pins.go, formation.go, features.go, cordons.go, decommissioned.go,
//	                rebalanced.go
//	topics          topic_*.go, internal_topics.go, expected_topics.go, letter_case.go
//	replicas        placement.go, default_replication.go, wanted_replicas.go
//	configs         log_config.go, node_settings.go, resource_types.go
//	security        acl*.go, scram.go, tokens.go, quotas.go, cluster_ca.go
//	copies of data  remote_log.go, losses.go, last_backup.go, restored.go, recovered.go, recoveries.go
//	cluster links   links.go, link_*.go
//	test resets     former.go, image_renewed.go
//
// # Formats
//
// Records and images are stored, and sent between brokers: record_codec.go and image_codec.go define the formats.
// Record kinds never change their numbers, and fields never change their order. New fields are added at the end of a
// record and are written only if they are set, so that older brokers can read the metadata of a cluster that does not
// use them.
//
// State that has no record kind of its own, such as ACLs, quotas and cluster links, is stored in ConfigRecords of
// private resource types: type codes that Kafka doesn't use and that clients can't see. The reason is that a broker of
// an older version can't decode a new kind of record, but it preserves configs that it doesn't understand. A table
// (table.go) gives each such kind of state a type, and decodes its values when their records are applied.
//
// # Elections
//
// A new leader is chosen from the ISR or, if the ISR is empty, from the eligible leader replicas (ELR, KIP-966). Any
// other replica is chosen only if unclean.leader.election.enable allows it. A broker reports a lost data directory when
// it registers, before it re-creates any log. That broker can't lead the affected partitions until it has caught up.
// Leader epochs and partition epochs never decrease.
package metadata
