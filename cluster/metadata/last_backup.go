package metadata

import "strconv"

// The time of the latest backup is stored as a setting of a private resource type, so that older brokers keep it.
const (
	resourceBackup int8 = -12
	lastBackupKey       = "last"
)

// LastBackupMillis returns the consistent point of the latest complete backup, in milliseconds since the epoch. ok is
// false if no backup has been recorded.
func (i *Image) LastBackupMillis() (millis int64, ok bool) {
	millis, err := strconv.ParseInt(i.Configs(ConfigResource{Type: resourceBackup})[lastBackupKey], 10, 64)
	return millis, err == nil
}
