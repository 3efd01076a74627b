package metadata

import (
	"encoding/hex"
	"strconv"
	"strings"
)

// A broker is unfenced only after it has applied the entry whose index is its broker epoch, so that epoch shows how
// much metadata it must still have. Its registration stops showing this once it is fenced again. The epoch is therefore
// also stored as a config: the key is the broker's ID, and the value has its directory ID and the epoch.

// unfencedEpochRecord returns the record that accompanies the unfencing of b.
func unfencedEpochRecord(b *BrokerInfo) Record {
	return ConfigRecord{
		Resource: resourceUnfencedEpochs.single(),
		Key:      strconv.Itoa(int(b.ID)),
		Value:    new(unfencedEpochPrefix(b) + strconv.FormatInt(b.Epoch, 10)),
	}
}

func unfencedEpochPrefix(b *BrokerInfo) string { return hex.EncodeToString(b.Directory[:]) + " " }

// UnfencedEpoch returns the latest epoch in which a broker is known to have been unfenced with its current directory,
// or 0.
func (i *Image) UnfencedEpoch(b *BrokerInfo) int64 {
	if !b.Fenced {
		return b.Epoch
	}
	stored := i.Configs(resourceUnfencedEpochs.single())[strconv.Itoa(int(b.ID))]
	epoch, err := strconv.ParseInt(strings.TrimPrefix(stored, unfencedEpochPrefix(b)), 10, 64)
	if err != nil || epoch > b.Epoch { // it is about another directory, or from a test's snapshot
		return 0
	}
	return epoch
}
