package fetcher

import (
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/replica"
)

// deletionsRemovedBelow returns the leader's replica.ReadResult.DeletionsRemovedBelow, or 0.
func deletionsRemovedBelow(row *kmsg.FetchResponseTopicPartition) (below int64) {
	row.UnknownTags.Each(func(tag uint32, value []byte) {
		if tag == replica.DeletionsRemovedTag && len(value) == 8 {
			below = int64(binary.BigEndian.Uint64(value))
		}
	})
	return below
}

// missesDeletions reports whether the log may have records whose tombstone or marker the leader has removed. It has
// none if it was empty when this leader had already removed them.
func (p *followedPartition) missesDeletions(removedBelow int64) bool {
	if p.at.offset <= p.at.logStart {
		p.emptyAfterRemoval = removedBelow
	}
	return removedBelow > max(p.at.offset, p.emptyAfterRemoval)
}
