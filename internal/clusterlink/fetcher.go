package clusterlink

import (
	"cmp"
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/storage"
)

const (
	// pollTime is how long the source holds a fetch while it has nothing new.
	pollTime = 500 * time.Millisecond
	// fetchBytes and partitionBytes bound what a fetch asks for.
	fetchBytes, partitionBytes = 8 << 20, 1 << 20
	// fetchTime bounds a fetch, with the pauses that the source's quotas ask for.
	fetchTime = time.Minute
)

// fetcher copies the partitions that one broker of the source leads, with one request at a time: a session reads each
// partition from the offset that was named last, so a second fetch would bring the same records.
type fetcher struct {
	broker kmsg.Requestor
	copies []*partitionCopy
	// sinceMillis is metadata.Link.SinceMillis.
	sinceMillis int64
	// maxBytes bounds a fetch.
	maxBytes int32
	now      func() time.Time

	// session is the fetch session (KIP-227), and what it knows of each partition. With it, a fetch names only changes.
	sessionID, sessionEpoch int32
	session                 map[*partitionCopy]replica.CopyPosition
	byName                  map[partition]*partitionCopy
	names                   map[metadata.TopicID]string
}

func newFetcher(broker kmsg.Requestor, copies []*partitionCopy, sinceMillis int64, now func() time.Time) *fetcher {
	f := &fetcher{broker: broker, copies: copies, sinceMillis: sinceMillis, maxBytes: fetchBytes, now: now,
		session: map[*partitionCopy]replica.CopyPosition{}, byName: map[partition]*partitionCopy{},
		names: map[metadata.TopicID]string{}}
	for _, c := range copies {
		f.byName[c.tp], f.names[c.topicID] = c, c.tp.Topic
	}
	return f
}

// round asks the source what the copies need next. It returns how many bytes have come, and false if no copy was ready.
func (f *fetcher) round(ctx context.Context) (bytes int, asked bool) {
	var astray, toCheck, toFetch []*partitionCopy
	now := f.now()
	for _, c := range f.copies {
		switch {
		case !c.ready(now):
		case !c.placed || c.lost:
			astray = append(astray, c)
		case c.checkedIn != c.epoch:
			toCheck = append(toCheck, c)
		default:
			toFetch = append(toFetch, c)
		}
	}
	if len(astray)+len(toCheck) > 0 {
		f.find(ctx, astray)
		f.check(ctx, toCheck)
		return 0, true
	}
	if len(toFetch) == 0 {
		return 0, false
	}
	return f.fetch(ctx, toFetch), true
}

// outcome lets a copy rest if err isn't nil.
func (f *fetcher) outcome(ctx context.Context, c *partitionCopy, err error) {
	if err != nil && ctx.Err() == nil {
		c.failed(f.now(), err)
	}
}

// find looks up where new copies begin, and where those go on whose offset the source doesn't have.
func (f *fetcher) find(ctx context.Context, copies []*partitionCopy) {
	all, recent := map[partition]int32{}, map[partition]int32{}
	for _, c := range copies {
		// An old record of a compacted topic is still the newest of its key.
		if all[c.tp] = c.epoch; !c.placed && f.sinceMillis > 0 && c.tombstoneLife < 0 {
			recent[c.tp] = c.epoch
		}
	}
	// The ends come before the times: a record that is written in between must not be skipped.
	ends := listing{partitions: all, timestamp: latest}.ask(ctx, f.broker)
	starts := listing{partitions: all, timestamp: earliest}.ask(ctx, f.broker)
	wanted := listing{partitions: recent, timestamp: f.sinceMillis}.ask(ctx, f.broker)
	for _, c := range copies {
		start, end, first := starts[c.tp], ends[c.tp], wanted[c.tp]
		err := cmp.Or(start.err, end.err, first.err)
		switch {
		case err != nil:
		case c.placed:
			err = c.find(start.offset, end.offset)
		default:
			err = c.place(start.offset, end.offset, first.offset)
		}
		f.outcome(ctx, c, err)
	}
}

// check asks where the last epoch of each copy has ended at the source. Fetches ask that too, but only from Kafka 2.7
// on.
func (f *fetcher) check(ctx context.Context, copies []*partitionCopy) {
	if len(copies) == 0 {
		return
	}
	r, left := kmsg.NewPtrOffsetForLeaderEpochRequest(), map[partition]*partitionCopy{}
	r.ReplicaID = -1
	for _, c := range copies {
		if n := len(r.Topics); n == 0 || r.Topics[n-1].Topic != c.tp.Topic {
			r.Topics = append(r.Topics, kmsg.OffsetForLeaderEpochRequestTopic{Topic: c.tp.Topic})
		}
		t := &r.Topics[len(r.Topics)-1]
		t.Partitions = append(t.Partitions, kmsg.OffsetForLeaderEpochRequestTopicPartition{Partition: c.tp.Partition,
			CurrentLeaderEpoch: c.epoch, LeaderEpoch: c.at.LastEpoch})
		left[c.tp] = c
	}
	parts, err := askInParts(ctx, f.broker, r)
	for _, part := range parts {
		for _, t := range part.(*kmsg.OffsetForLeaderEpochResponse).Topics {
			for _, p := range t.Partitions {
				tp := partition{Topic: t.Topic, Partition: p.Partition}
				switch c := left[tp]; {
				case c == nil:
				case p.ErrorCode == kerr.ClusterAuthorizationFailed.Code: // before Kafka 2.3 only brokers may ask
					c.checkedIn = c.epoch
				case p.ErrorCode != 0:
					f.outcome(ctx, c, kerr.ErrorForCode(p.ErrorCode))
				default:
					f.outcome(ctx, c, c.check(storage.EpochEnd{Epoch: p.LeaderEpoch, EndOffset: p.EndOffset}))
				}
				delete(left, tp)
			}
		}
	}
	for _, c := range left {
		f.outcome(ctx, c, cmp.Or(err, errNoAnswer))
	}
}

// fetch sends one fetch and appends what it brings.
func (f *fetcher) fetch(ctx context.Context, copies []*partitionCopy) (bytes int) {
	asking, cancel := context.WithTimeout(ctx, fetchTime)
	defer cancel()
	r := f.request(copies)
	resp, err := r.RequestWith(asking, f.broker)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		f.endSession()
		if r.SessionEpoch == 0 { // else the session may be all that is wrong
			for _, c := range copies {
				f.outcome(ctx, c, err)
			}
		}
		return 0
	}
	now := f.now()
	for _, t := range resp.Topics {
		name := cmp.Or(t.Topic, f.names[t.TopicID])
		for i := range t.Partitions {
			row := &t.Partitions[i]
			c := f.byName[partition{Topic: name, Partition: row.Partition}]
			if _, asked := f.session[c]; asked {
				bytes += len(row.RecordBatches)
				f.outcome(ctx, c, c.fetched(now, row))
			}
		}
	}
	for _, c := range copies {
		c.heard(now)
	}
	if f.sessionID, f.sessionEpoch = resp.SessionID, max(f.sessionEpoch+1, 1); resp.SessionID == 0 {
		f.endSession()
		f.copies = append(f.copies[1:], f.copies[0]) // without a session the source doesn't take turns
	}
	return bytes
}

func (f *fetcher) endSession() {
	f.sessionEpoch = 0 // with the old id, this closes it at the source
	clear(f.session)
}

// request returns a fetch of these copies, which names those that the session doesn't know as they are.
func (f *fetcher) request(copies []*partitionCopy) *kmsg.FetchRequest {
	r := kmsg.NewPtrFetchRequest()
	r.ReplicaID, r.MaxWaitMillis, r.MinBytes, r.MaxBytes = -1, int32(pollTime.Milliseconds()), 1, f.maxBytes
	r.SessionID, r.SessionEpoch = f.sessionID, f.sessionEpoch
	for _, c := range copies {
		if at, known := f.session[c]; known && at.End == c.at.End && at.LastEpoch == c.at.LastEpoch {
			continue
		}
		f.session[c] = c.at
		if n := len(r.Topics); n == 0 || r.Topics[n-1].Topic != c.tp.Topic {
			r.Topics = append(r.Topics, kmsg.FetchRequestTopic{Topic: c.tp.Topic, TopicID: c.topicID})
		}
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition, p.CurrentLeaderEpoch, p.FetchOffset, p.LastFetchedEpoch = c.tp.Partition, c.epoch, c.at.End,
			c.at.LastEpoch
		p.PartitionMaxBytes = min(partitionBytes, f.maxBytes)
		t := &r.Topics[len(r.Topics)-1]
		t.Partitions = append(t.Partitions, p)
	}
	if len(f.session) == len(copies) {
		return r
	}
	wanted := make(map[*partitionCopy]bool, len(copies))
	for _, c := range copies {
		wanted[c] = true
	}
	for _, c := range f.copies {
		if _, known := f.session[c]; known && !wanted[c] {
			delete(f.session, c)
			r.ForgottenTopics = append(r.ForgottenTopics, kmsg.FetchRequestForgottenTopic{Topic: c.tp.Topic,
				TopicID: c.topicID, Partitions: []int32{c.tp.Partition}})
		}
	}
	return r
}
