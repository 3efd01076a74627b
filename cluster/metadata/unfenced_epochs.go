package metadata

import (
	"strconv"
	"strings"
)

// A broker is unfenced only after it has applied the entry whose index is its broker epoch, so that epoch shows how
// much metadata it must still have. Its registration stops showing this once it is fenced again. The epoch is therefore
// also stored as a config: the key is the broker's ID, and the value has its directory ID and the epoch.

type unfencedEpoch struct {
	directory DirectoryID
	epoch     int64
}

var unfencedEpochTable = &table[unfencedEpoch]{kind: resourceUnfencedEpochs,
	encode: func(u unfencedEpoch) string { return encodeID(u.directory) + " " + encodeInt64(u.epoch) },
	decode: func(c storedConfig) (unfencedEpoch, bool) {
		id, number, _ := strings.Cut(c.text, " ")
		directory, ok := parseID(id)
		epoch, err := strconv.ParseInt(number, 10, 64)
		return unfencedEpoch{directory, epoch}, ok && err == nil
	}}

// unfencedEpochRecord returns the record that accompanies the unfencing of b.
func unfencedEpochRecord(b *BrokerInfo) Record {
	return unfencedEpochTable.set("", numberKey(b.ID), unfencedEpoch{b.Directory, b.Epoch})
}

// UnfencedEpoch returns the latest epoch in which a broker is known to have been unfenced with its current directory,
// or 0.
func (i *Image) UnfencedEpoch(b *BrokerInfo) int64 {
	if !b.Fenced {
		return b.Epoch
	}
	stored, ok := unfencedEpochTable.get(i, "", numberKey(b.ID))
	if !ok || stored.directory != b.Directory || stored.epoch > b.Epoch { // a higher one is from a test's snapshot
		return 0
	}
	return stored.epoch
}
