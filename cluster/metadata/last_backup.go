package metadata

import "strconv"

// The time of the latest backup is stored as a config of a private resource type, so that older brokers keep it.
const lastBackupKey = "last"

// LastBackupMillis returns the point in time that the latest complete backup captures, in Unix milliseconds. ok is
// false if no backup has been recorded.
func (i *Image) LastBackupMillis() (millis int64, ok bool) {
	millis, err := strconv.ParseInt(i.Configs(resourceBackup.single())[lastBackupKey], 10, 64)
	return millis, err == nil
}
