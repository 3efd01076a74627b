// Package adopt imports topic partitions from the log directories of a stopped Kafka broker.
//
// Kafka and kbroker use the same format for a partition directory, so its files are imported unchanged. The remaining
// state comes from these sources:
//
//	topics       Names, IDs, configs, leader epochs and the next producer ID come from Kafka's metadata log
//	             (__cluster_metadata-0), if one of the directories has it. Otherwise they come from
//	             partition.metadata, the checkpoints and the caller. A topic whose configs are unknown gets unlimited
//	             retention.
//	producer IDs New IDs start above the largest ID in the directories, with a gap for IDs that appear in no file.
//	offsets      __consumer_offsets is imported like any other topic, so groups resume at their committed offsets. It
//	             keeps its partition count, because that determines which partition a group belongs to. A later run
//	             for other topics also imports the committed offsets of those topics.
//	transactions __transaction_state is imported in the same way. Open transactions stay open until they are completed
//	             or time out.
//	share groups __share_group_state is imported together with the offsets, and also keeps its partition count. A later
//	             run for other topics also imports the share group state of those topics.
//
// # Steps
//
// Run first makes a plan and validates it, without changing anything. Then:
//
//  1. It builds each partition in <data directory>/adopting/<name>.partial. Files are copied, or hard linked if they
//     can't be modified any more. It opens and closes the log there, which recovers it if Kafka was killed. The file
//     <name>.source records a fingerprint of the source directory. The directory is then renamed to adopting/<name>.
//  2. It adds the partitions' offsets to the checkpoint files, and moves the directories to their final locations.
//  3. It durably registers all topics in the metadata with one operation. From then on they exist.
//  4. It removes adopting/.
//
// Each step is durable before the next one starts, so Run can be called again after a crash. It reuses the partitions
// that were already built, unless their source has changed. If a broker is started between steps 2 and 3, it renames
// the moved directories to -stray and doesn't delete them.
//
// # The source is never modified
//
// Only segments that end below the recovery point are hard linked, never an index or a checkpoint. New records go to
// the last segment, which is always a copy. If a log must be truncated within a linked segment, package storage copies
// that segment first (segment.truncateLogFile). The source's .lock file is locked during the import, but not changed.
//
// InPlace uses Run to convert Kafka's log directories into kbroker data directories. With --adopt, a broker calls it
// before it starts.
//
// This package must not import package broker. It opens the storage and the controller as a broker does, but without
// listeners.
package adopt
