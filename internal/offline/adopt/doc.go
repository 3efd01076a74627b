// Package adopt imports topic partitions from the log directories of a stopped Kafka broker.
//
// Kafka and kbroker use the same format for a partition directory, so its files are imported unchanged. Topics can be
// imported in several runs. The remaining state comes from these sources:
//
//	topics       Names, IDs, configs, leader epochs and the next producer ID come from Kafka's metadata log
//	             (__cluster_metadata-0), if one of the directories has it. Otherwise they come from
//	             partition.metadata, the checkpoint files and Options.TopicSettings. A topic whose configs are unknown
//	             gets unlimited retention.
//	defaults     Kafka's cluster-wide dynamic configs are imported into a new cluster. So are the source brokers' own
//	             retention time, retention size and cleanup policy (broker_configs.go). If Kafka's default retention
//	             is unknown, the topics that inherit it get unlimited retention (retention.go).
//	producer IDs New IDs start far above the largest ID in the directories, because Kafka may have assigned IDs that
//	             appear in no file.
//	offsets      __consumer_offsets is imported like any other topic, so groups resume at their committed offsets. It
//	             keeps its partition count, because that determines which partition a group belongs to. A later run
//	             that imports more topics adds their latest committed offsets.
//	transactions __transaction_state is imported in the same way. Open transactions stay open until they are completed
//	             or time out. A later run fences the producers that have continued in Kafka, and ends their open
//	             transactions (later_transactions.go).
//	share groups __share_group_state is imported together with the offsets, and also keeps its partition count. A later
//	             run that imports more topics adds their latest share group state.
//
// # Steps
//
// Run first makes a plan and validates it, without changing anything. Then:
//
//  1. It builds each partition in <data directory>/adopting/<name>.partial. Files are copied, except that
//     Options.Link hard links the closed segments. Run opens and closes the log there, which performs log recovery if
//     Kafka wasn't shut down cleanly. It writes a fingerprint of the source directory to <name>.source, and then
//     renames <name>.partial to <name>.
//  2. It adds the partitions' offsets to the checkpoint files, and moves the directories to their final locations.
//  3. It registers all topics in kbroker's metadata log in one atomic operation, which creates the topics.
//  4. It removes adopting/.
//
// Each step is durable before the next one starts, so Run can be called again after a crash. It reuses the partitions
// that were already built, unless their source has changed. If a broker is started after a crash between steps 2 and
// 3, it keeps the moved directories, and adds the suffix -stray to their names.
//
// # The source is never modified
//
// Only segments that end below the recovery point are hard linked, never an index or a checkpoint. New records go to
// the last segment, which is always a copy. If a log must be truncated within a linked segment, package storage copies
// that segment first (segment.truncateLogFile). The source's .lock file is locked during the import, but not changed.
//
// # Recovering a kbroker cluster
//
// The sources may also be kbroker's own directories. If they are imported completely into new directories, the run is a
// recovery: step 3 writes the sources' latest metadata, adapted to one broker, as the new metadata log (recovery.go).
//
// # In-place import
//
// InPlace uses Run to convert Kafka's log directories into kbroker data directories. A broker that is started with
// --adopt calls InPlace first.
//
// This package must not import package broker. Run opens the storage and runs the controller itself, without
// listeners.
package adopt
