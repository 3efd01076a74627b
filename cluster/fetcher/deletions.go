package fetcher

import (
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/storage"
)

// compactionOf decodes the tagged fields that describe the leader's compaction.
func compactionOf(row *kmsg.FetchResponseTopicPartition) (c replica.Compaction) {
	row.UnknownTags.Each(func(tag uint32, value []byte) {
		switch {
		case len(value) != 8:
		case tag == replica.DeletionsRemovedTag:
			c.DeletionsRemovedBelow = int64(binary.BigEndian.Uint64(value))
		case tag == replica.CleanedTag:
			c.CleanedBelow = int64(binary.BigEndian.Uint64(value))
		}
	})
	return c
}

// rewindsOf decodes the tagged field with the leader's history, if the response has it.
func rewindsOf(row *kmsg.FetchResponseTopicPartition) (history storage.Rewinds, found bool, err error) {
	row.UnknownTags.Each(func(tag uint32, value []byte) {
		if tag == replica.RewindsTag {
			found = true
			history, err = storage.DecodeRewinds(value)
		}
	})
	return history, found, err
}

// missesDeletions reports whether the log may have records whose tombstone or marker the leader has removed.
func (at position) missesDeletions(leader replica.Compaction) bool {
	if at.offset <= at.logStart || leader.DeletionsRemovedBelow <= max(at.offset, at.cleanedBelow) {
		return false
	}
	// The records come from this leader, and it hasn't compacted its log since.
	unchanged := leader.DeletionsRemovedBelow <= at.copiedFrom.DeletionsRemovedBelow &&
		leader.CleanedBelow <= at.copiedFrom.CleanedBelow
	return !unchanged
}
