package metadata

// RecordBackup stores the time of a complete backup, for Image.LastBackupMillis. It has no result.
type RecordBackup struct {
	// Millis is the point in time that the backup captures, in Unix milliseconds.
	Millis int64 `json:"Millis"`
}

// Decide keeps the later of the stored time and the new one, because concurrent backups finish in any order. However,
// if the stored time is in the future because a clock was wrong, it is always replaced. Otherwise the latest backup
// would still look recent after backups had stopped.
func (op RecordBackup) Decide(img *Image, env Env) (Decision, error) {
	millis := min(op.Millis, env.NowMillis)
	if last, ok := img.LastBackupMillis(); ok && millis <= last && last <= env.NowMillis {
		return Decision{}, nil
	}
	return Decision{Records: []Record{LastBackupRecord(millis)}}, nil
}
