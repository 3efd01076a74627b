package server

import (
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/handlers"
	"github.com/kbroker/kbroker/internal/sim/events"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// wakingTime is enough time for a parked fetch to be woken and completed.
const wakingTime = 10 * events.Millisecond

// watchFetch passes a fetch's response to the simulation, and checks that the fetch was woken. If it is still parked
// after half of its max wait, the partitions' readable offsets are recorded. A response that arrives much later must
// have no records at them.
func (s *Server) watchFetch(r *wire.Request, req *kmsg.FetchRequest) {
	var overdue map[storage.TopicPartition]storage.OffsetSet
	isolation, follows := replica.Isolation(req.IsolationLevel), r.Internal()
	half := s.p.Later(s.p.Virtual(int64(req.MaxWaitMillis))/2, "half of a fetch's time", func() {
		readable := s.readableOffsets(isolation, follows)
		if req.MaxWaitMillis > 0 { // other fetches are never parked, but may wait for the disk
			s.p.Later(wakingTime, "overdue", func() { overdue = readable })
		}
	})
	s.OnCompletion(r, func(resp kmsg.Response) {
		s.w.Cancel(half)
		if resp == nil {
			return
		}
		for _, t := range resp.(*kmsg.FetchResponse).Topics {
			if known := s.b.Image().TopicByID(t.TopicID); known != nil {
				t.Topic = known.Name
			}
			for i, row := range t.Partitions {
				tp := storage.TopicPartition{Topic: t.Topic, Partition: row.Partition}
				first, err := batch.ParseHeader(row.RecordBatches)
				if err == nil && overdue[tp].Contains(storage.OffsetRange{Start: first.BaseOffset, End: first.NextOffset()}) {
					s.w.Broken("Woken", "%s waited for %v although it had offset %d", r.ClientID, tp, first.BaseOffset)
				}
				if !follows && row.ErrorCode == 0 {
					s.Fetched(tp, &t.Partitions[i])
				}
			}
		}
	})
}

// readableOffsets returns what a follower, or a consumer with an isolation level, can read of each partition.
func (s *Server) readableOffsets(
	isolation replica.Isolation, follows bool,
) map[storage.TopicPartition]storage.OffsetSet {
	readable := map[storage.TopicPartition]storage.OffsetSet{}
	for t := range s.b.Image().Topics() {
		for i := range t.Partitions {
			tp := storage.TopicPartition{Topic: t.Name, Partition: int32(i)}
			p, err := s.b.Partition(tp)
			if err != nil {
				continue
			}
			switch _, highWatermark, lastStable := p.Offsets(); {
			case follows:
				readable[tp] = readableByFollowers(p)
			case isolation == replica.ReadCommitted:
				readable[tp] = storage.OffsetSetOf(storage.OffsetRange{End: lastStable})
			default:
				readable[tp] = storage.OffsetSetOf(storage.OffsetRange{End: highWatermark})
			}
		}
	}
	return readable
}

// readableByFollowers omits the holes, at which a follower's fetch may be parked, and the offset after each, at which
// that fetch continues after a loss.
func readableByFollowers(p handlers.Partition) storage.OffsetSet {
	var blocked storage.OffsetSet
	if stored, ok := p.(interface{ OpenedLog() *storage.Log }); ok && stored.OpenedLog() != nil {
		for _, hole := range stored.OpenedLog().Integrity().UnresolvedHoles() {
			blocked.Add(storage.OffsetRange{Start: hole.Start, End: hole.End + 1})
		}
	}
	return storage.OffsetSetOf(storage.OffsetRange{End: p.LogEndOffset()}).Minus(blocked)
}
