package storage

// Offsets are the values that a log can't derive from its own files. Its owner keeps them for the next OpenLog.
type Offsets struct {
	RecoveryPoint, HighWatermark int64
	// LogStart is 0 if the durable names of the segments imply it.
	LogStart int64
	// FirstDirty is the offset up to which the log is clean, or 0 if that is unknown or nothing is clean.
	FirstDirty int64
}

// Checkpointer keeps a log's Offsets. Most changes can wait until it collects them (OffsetsToSave). For the others the
// log calls it, with any of its locks held, and continues once they are durable.
type Checkpointer interface {
	// SaveLogStart is called before readers see a new log start. Reset and TruncateTo may lower it.
	SaveLogStart(offset int64) error
	// SaveFirstDirty saves the value of FirstDirtyOffset, after a compaction and before a truncation.
	SaveFirstDirty() error
	// LowerRecoveryPoint is called before a truncation. A saved offset that is lower already stays.
	LowerRecoveryPoint(offset int64) error
	// LowerHighWatermark is the same for the high watermark.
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
	ceiling := l.startCeiling.Load() // read before the view, which shows the new log start before this is reset
	start := max(l.view.Load().start, l.startFloor.Load())
	if ceiling != noCeiling {
		start = min(start, ceiling)
	}
	if start > l.firstNamed.Load() {
		o.LogStart = start
	}
	return o
}
