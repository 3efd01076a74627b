package storage

// Offsets are the values that a log can't derive from its own files. Its owner keeps them for the next OpenLog.
type Offsets struct {
	RecoveryPoint, HighWatermark int64
	// LogStart is 0 if the log start offset can be derived from the segment file names on disk.
	LogStart int64
	// FirstDirty is the offset up to which the log is clean, or 0 if that is unknown or nothing is clean.
	FirstDirty int64
}

// Checkpointer persists a log's Offsets. Most changes can wait until it collects them with OffsetsToSave. For the
// others, the log calls the Checkpointer, possibly with its locks held, and continues once the change is durable.
type Checkpointer interface {
	// SaveLogStart is called before readers see a new log start. Reset and TruncateTo may lower it.
	SaveLogStart(offset int64) error
	// SaveFirstDirty saves the value of FirstDirtyOffset, after a compaction and before a truncation.
	SaveFirstDirty() error
	// LowerRecoveryPoint is called before a truncation. It never raises the saved offset.
	LowerRecoveryPoint(offset int64) error
	// LowerHighWatermark is like LowerRecoveryPoint, for the high watermark.
	LowerHighWatermark(offset int64) error
}

// noCheckpoints is the Checkpointer of a log whose offsets are not saved.
type noCheckpoints struct{}

func (noCheckpoints) SaveLogStart(int64) error       { return nil }
func (noCheckpoints) SaveFirstDirty() error          { return nil }
func (noCheckpoints) LowerRecoveryPoint(int64) error { return nil }
func (noCheckpoints) LowerHighWatermark(int64) error { return nil }

// OffsetsToSave returns what a checkpoint must contain now. Its log start may not be visible to readers yet. It takes
// no lock.
func (l *Log) OffsetsToSave() Offsets {
	o := Offsets{RecoveryPoint: l.DurableEndOffset(), HighWatermark: l.HighWatermark(), FirstDirty: l.FirstDirtyOffset()}
	ceiling := l.startCeiling.Load() // load it before the view, which has the new log start by the time that this is reset
	start := max(l.view.Load().start, l.startFloor.Load())
	if ceiling != noCeiling {
		start = min(start, ceiling)
	}
	if start > l.durableFirstBase.Load() {
		o.LogStart = start
	}
	return o
}
