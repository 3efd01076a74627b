package fetcher

import (
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/replica"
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

// missesDeletions reports whether the log may have records whose tombstone or marker the leader has removed.
func (at position) missesDeletions(removedBelow int64) bool {
	return at.offset > at.logStart && removedBelow > max(at.offset, at.cleanedBelow)
}
