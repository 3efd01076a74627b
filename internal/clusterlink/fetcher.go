package clusterlink

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/base/offsetspec"
	"github.com/kbroker/kbroker/internal/kafkaclient"
	"github.com/kbroker/kbroker/storage"
)

const (
	// fetchMaxWait is how long the source holds a fetch while it has no new records.
	fetchMaxWait = 500 * time.Millisecond
	// fetchBytes and partitionBytes are the size limits of a fetch request, in total and per partition.
	fetchBytes, partitionBytes = 8 << 20, 1 << 20
	// fetchTimeout limits the duration of a fetch, including any time for which the source throttles it.
	fetchTimeout = time.Minute
	// maxConcurrentBegins limits how many mirrors of a fetcher store the start of their copy at once.
	maxConcurrentBegins = 32
)

// fetcher mirrors the partitions that one source broker leads. It sends one request at a time, because a fetch session
// reads each partition from the last requested offset, so a second concurrent fetch would return the same records.
type fetcher struct {
	broker  kmsg.Requestor
	mirrors []*mirror
	// sinceMillis is the timestamp at which a new mirror starts (--since), or 0 to mirror all records.
	sinceMillis int64
	// maxBytes is the maximum size of a fetch response.
	maxBytes int32
	now      func() time.Time

	// sessionID and sessionEpoch identify the fetch session (KIP-227), and session holds each partition's fetch position
	// in that session. An incremental fetch lists only the partitions whose position has changed.
	sessionID, sessionEpoch int32
	session                 map[*mirror]replica.MirrorPosition
	byName                  map[partition]*mirror
	names                   map[metadata.TopicID]string
}

func newFetcher(broker kmsg.Requestor, mirrors []*mirror, sinceMillis int64, now func() time.Time) *fetcher {
	f := &fetcher{broker: broker, mirrors: mirrors, sinceMillis: sinceMillis, maxBytes: fetchBytes, now: now,
		session: map[*mirror]replica.MirrorPosition{}, byName: map[partition]*mirror{},
		names: map[metadata.TopicID]string{}}
	for _, m := range mirrors {
		f.byName[m.tp], f.names[m.topicID] = m, m.tp.Topic
	}
	return f
}

// step sends the requests that the mirrors need next. It returns the bytes fetched, and false if no mirror was ready.
func (f *fetcher) step(ctx context.Context) (bytes int, requested bool) {
	var toLocate, toVerify, toFetch []*mirror
	now := f.now()
	for _, m := range f.mirrors {
		switch {
		case !m.ready(now):
		case !m.initialized || m.outOfRange:
			toLocate = append(toLocate, m)
		case m.verifiedEpoch != m.epoch:
			toVerify = append(toVerify, m)
		default:
			toFetch = append(toFetch, m)
		}
	}
	if len(toLocate)+len(toVerify) > 0 {
		f.locate(ctx, toLocate)
		f.verify(ctx, toVerify)
		return 0, true
	}
	if len(toFetch) == 0 {
		return 0, false
	}
	return f.fetch(ctx, toFetch), true
}

// backOffOnError makes a mirror back off if err is not nil.
func (f *fetcher) backOffOnError(ctx context.Context, m *mirror, err error) {
	if err != nil && ctx.Err() == nil {
		m.fail(f.now(), err)
	}
}

// locate looks up the offset at which to start fetching, both for new mirrors and for mirrors whose fetch offset is out
// of range.
func (f *fetcher) locate(ctx context.Context, mirrors []*mirror) {
	all, recent := map[partition]int32{}, map[partition]int32{}
	for _, m := range mirrors {
		all[m.tp] = m.epoch
		// Compacted topics are copied in full, because an old record may still be the latest one for its key.
		if !m.initialized && f.sinceMillis > 0 && m.deleteRetention < 0 {
			recent[m.tp] = m.epoch
		}
	}
	// List the end offsets first, so that a record that is written between these requests is not skipped.
	ends := listOffsets{partitions: all, timestamp: offsetspec.Latest}.send(ctx, f.broker)
	starts := listOffsets{partitions: all, timestamp: offsetspec.Earliest}.send(ctx, f.broker)
	wanted := listOffsets{partitions: recent, timestamp: f.sinceMillis}.send(ctx, f.broker)
	for _, m := range mirrors {
		start, end, first := starts[m.tp], ends[m.tp], wanted[m.tp]
		err := cmp.Or(start.err, end.err, first.err)
		switch {
		case err != nil:
		case m.initialized:
			err = m.handleOutOfRange(start.offset, end.offset)
		default:
			err = m.initialize(start.offset, end.offset, first.offset)
		}
		f.backOffOnError(ctx, m, err)
	}
}

// verify checks the mirrors for divergence by asking the source for the end offset of each mirror's last leader epoch.
// Fetch requests perform the same check, but only on Kafka 2.7 and later.
func (f *fetcher) verify(ctx context.Context, mirrors []*mirror) {
	if len(mirrors) == 0 {
		return
	}
	r := kmsg.NewPtrOffsetForLeaderEpochRequest()
	r.ReplicaID = -1
	for _, m := range mirrors {
		if n := len(r.Topics); n == 0 || r.Topics[n-1].Topic != m.tp.Topic {
			r.Topics = append(r.Topics, kmsg.OffsetForLeaderEpochRequestTopic{Topic: m.tp.Topic})
		}
		t := &r.Topics[len(r.Topics)-1]
		t.Partitions = append(t.Partitions, kmsg.OffsetForLeaderEpochRequestTopicPartition{Partition: m.tp.Partition,
			CurrentLeaderEpoch: m.epoch, LeaderEpoch: m.epochToVerify()})
	}
	limited, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	resp, err := r.RequestWith(limited, f.broker)
	results := map[partition]kmsg.OffsetForLeaderEpochResponseTopicPartition{}
	if err == nil {
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				results[partition{Topic: t.Topic, Partition: p.Partition}] = p
			}
		}
	}
	for _, m := range mirrors {
		switch p, found := results[m.tp]; {
		// Before Kafka 2.3, only brokers may send this request. Some Kafka-compatible brokers don't support it at all.
		case p.ErrorCode == kerr.ClusterAuthorizationFailed.Code, errors.Is(err, kafkaclient.ErrUnsupportedAPI):
			m.verifiedEpoch = m.epoch
		case !found:
			f.backOffOnError(ctx, m, cmp.Or(err, errOmitted))
		case p.ErrorCode != 0:
			f.backOffOnError(ctx, m, kerr.ErrorForCode(p.ErrorCode))
		default:
			f.backOffOnError(ctx, m, m.verify(storage.EpochEnd{Epoch: p.LeaderEpoch, EndOffset: p.EndOffset}))
		}
	}
}

// fetch sends one fetch and appends the records.
func (f *fetcher) fetch(ctx context.Context, mirrors []*mirror) (bytes int) {
	limited, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	r := f.request(mirrors)
	resp, err := r.RequestWith(limited, f.broker)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		f.endSession()
		if r.SessionEpoch == 0 { // a failed incremental fetch may only mean that the session has expired
			for _, m := range mirrors {
				f.backOffOnError(ctx, m, err)
			}
		}
		return 0
	}
	now := f.now()
	firstRecords := map[*mirror]*kmsg.FetchResponseTopicPartition{}
	for _, t := range resp.Topics {
		name := cmp.Or(t.Topic, f.names[t.TopicID])
		for i := range t.Partitions {
			row := &t.Partitions[i]
			m := f.byName[partition{Topic: name, Partition: row.Partition}]
			if _, requested := f.session[m]; !requested {
				continue
			}
			bytes += len(row.RecordBatches)
			if len(mirrors) > 1 && m.beginsCopy() && len(row.RecordBatches) > 0 {
				firstRecords[m] = row
			} else {
				f.backOffOnError(ctx, m, m.handleFetched(now, row))
			}
		}
	}
	f.beginCopies(ctx, now, firstRecords)
	for _, m := range mirrors {
		if ctx.Err() == nil { // otherwise the partition's error has been dropped
			f.backOffOnError(ctx, m, m.recopyIfRequested(now))
		}
		m.fetchCompleted(now)
	}
	f.sessionID, f.sessionEpoch = resp.SessionID, max(f.sessionEpoch+1, 1)
	if resp.SessionID == 0 {
		f.endSession()
		// Without a fetch session, the source does not rotate the partition order, so rotate it here for fairness.
		f.mirrors = append(f.mirrors[1:], f.mirrors[0])
	}
	return bytes
}

// beginCopies applies the first records of compacted mirrors. Each waits for fsyncs, so they do that concurrently.
func (f *fetcher) beginCopies(ctx context.Context, now time.Time, rows map[*mirror]*kmsg.FetchResponseTopicPartition) {
	var g errgroup.Group
	g.SetLimit(maxConcurrentBegins)
	for m, row := range rows {
		g.Go(func() error {
			f.backOffOnError(ctx, m, m.handleFetched(now, row))
			return nil
		})
	}
	_ = g.Wait() // the goroutines always return nil
}

func (f *fetcher) endSession() {
	f.sessionEpoch = 0 // with the old session ID, epoch 0 closes the session at the source
	clear(f.session)
}

// request returns a fetch for the mirrors. It lists only the partitions whose position has changed in the fetch
// session.
func (f *fetcher) request(mirrors []*mirror) *kmsg.FetchRequest {
	r := kmsg.NewPtrFetchRequest()
	r.ReplicaID, r.MaxWaitMillis, r.MinBytes, r.MaxBytes = -1, int32(fetchMaxWait.Milliseconds()), 1, f.maxBytes
	r.SessionID, r.SessionEpoch = f.sessionID, f.sessionEpoch
	for _, m := range mirrors {
		if at, known := f.session[m]; known && at.End == m.at.End && at.LastEpoch == m.at.LastEpoch {
			continue
		}
		f.session[m] = m.at
		if n := len(r.Topics); n == 0 || r.Topics[n-1].Topic != m.tp.Topic {
			r.Topics = append(r.Topics, kmsg.FetchRequestTopic{Topic: m.tp.Topic, TopicID: m.topicID})
		}
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition, p.CurrentLeaderEpoch, p.FetchOffset, p.LastFetchedEpoch = m.tp.Partition, m.epoch, m.at.End,
			m.at.LastEpoch
		p.PartitionMaxBytes = min(partitionBytes, f.maxBytes)
		t := &r.Topics[len(r.Topics)-1]
		t.Partitions = append(t.Partitions, p)
	}
	if len(f.session) == len(mirrors) {
		return r
	}
	wanted := make(map[*mirror]bool, len(mirrors))
	for _, m := range mirrors {
		wanted[m] = true
	}
	for _, m := range f.mirrors {
		if _, known := f.session[m]; known && !wanted[m] {
			delete(f.session, m)
			r.ForgottenTopics = append(r.ForgottenTopics, kmsg.FetchRequestForgottenTopic{Topic: m.tp.Topic,
				TopicID: m.topicID, Partitions: []int32{m.tp.Partition}})
		}
	}
	return r
}
