package fetcher

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/base/offsetspec"
	"github.com/kbroker/kbroker/storage"
)

// This file looks up the leader's log start and end offsets after a fetch has failed with OFFSET_OUT_OF_RANGE.

// startLookup stops fetching a partition until both offsets are known.
func (f *Fetcher) startLookup(p *followedPartition) {
	f.dequeue(p)
	p.state = followedLookup
	p.lookupsDone = 0
	p.lookupInFlight = false
	f.lookups = append(f.lookups, p)
}

// awaitsLookupResponse reports whether the next response belongs to a lookup.
func (f *Fetcher) awaitsLookupResponse() bool {
	return len(f.inFlight) > 0 && f.inFlight[0].isLookup()
}

// nextLookup returns a ListOffsets request for the leader's log start offset or log end offset, for all partitions that
// need it. It returns nil if none does.
func (f *Fetcher) nextLookup() *kmsg.ListOffsetsRequest {
	// One request asks for one of the two offsets. The first partition in line decides which.
	var timestamp int64
	var requested []lookupOf
	for _, p := range f.lookups {
		if p.lookupInFlight {
			continue
		}
		needed := lookupTimestamps[p.lookupsDone]
		if len(requested) == 0 {
			timestamp = needed
		}
		if needed == timestamp {
			p.lookupInFlight = true
			requested = append(requested, lookupOf{key: p.key, generation: p.generation})
		}
	}
	if len(requested) == 0 {
		return nil
	}

	f.inFlight = append(f.inFlight, sentRequest{timestamp: timestamp, requested: requested})
	f.urgent = f.fetches > 0 // responses arrive in order, so a parked fetch would delay this one
	return f.lookupRequest(timestamp, requested)
}

func (f *Fetcher) lookupRequest(timestamp int64, requested []lookupOf) *kmsg.ListOffsetsRequest {
	req := kmsg.NewPtrListOffsetsRequest()
	req.SetVersion(listOffsetsVersion)
	req.ReplicaID = f.cfg.Self

	for _, lookup := range requested {
		p := f.partitions[lookup.key]
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != p.tp.Topic {
			topic := kmsg.NewListOffsetsRequestTopic()
			topic.Topic = p.tp.Topic
			req.Topics = append(req.Topics, topic)
		}

		entry := kmsg.NewListOffsetsRequestTopicPartition()
		entry.Partition = p.key.partition
		entry.CurrentLeaderEpoch = p.at.leaderEpoch
		entry.Timestamp = timestamp
		topic := &req.Topics[len(req.Topics)-1]
		topic.Partitions = append(topic.Partitions, entry)
	}
	return req
}

// lookupTimestamps are the ListOffsets timestamps for the start and the end of the leader's log.
var lookupTimestamps = [...]int64{offsetspec.EarliestLocal, offsetspec.Latest}

// handleLookupResponse processes the response to the oldest request in flight, which must be a lookup.
func (f *Fetcher) handleLookupResponse(now int64, resp *kmsg.ListOffsetsResponse, work []Work) ([]Work, error) {
	sent, err := f.popInFlight()
	if err != nil {
		return work, err
	}
	if !sent.isLookup() {
		return work, errUnexpectedResponse
	}

	for _, lookup := range sent.requested {
		p := f.partitions[lookup.key]
		stillAwaited := p != nil && p.generation == lookup.generation && p.state == followedLookup && p.lookupInFlight
		if !stillAwaited {
			continue
		}
		row := lookupRow(resp, p.tp)
		if row == nil || row.ErrorCode != 0 || row.Offset < 0 {
			f.delayPartition(now, p)
			continue
		}

		p.lookupInFlight = false
		p.lookupsDone++
		if sent.timestamp == offsetspec.EarliestLocal {
			p.leaderStart = row.Offset
			continue
		}
		p.leaderEnd, p.leaderEndEpoch = row.Offset, row.LeaderEpoch
		work = f.reconcileRange(now, p, work)
	}
	return work, nil
}

func lookupRow(resp *kmsg.ListOffsetsResponse, tp storage.TopicPartition) *kmsg.ListOffsetsResponseTopicPartition {
	for i := range resp.Topics {
		if resp.Topics[i].Topic != tp.Topic {
			continue
		}
		for j := range resp.Topics[i].Partitions {
			if row := &resp.Topics[i].Partitions[j]; row.Partition == tp.Partition {
				return row
			}
		}
	}
	return nil
}

// reconcileRange handles a partition whose fetch offset was out of the leader's range. The first case that applies
// decides:
//
//   - The leader's log starts after the fetch offset: reset the follower's log to the leader's log start offset.
//   - The leader's log ends before the follower's log starts: reset the follower's log to the leader's log end offset.
//   - The leader's log ends before the fetch offset: truncate the follower's log.
//   - The follower's last record has an epoch that hasn't begun yet: truncate the records with that corrupt epoch.
//   - The offset is in range by now: retry the fetch.
func (f *Fetcher) reconcileRange(now int64, p *followedPartition, work []Work) []Work {
	w := Work{key: p.key, leaderEpoch: p.at.leaderEpoch, highWatermark: -1, logStart: -1}
	switch {
	case p.leaderStart > p.at.offset:
		w.kind, w.startAt = fetchedStartAt, p.leaderStart
		w.logStart = p.leaderStart
	case p.leaderEnd < p.at.logStart:
		w.kind, w.startAt = fetchedStartAt, p.leaderEnd
	case p.leaderEnd < p.at.offset:
		w.kind, w.diverging = fetchedDiverging, storage.EpochEnd{Epoch: p.leaderEndEpoch, EndOffset: p.leaderEnd}
	case p.at.lastFetchedEpoch > max(p.at.leaderEpoch, p.leaderEndEpoch):
		w.kind = fetchedCorruptEpoch
	default:
		f.delayPartition(now, p)
		return work
	}

	f.dequeue(p)
	p.state = followedBusy
	w.generation = p.generation
	return append(work, w)
}
