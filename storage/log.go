package storage

import (
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/kbroker/kbroker/storage/manifest"
	"github.com/kbroker/kbroker/storage/vfs"
)

// Log is the log of one partition. The package comment explains which goroutines and locks use it.
type Log struct {
	fs vfs.FS
	// dir is the partition's directory. It changes when the log moves to another data directory. The move holds cleanMu,
	// startMu, syncMu and mu, so holding any one of these locks is enough to read dir.
	dir          string
	publishedDir atomic.Pointer[string] // a copy of dir, readable without a lock
	tp           TopicPartition
	id           TopicID // the topic ID, or zero if the topic has none
	name         string  // tp as text, for messages
	logger       *slog.Logger
	// dataDir is the data directory that holds dir. It changes with dir.
	dataDir      atomic.Pointer[DataDir]
	checkpointer Checkpointer
	startJournal StartJournal
	padding      paddingRule

	// cfg is the log's current config. SetConfig replaces it as a whole; it is never modified in place.
	cfg      atomic.Pointer[LogConfig]
	segments segmentList
	epochs   leaderEpochs
	// durable is the recovery point: everything below this offset is durable.
	durable atomic.Int64
	// failure is the I/O error that took the log offline, or nil.
	failure atomic.Pointer[error]
	// highWatermark is set by SetHighWatermark and lowered by truncations.
	highWatermark atomic.Int64
	// hasAborted is true if any segment may have a transaction index.
	hasAborted atomic.Bool
	// shutDown prevents files from being opened once the log is closed.
	shutDown atomic.Bool
	// copy is the Copy that is moving the log to another data directory, or nil.
	copy atomic.Pointer[Copy]

	// replica is OpenOptions.Replica, for a log that has a manifest.
	replica   bool
	manifest  *manifest.Manifest
	integrity Integrity

	// canceled holds the OpenOptions.Canceled function while the log is being opened, and is nil afterwards.
	canceled func() bool

	// cleanMu is held for the duration of a compaction, so that only one runs at a time. It is taken before all other
	// locks.
	cleanMu sync.Mutex
	// cleaning holds a channel that is closed when the latest compaction ends. It is nil before the first compaction.
	cleaning atomic.Pointer[chan struct{}]
	// firstDirty is the offset up to which the log is compacted. If it lies outside the log's offset range, compaction
	// starts at the log start offset.
	firstDirty atomic.Int64
	// compactableBelow is the end of the latest segment that RollActive has closed in this process.
	compactableBelow atomic.Int64
	// nextExpiryMillis is when compaction can next remove something from the clean section, or 0 if that is unknown.
	// cleanedMillis is when the latest compaction began.
	nextExpiryMillis, cleanedMillis atomic.Int64
	// compactionReach is an upper bound on the offsets that compaction has processed (see CompactionReach).
	compactionReach atomic.Int64
	// copiedReach is the same for the gaps that the log was opened with, or has copied from another log.
	copiedReach atomic.Int64
	// suspensions counts the callers of SuspendCompaction that haven't resumed it. It is guarded by mu.
	suspensions int

	// rewinds is nil unless the log has been rewound. rewinding is set during Rewind, and guarded by mu.
	rewinds   atomic.Pointer[rewindState]
	rewinding bool

	// unlinkMu is held while the files of the deletion queue are closed or unlinked, and by whatever must not overlap with
	// that. It is taken before startMu.
	unlinkMu sync.Mutex
	// startMu serializes changes of the log start offset and segment deletions. It is taken before syncMu and mu, and is
	// held until the change is durable.
	startMu    sync.Mutex
	savedStart savedStart
	// syncMu serializes syncs and truncations. It is taken before mu, and is held during the fsync.
	syncMu sync.Mutex
	// mu serializes appends and guards the fields below.
	mu     sync.Mutex
	closed bool
	// needsTruncation is true if a failed append may have left bytes after the log end that still have to be truncated.
	needsTruncation bool
	// truncationProgress is the argument of a running TruncateWithProgress, or nil.
	truncationProgress func()
	// nowMillis is the latest time that a caller passed in.
	nowMillis   int64
	producers   producerState
	snapshotted snapshotProgress
	txnSegments *txnSegments // nil until a search needs it
	// dirUnsynced is true if files were created or removed since the directory was last synced.
	dirUnsynced bool
	// dirMissing means that the partition's directory doesn't exist yet. Changed with mu held.
	dirMissing atomic.Bool
	// dirCreatedChange is the sequence number that DataDir.changed returned when the log's directory was created. The next
	// sync passes it to DataDir.sync. It is 0 once the directory's creation is durable.
	dirCreatedChange int64
	// Each append publishes a new largest timestamp and index to readers. These slabs allocate several such values at a
	// time.
	maxTimes slab[timeEntry]
	indexes  slab[segmentIndex]

	deletions deletionQueue
	// refusedRetention and refusedSwap can be read without a lock (refused_deletions.go).
	refusedRetention, refusedSwap atomic.Pointer[refusedDeletion]
}

// TopicID is a topic's ID; the zero value means no ID.
type TopicID = [16]byte

// DirectoryID is a data directory's ID; the zero value means no ID.
type DirectoryID = [16]byte

// OpenOptions are the options of OpenLog.
type OpenOptions struct {
	NowMillis int64
	// CleanShutdown is true if the log was closed cleanly, so it can be opened without recovery.
	CleanShutdown bool
	// RecoveryPoint is the offset up to which the log is known to be durable, or -1 if unknown. LogStart is the log start
	// offset from its checkpoint, which counts only if the log has no manifest.
	RecoveryPoint, LogStart int64
	// Replica is true on a cluster node, whose logs keep the evidence that comparisons with other replicas rely on.
	Replica bool
	// OnlyCopy is true if no leader can refill the log. It then keeps a lost end on less evidence (see requiredEnd).
	OnlyCopy bool
	// ExpectManifest is true if only versions that keep a manifest have written the log. Without one, its start offset is
	// then unverified, and a gap between two segments is damage.
	ExpectManifest bool
	// VerifyReads makes reads verify the batches that the log has now, until Verify has checked their segment. A read
	// then finds what was corrupted while the broker was down, at the cost of a second pass over the bytes.
	VerifyReads bool
	// Gaps allows offset gaps between segments after the recovery point. Kafka's logs can have them, because Kafka may
	// compact segments that haven't been flushed. Such a log is opened without a manifest.
	Gaps bool
	// ProducerExpiryMillis is producer.id.expiration.ms. If it is 0, Kafka's default of one day is used.
	ProducerExpiryMillis int64
	// MaxProducers is the number of idle producers that the log keeps. Beyond that number, idle producers can be evicted
	// before they expire. If it is 0, defaultMaxProducers is used.
	MaxProducers int
	// FirstDirty is the offset up to which the log is clean, or 0 if unknown.
	FirstDirty int64
	// StoredID is the topic ID in partition.metadata, or zero if the caller hasn't read it.
	StoredID TopicID
	// BootID identifies the operating system's current boot, or is empty if that is unknown. With it, damage is also
	// detected in closed segments that haven't been synced.
	BootID string
	// CheckViews makes the log panic if a change leaves its segments or offsets inconsistent, as race builds always do.
	// Each append then takes time for each segment.
	CheckViews bool
	// PaddingStep is 0 in production. Otherwise the log pads in steps of this many bytes from its first sync, so that the
	// small segments of a simulation are padded too.
	PaddingStep int64
	// LazyDir defers creating the log's directory until the first write. It may only be set for a new log.
	LazyDir bool

	// DataDir is the log's data directory. If it is nil, the log shares no state with others.
	DataDir *DataDir
	// Checkpointer saves the log's offsets. It may be nil if RecoveryPoint is always 0, or if the log is never truncated.
	Checkpointer Checkpointer
	// StartJournal may be nil. JournaledStart is the log start offset that it has for this log, or 0.
	StartJournal   StartJournal
	JournaledStart int64
	Logger         *slog.Logger

	// Canceled is polled during log recovery, which can take minutes. Once it returns true, OpenLog returns ErrClosed and
	// leaves the files in the same state as a crash would. It may be nil.
	Canceled func() bool
	// OnTruncation is called for each truncation during recovery. It may be nil.
	OnTruncation func(Truncation)
	// OnMoveMark is called if the directory has the file FileMoveMark, which marks the destination of a completed move. It
	// may be nil.
	OnMoveMark func()

	// verifyAll makes recovery read the whole log.
	verifyAll bool
	// future is true for the log of a Copy. It keeps whole segments, even if its manifest already has the source's start.
	future bool
}

// canRefetch reports whether a leader can refill the log.
func (o *OpenOptions) canRefetch() bool { return o.Replica && !o.OnlyCopy }

const (
	// defaultProducerExpiryMillis is the default of producer.id.expiration.ms.
	defaultProducerExpiryMillis = 24 * 3600 * 1000
	// defaultMaxProducers is how many idle producers a log retains. Each takes about 150 bytes, or 250 if it has sent more
	// than one batch.
	defaultMaxProducers = 100_000
)

// Dir returns the partition's directory.
func (l *Log) Dir() string { return *l.publishedDir.Load() }

func (l *Log) Partition() TopicPartition { return l.tp }

// TopicID returns the topic's ID, or zero if there is none.
func (l *Log) TopicID() TopicID { return l.id }

// Config returns the current configuration.
func (l *Log) Config() LogConfig { return *l.cfg.Load() }

// SetConfig replaces the configuration. It takes effect with the next append, read or retention run.
func (l *Log) SetConfig(cfg LogConfig) { l.cfg.Store(&cfg) }

// LogStartOffset returns the first offset that may be read.
func (l *Log) LogStartOffset() int64 { return l.segments.current().start }

// LogEndOffset returns the offset of the next record to be appended.
func (l *Log) LogEndOffset() int64 { return l.segments.current().leo }

// DurableEndOffset returns the recovery point: everything below this offset is durable.
func (l *Log) DurableEndOffset() int64 { return l.durable.Load() }

// Size returns the total size of the log's batches in bytes.
func (l *Log) Size() int64 {
	v := l.segments.current()
	return v.closed + v.size
}

// SegmentBaseOf returns the base offset of the segment that holds offset (for rule FETCH-10 in kafka-rules.md).
func (l *Log) SegmentBaseOf(offset int64) int64 {
	v := l.segments.current()
	return v.segments[v.floor(offset)].base
}

// FirstUnstableOffset returns the first offset of the earliest transaction that is open, or whose marker isn't below
// the high watermark yet. It returns false if there is none.
func (l *Log) FirstUnstableOffset() (int64, bool) {
	first := l.producers.firstUnstable.Load()
	if first < 0 {
		return 0, false
	}
	return max(first, l.LogStartOffset()), true
}

// SetHighWatermark sets the offset up to which the log is replicated. Transactions whose markers are below it no longer
// hold back the last stable offset (TXN-22). The next checkpoint writes the value to replication-offset-checkpoint.
func (l *Log) SetHighWatermark(offset int64) {
	l.highWatermark.Store(offset)
	if !l.producers.hasUnstable.Load() {
		return
	}
	l.mu.Lock()
	l.producers.replicatedTo(offset)
	l.mu.Unlock()
}

// Checked reports whether the log panics on an inconsistent change (see OpenOptions.CheckViews). Its owner then checks
// its own changes too.
func (l *Log) Checked() bool { return l.segments.checked }

// HighWatermark returns the high watermark.
func (l *Log) HighWatermark() int64 { return l.highWatermark.Load() }

// LatestEpoch returns the latest leader epoch, or -1 if there is none.
func (l *Log) LatestEpoch() int32 { return l.epochs.latest() }

// EpochOf returns the leader epoch of the record at offset, or -1 if unknown. For the log end offset it is the latest
// epoch.
func (l *Log) EpochOf(offset int64) int32 { return l.epochs.epochAt(offset) }

// EndOffsetForEpoch returns the largest epoch that isn't above e, and its end offset (LOFF-13, LOFF-14).
func (l *Log) EndOffsetForEpoch(e int32) EpochEnd { return l.epochs.endOffset(e, l.LogEndOffset()) }

// AssignEpoch records that a leader epoch begins at the log end offset. A broker calls it when it becomes leader. The
// epoch is written to leader-epoch-checkpoint, and made durable, before the recovery point passes its first record.
func (l *Log) AssignEpoch(epoch int32) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.writable(); err != nil {
		return err
	}
	l.epochs.assignIdle(epoch, l.segments.current().leo)
	return nil
}

// Producers lists the producers that have state in the log, sorted by ID.
func (l *Log) Producers() []ProducerInfo {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.producers.list()
}

// LastOffsetOf returns the offset of a producer's last record, or -1.
func (l *Log) LastOffsetOf(producerID int64) int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	p, ok := l.producers.producers[producerID]
	if !ok {
		return -1
	}
	last, _ := p.last()
	return last.lastOffset
}

// TxnPoint reports whether the producer has an open transaction with that epoch in this log. It also returns the
// producer's current state in the log, which the caller must pass as LeaderAppend.Verified when it appends the
// transactional batch.
//
// sequence is the batch's base sequence, or batch.NoSequence. If the log doesn't know the next one, TxnPoint
// remembers the lowest sequence number that it was given. This keeps the producer's batches in order: if the first
// batch is rejected with a retriable error, later batches can't be appended ahead of it.
func (l *Log) TxnPoint(producerID int64, epoch int16, sequence int32) (point TxnPoint, ongoing bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	p := l.producers.producers[producerID]
	l.producers.recordExpectedSequence(producerID, epoch, sequence)
	return p.point(), p != nil && p.epoch == epoch && p.inTxn()
}
