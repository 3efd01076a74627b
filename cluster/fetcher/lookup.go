package fetcher

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/base/offsetspec"
	"github.com/kbroker/kbroker/storage"
)

// This file looks up the leader's log start and end offsets after a fetch has failed with OFFSET_OUT_OF_RANGE.

// awaitsLookupResponse reports whether the next response belongs to a lookup.
func (f *Fetcher) awaitsLookupResponse() bool {
	return len(f.inFlight) > 0 && f.inFlight[0].serial == 0
}

// nextLookup returns a ListOffsets request for the leader's log start offset or log end offset, for all partitions that
// need it. It returns nil if none does.
func (f *Fetcher) nextLookup() *kmsg.ListOffsetsRequest {
	var timestamp int64
	var requested []lookupOf
	for _, p := range f.lookups {
		if p.lookupsDone < 0 { // a lookup for this partition is already in flight
			continue
		}
		if len(requested) == 0 {
			timestamp = lookupTimestamps[p.lookupsDone]
		}
		if lookupTimestamps[p.lookupsDone] == timestamp {
			requested = append(requested, lookupOf{p.key, p.generation})
		}
	}
	if len(requested) == 0 {
		return nil
	}
	req := kmsg.NewPtrListOffsetsRequest()
	req.SetVersion(listOffsetsVersion)
	req.ReplicaID = f.cfg.Self
	for _, a := range requested {
		p := f.partitions[a.key]
		n := len(req.Topics)
		if n == 0 || req.Topics[n-1].Topic != p.tp.Topic {
			t := kmsg.NewListOffsetsRequestTopic()
			t.Topic = p.tp.Topic
			req.Topics = append(req.Topics, t)
			n++
		}
		rp := kmsg.NewListOffsetsRequestTopicPartition()
		rp.Partition, rp.CurrentLeaderEpoch, rp.Timestamp = p.key.partition, p.at.leaderEpoch, timestamp
		req.Topics[n-1].Partitions = append(req.Topics[n-1].Partitions, rp)
		p.lookupsDone = ^p.lookupsDone
	}
	f.inFlight = append(f.inFlight, sentRequest{timestamp: timestamp, requested: requested})
	f.urgent = f.fetches > 0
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
	if sent.serial != 0 {
		return work, errUnexpectedResponse
	}
	for _, a := range sent.requested {
		p := f.partitions[a.key]
		if p == nil || p.generation != a.generation || p.state != followedLookup || p.lookupsDone >= 0 {
			continue
		}
		row := lookupRow(resp, p.tp)
		if row == nil || row.ErrorCode != 0 || row.Offset < 0 {
			f.delayPartition(now, p)
			continue
		}
		p.lookupsDone = ^p.lookupsDone + 1
		if sent.timestamp == lookupTimestamps[0] {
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
	p.state, w.generation = followedBusy, p.generation
	return append(work, w)
}
