// Package adopt imports topic partitions from the data directories of a stopped Kafka.
//
// Kafka and kbroker use the same format for a partition's directory, so adopt takes the files as they are. Everything
// else comes from these sources:
//
//	topics       Names, IDs, settings, leader epochs and the next producer ID come from Kafka's metadata log
//	             (__cluster_metadata-0), if one of the directories has it. Otherwise they come from
//	             partition.metadata, the checkpoints and the caller. A topic with unknown settings gets settings
//	             that delete nothing.
//	producer IDs New IDs start above all that the directories contain, with a gap for IDs that are in no file.
//	offsets      __consumer_offsets is adopted like any topic, so groups continue where they were. It keeps its number
//	             of partitions, because that decides which partition a group belongs to. A later run for other topics
//	             takes the groups' offsets for these topics.
//	transactions __transaction_state is adopted in the same way. Open transactions continue, and end when they time
//	             out.
//	share groups __share_group_state goes with the offsets. It keeps its number of partitions, too. A later run for other
//	             topics takes the share groups' state of these topics.
//
// # Steps
//
// Run first makes a plan and validates it, without changing anything. Then:
//
//  1. It builds each partition in <data directory>/adopting/<name>.partial. Files are copied, or hard linked if nothing
//     can be written to them any more. It opens the log there, which recovers it if Kafka was killed, and closes it. A
//     file <name>.source records what the partition was made from. Then the directory is renamed to adopting/<name>.
//  2. It adds the partitions' offsets to the checkpoint files, and moves the directories to their places.
//  3. It registers all topics in the metadata with one operation, durably. From then on they exist.
//  4. It removes adopting/.
//
// Each step is durable before the next one starts. So after a crash, Run can simply be run again. It uses what was
// already built, unless the source has changed. If step 2 has moved directories and step 3 never ran, a broker renames
// them to -stray and doesn't delete them.
//
// # The source is never written to
//
// Only segments that end below the recovery point are hard linked, never an index or a checkpoint. New records go to
// the last segment, which is always a copy. If a log must be truncated within a linked segment, storage copies that
// segment first (segment.cutLog). The source's .lock file is locked meanwhile, but not changed.
//
// InPlace does all this if Kafka's data directories are to become kbroker's. A broker runs it before it starts
// (--adopt).
//
// In the layers, adopt is below broker. It opens storage and the controller like a broker, but without listeners.
package adopt
