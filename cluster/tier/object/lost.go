package object

import (
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/storage"
)

// Lost returns the offsets in a partition's objects whose loss is acknowledged.
func (r *Reader) Lost(topic metadata.TopicID, partition int32) (lost storage.OffsetSet) {
	if r.cfg.Image == nil {
		return nil
	}
	for _, l := range r.cfg.Image().Losses(topic, partition) {
		if l.Object != "" && l.Acknowledged {
			lost.Add(l.OffsetRange)
		}
	}
	return lost
}

// isLost reports whether an acknowledged loss explains why a download has failed.
func (r *Reader) isLost(e *entry) bool {
	from, upTo := e.key.seg.Base, e.key.seg.End
	if e.key.part != indexPart {
		from, upTo = e.info.nextOffset-1, e.info.nextOffset
	}
	return r.Lost(e.key.topic, e.name.Partition).Contains(storage.OffsetRange{Start: from, End: upTo})
}
