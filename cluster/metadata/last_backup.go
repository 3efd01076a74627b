package metadata

// The time of the latest backup is stored as a config of a private resource type, so that older brokers keep it.
const lastBackupKey = "last"

var backupTable = &table[int64]{kind: resourceBackup, holds: hasKey(lastBackupKey), encode: encodeInt64,
	decode: decodeInt64}

// LastBackupMillis returns the point in time that the latest complete backup captures, in Unix milliseconds. ok is
// false if no backup has been recorded.
func (i *Image) LastBackupMillis() (millis int64, ok bool) {
	return backupTable.get(i, "", lastBackupKey)
}
