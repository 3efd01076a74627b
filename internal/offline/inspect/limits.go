package inspect

// Limits bound the memory and time for examining files.
type Limits struct {
	// MaxBatchBytes is the largest batch whose records are read. For larger batches, only the header and the checksum are
	// checked.
	MaxBatchBytes int
	// MaxDecompressedBytes limits the decompressed size of a batch's records.
	MaxDecompressedBytes int
}

// These are the default values of Limits.
const (
	DefaultMaxBatchBytes        = 64 << 20
	DefaultMaxDecompressedBytes = 128 << 20
)

const (
	// maxTypedBytes limits the size of the keys and values that are decoded in internal topics. Decoding may need several
	// hundred times as much memory as the input. The limit is about Kafka's default max.message.bytes, which also applies
	// to these records.
	maxTypedBytes = 1 << 20
	// maxMetadataValue is the equivalent of maxTypedBytes for kbroker's metadata records. The memory needed to decode them
	// is linear in their size.
	maxMetadataValue = 40 << 20
	// maxHeadersShown is how many headers of a record are shown.
	maxHeadersShown = 256
	// maxSmallFile limits the size of files that are read into memory in full, such as checkpoint files.
	maxSmallFile = 64 << 20
	// maxResyncBytes limits how far past a corrupt batch the search for the next valid one goes.
	maxResyncBytes = 1 << 30
	// maxFindingsPerCode is the number of findings with the same code that are reported for each file. Further ones are
	// only counted.
	maxFindingsPerCode = 20
	// maxOpenTxns limits how many open transactions are tracked in a log.
	maxOpenTxns = 1 << 20
	// maxSimulatedBytes limits how many bytes the simulated broker startup (simulateStartup) may write to its in-memory
	// overlay for each partition.
	maxSimulatedBytes = 256 << 20
	// maxWarnings limits how many warnings of the simulated startup are kept.
	maxWarnings = 100
	// maxDepth is how many levels of directories are searched: the data directory and its partitions.
	maxDepth = 2
)

func (l Limits) withDefaults() Limits {
	if l.MaxBatchBytes <= 0 {
		l.MaxBatchBytes = DefaultMaxBatchBytes
	}
	if l.MaxDecompressedBytes <= 0 {
		l.MaxDecompressedBytes = DefaultMaxDecompressedBytes
	}
	return l
}
