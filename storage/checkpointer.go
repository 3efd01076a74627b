package storage

// Offsets are the values that a log can't derive from its own files. The log's owner stores them in checkpoint files
// and passes them to the next OpenLog.
type Offsets struct {
	RecoveryPoint, HighWatermark int64
	// LogStart is the log start offset. It is 0 if the log start offset can be derived from the segment file names on
	// disk.
	LogStart int64
	// FirstDirty is the offset up to which the log is compacted, or 0 if that is unknown or nothing is compacted.
	FirstDirty int64
}

// Checkpointer persists a log's Offsets. The implementation picks up most changes by calling OffsetsToSave
// periodically. For changes that must be durable immediately, the log calls the methods below, possibly with its locks
// held, and waits for them to return.
type Checkpointer interface {
	// SaveLogStart is called before readers see a new log start offset. After Reset or TruncateTo, the new offset can be
	// lower than the saved one.
	SaveLogStart(offset int64) error
	// SaveFirstDirty saves the value of FirstDirtyOffset, after a compaction and before a truncation.
	SaveFirstDirty() error
	// LowerRecoveryPoint lowers the saved recovery point before a truncation. It never raises the saved offset.
	LowerRecoveryPoint(offset int64) error
	// LowerHighWatermark is like LowerRecoveryPoint, for the high watermark.
	LowerHighWatermark(offset int64) error
}

// StartJournal stores the log start offsets of many logs more cheaply than their manifests can.
type StartJournal interface {
	// JournalLogStart makes a higher log start offset durable. The journal must keep it until Log.SyncStart has succeeded,
	// or Checkpointer.SaveLogStart has lowered it.
	JournalLogStart(offset int64) error
}

// noCheckpoints is the Checkpointer of a log whose offsets are not saved.
type noCheckpoints struct{}

func (noCheckpoints) SaveLogStart(int64) error       { return nil }
func (noCheckpoints) SaveFirstDirty() error          { return nil }
func (noCheckpoints) LowerRecoveryPoint(int64) error { return nil }
func (noCheckpoints) LowerHighWatermark(int64) error { return nil }

// OffsetsToSave returns the offsets to write to the checkpoint files. While the log start offset is being changed, the
// result has the new offset, although readers don't see it yet. OffsetsToSave takes no lock.
func (l *Log) OffsetsToSave() Offsets {
	return Offsets{RecoveryPoint: l.DurableEndOffset(), HighWatermark: l.HighWatermark(), FirstDirty: l.FirstDirtyOffset(),
		LogStart: l.savedStart.toSave(&l.segments)}
}
