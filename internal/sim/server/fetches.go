package server

import (
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/sim/events"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// wakingTime is enough time for a parked fetch to be woken and completed.
const wakingTime = 10 * events.Millisecond

// watchFetch passes a fetch's response to the simulation, and checks that the fetch was woken. If it is still parked
// after half of its max wait, the partitions' end offsets are recorded. A response that arrives much later must have no
// records below them.
func (s *Server) watchFetch(r *wire.Request, req *kmsg.FetchRequest) {
	var overdue map[storage.TopicPartition]int64
	isolation, follows := replica.Isolation(req.IsolationLevel), r.Internal()
	half := s.p.Later(s.p.Virtual(int64(req.MaxWaitMillis))/2, "half of a fetch's time", func() {
		ends := s.readableEnds(isolation, follows)
		s.p.Later(wakingTime, "overdue", func() { overdue = ends })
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
				if first, err := batch.ParseHeader(row.RecordBatches); err == nil && first.LastOffset() < overdue[tp] {
					s.w.Broken("Woken", "%s waited for %v although it had offset %d", r.ClientID, tp, first.BaseOffset)
				}
				if !follows && row.ErrorCode == 0 {
					s.Fetched(tp, &t.Partitions[i])
				}
			}
		}
	})
}

// readableEnds returns how far a follower, or a consumer with an isolation level, can read each partition.
func (s *Server) readableEnds(isolation replica.Isolation, follows bool) map[storage.TopicPartition]int64 {
	ends := map[storage.TopicPartition]int64{}
	for t := range s.b.Image().Topics() {
		for i := range t.Partitions {
			tp := storage.TopicPartition{Topic: t.Name, Partition: int32(i)}
			p, err := s.b.Partition(tp)
			if err != nil {
				continue
			}
			switch _, highWatermark, lastStable := p.Offsets(); {
			case follows:
				ends[tp] = p.LogEndOffset()
			case isolation == replica.ReadCommitted:
				ends[tp] = lastStable
			default:
				ends[tp] = highWatermark
			}
		}
	}
	return ends
}
