package object

import (
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/storage"
)

// Lost returns the offsets in a partition's objects whose loss is acknowledged, sorted.
func (r *Reader) Lost(topic metadata.TopicID, partition int32) (lost []storage.OffsetRange) {
	if r.cfg.Image == nil {
		return nil
	}
	for _, l := range r.cfg.Image().Losses(topic, partition) {
		if l.Object != "" && l.Acknowledged {
			lost = append(lost, l.OffsetRange)
		}
	}
	return lost
}

// skipLost returns the first offset, from the given one on, that isn't lost.
func skipLost(lost []storage.OffsetRange, offset int64) int64 {
	for _, r := range lost {
		if r.Start <= offset && offset < r.End {
			offset = r.End
		}
	}
	return offset
}

// isLost reports whether an acknowledged loss explains why a download has failed.
func (r *Reader) isLost(e *entry) bool {
	from, upTo := e.key.seg.Base, e.key.seg.End
	if e.key.part != indexPart {
		from, upTo = e.info.nextOffset-1, e.info.nextOffset
	}
	return skipLost(r.Lost(e.key.topic, e.name.Partition), from) >= upTo
}
