package clusterlink

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/kafkaclient"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

var mirrorTime = time.UnixMilli(1_000_000)

// sourceBatch returns a batch of the source, with the offsets from first to last.
func sourceBatch(first, last int64, epoch int32) []byte {
	b := batch.NewBuilder().SetBaseOffset(first).SetLeaderEpoch(epoch)
	for range last - first + 1 {
		b.Append(mirrorTime.UnixMilli(), nil, []byte("v"))
	}
	return b.Build()
}

func fetchedRow(highWatermark int64, batches ...[]byte) *kmsg.FetchResponseTopicPartition {
	row := kmsg.NewFetchResponseTopicPartition()
	row.HighWatermark, row.LogStartOffset, row.RecordBatches = highWatermark, 0, slices.Concat(batches...)
	return &row
}

// mirrorWith returns a verified mirror that has these batches. Both leaders are in epoch 2.
func mirrorWith(t *testing.T, tp partition, batches ...[]byte) *mirror {
	logs := testkit.Must(dirs.OpenManager(t.Context(), dirs.ManagerConfig{FS: vfs.NewMem(vfs.MemOptions{}),
		Dirs: []string{"/d"}, ClusterID: "c", NodeID: 1}))
	t.Cleanup(func() { _ = logs.Close() })
	host := &replica.Host{NodeID: 1, NowMillis: mirrorTime.UnixMilli,
		Metadata: &metadatatest.View{Mirror: metadata.Following, Link: "prod"},
		Open: func(p *replica.Partition) (*storage.Log, error) {
			return logs.Open(tp, p.TopicID(), storage.DefaultLogConfig())
		}}
	m := newMirror(replica.NewPartition(host, tp, metadatatest.ID(1),
		&metadata.PartitionInfo{Replicas: []int32{1}, ISR: []int32{1}, Leader: 1, LeaderEpoch: 2}, 1, &replica.TopicStats{}),
		mirrorTime)
	m.origin = origin{epoch: 2, deleteRetention: -1}
	m.ready(mirrorTime)
	testkit.Check(t, errors.Join(m.initialize(0, 0, 0), m.handleFetched(mirrorTime, fetchedRow(0, batches...))))
	return m
}

// state describes the log's offsets and what the mirror needs next.
func (m *mirror) state(err error) string {
	s := fmt.Sprint(m.at.Start, "-", m.at.End)
	for _, flag := range []struct {
		set  bool
		name string
	}{{m.currentReport().stopReason != "", "stopped"}, {m.verifiedEpoch != m.epoch, "unverified"},
		{m.outOfRange, "out of range"}, {m.currentReport().tombstones == tombstonesMissed, "tombstones missed"},
		{err != nil, "error"}} {
		if flag.set {
			s += ", " + flag.name
		}
	}
	return s
}

func TestMirror_FollowsWhatTheSourceReportsOfItsLog(t *testing.T) {
	outOfRange := func(start, end int64) func(*mirror) error {
		return func(m *mirror) error {
			row := fetchedRow(0)
			row.ErrorCode = kerr.OffsetOutOfRange.Code
			return errors.Join(m.handleFetched(mirrorTime, row), m.handleOutOfRange(start, end))
		}
	}
	epochEnd := func(epoch int32, end int64) func(*mirror) error {
		return func(m *mirror) error {
			m.verifiedEpoch = unverified
			return m.verify(storage.EpochEnd{Epoch: epoch, EndOffset: end})
		}
	}
	diverging := func(epoch int32, end int64) func(*mirror) error {
		row := fetchedRow(end)
		row.DivergingEpoch.Epoch, row.DivergingEpoch.EndOffset = epoch, end
		return func(m *mirror) error { return m.handleFetched(mirrorTime, row) }
	}
	fetched := func(batches ...[]byte) func(*mirror) error {
		return func(m *mirror) error { return m.handleFetched(mirrorTime, fetchedRow(9, batches...)) }
	}
	inEpoch := func(epoch int32, event func(*mirror) error) func(*mirror) error {
		return func(m *mirror) error { m.epoch, m.verifiedEpoch = epoch, epoch; return event(m) }
	}
	emptyAt := func(offset int64, event func(*mirror) error) func(*mirror) error {
		return func(m *mirror) error { return errors.Join(m.reset(offset), event(m)) }
	}
	corrupt := sourceBatch(5, 7, 2)
	corrupt[len(corrupt)-1]++
	// The mirror has offsets 0 and 1 in epoch 0, and 2 and 3 in epoch 2.
	for name, c := range map[string]struct {
		event func(*mirror) error
		want  string
	}{
		"retention has passed it":        {outOfRange(5, 9), "5-5"},
		"the source is shorter":          {outOfRange(0, 3), "0-4, stopped"},
		"the source's epoch is older":    {inEpoch(1, outOfRange(0, 9)), "0-4, stopped"},
		"in range again, at the start":   {outOfRange(4, 9), "0-4, unverified, out of range, error"},
		"in range again, at the end":     {outOfRange(0, 4), "0-4, unverified, out of range, error"},
		"empty, beyond the source's end": {emptyAt(9, outOfRange(0, 3)), "3-3"},
		"empty, at the source's end":     {emptyAt(9, outOfRange(0, 9)), "9-9, unverified, out of range, error"},
		"its epoch ends with it":         {epochEnd(2, 4), "0-4"},
		"its epoch is shorter":           {epochEnd(2, 2), "0-2, unverified"},
		"its epoch is unknown":           {epochEnd(0, 9), "0-2, unverified"},
		"nothing is shared":              {epochEnd(0, 0), "0-0, unverified"},
		"no epoch is named":              {epochEnd(-1, 9), "0-4"},
		"the source has no epochs":       {epochEnd(-1, -1), "0-4"},
		"the source was restored":        {inEpoch(1, epochEnd(-1, -1)), "0-4, stopped, unverified"},
		"a fetch diverges at 0":          {diverging(0, 0), "0-0, unverified"},
		"a divergence without effect":    {diverging(2, 9), "0-4, unverified, error"},
		"a batch again":                  {fetched(sourceBatch(2, 3, 2), sourceBatch(4, 4, 2)), "0-5"},
		"a batch that overlaps":          {fetched(sourceBatch(2, 4, 2)), "0-2, unverified"},
		"a start inside a batch":         {emptyAt(6, fetched(sourceBatch(5, 7, 2))), "6-8"},
		"a start at a batch's end":       {emptyAt(7, fetched(sourceBatch(5, 7, 2))), "7-8"},
		"a start inside a later epoch":   {emptyAt(6, fetched(sourceBatch(5, 7, 3))), "6-6, error"},
		"a start inside a corrupt batch": {emptyAt(6, fetched(corrupt)), "6-6, error"},
		"a later epoch":                  {fetched(sourceBatch(4, 4, 3)), "0-4, error"},
	} {
		m := mirrorWith(t, partition{Topic: "t"}, sourceBatch(0, 1, 0), sourceBatch(2, 3, 2))
		if got := m.state(c.event(m)); got != c.want {
			t.Errorf("%s: the mirror is %s, want %s", name, got, c.want)
		}
	}
}

func TestMirror_StartsAtTheFirstWantedOffset(t *testing.T) {
	for _, c := range []struct{ start, wanted, first int64 }{{0, 0, 0}, {3, 0, 3}, {3, 5, 5}, {3, -1, 9}} {
		m := mirrorWith(t, partition{Topic: "t"})
		testkit.Check(t, m.initialize(c.start, 9, c.wanted))
		if m.at.End != c.first {
			t.Errorf("%+v: the mirror starts at %d", c, m.at.End)
		}
	}
}

func TestMirror_NoticesAGapOnlyAfterTombstonesMayHaveExpired(t *testing.T) {
	for _, c := range []struct {
		retention, after time.Duration
		caughtUp         bool
		next             int64
		want             string
	}{
		{time.Minute, time.Minute, true, 5, "0-6"}, {time.Minute, time.Minute + 1, true, 5, "0-0"},
		{time.Minute, time.Hour, true, 2, "0-3"}, {-1, time.Hour, true, 5, "0-6"}, {0, 1, true, 5, "0-0"},
		{0, minInitialCopyTime, false, 5, "0-6"}, {0, minInitialCopyTime + 1, false, 5, "0-6, tombstones missed"},
	} {
		m := mirrorWith(t, partition{Topic: "t"}, sourceBatch(0, 1, 2))
		m.deleteRetention = c.retention
		if c.caughtUp {
			m.fetchCompleted(mirrorTime)
		}
		err := m.handleFetched(mirrorTime.Add(c.after), fetchedRow(9, sourceBatch(c.next, c.next, 2)))
		if got := m.state(err); got != c.want {
			t.Errorf("%+v: the mirror is %s", c, got)
		}
	}
}

func TestMirror_ReportsBriefErrorsOnlyIfTheyPersist(t *testing.T) {
	for _, c := range []struct {
		err                     error
		times                   int
		wait                    time.Duration
		problem, stale, stopped bool
	}{
		{replica.ErrNotLeader, 9, minBackoff, false, false, false},
		{kerr.NotLeaderForPartition, 2, 2 * minBackoff, false, true, false},
		{kerr.NotLeaderForPartition, 9, maxBackoff, true, true, false},
		{kerr.TopicAuthorizationFailed, 1, minBackoff, true, true, false},
		{&storage.AppendError{Err: storage.ErrCorruptMessage}, 1, minBackoff, false, false, true},
	} {
		m := mirrorWith(t, partition{Topic: "t"})
		for range c.times {
			m.fail(mirrorTime, c.err)
		}
		m.fetchCompleted(mirrorTime.Add(time.Second))
		r := m.currentReport()
		if r.problem != "" != c.problem || r.staleMetadata != c.stale || !r.caughtUpAt.Equal(mirrorTime) ||
			m.ready(mirrorTime.Add(c.wait-1)) || m.ready(mirrorTime.Add(c.wait)) == c.stopped {
			t.Errorf("%+v: the report is %+v, with a retry after %v", c, r, m.retryAt.Sub(mirrorTime))
		}
	}
}

func TestMirror_IsCaughtUpOnlyWhenItIsVerifiedAndHasNoLag(t *testing.T) {
	for name, change := range map[string]func(*mirror){
		"":             func(*mirror) {},
		"unverified":   func(m *mirror) { m.verifiedEpoch = unverified },
		"out of range": func(m *mirror) { m.outOfRange = true },
		"lagging":      func(m *mirror) { testkit.Check(t, m.handleFetched(mirrorTime, fetchedRow(3))) },
	} {
		m, later := mirrorWith(t, partition{Topic: "t"}, sourceBatch(0, 1, 2)), mirrorTime.Add(time.Second)
		change(m)
		m.fetchCompleted(later)
		if r := m.currentReport(); r.caughtUpAt.Equal(later) != (name == "") || r.lag > 1 {
			t.Errorf("%s: the report is %+v", name, r)
		}
	}
}

func TestMirror_AfterARestartComparesItsLogAndEstimatesTheLastWrite(t *testing.T) {
	for _, sourceEpoch := range []int32{-1, 0} {
		m := newMirror(mirrorWith(t, partition{Topic: "t"}, sourceBatch(0, 0, 0)).local, mirrorTime.Add(time.Hour))
		m.epoch = sourceEpoch
		if !m.ready(mirrorTime) || !m.initialized || m.verifiedEpoch == m.epoch != (sourceEpoch < 0) ||
			!m.currentReport().directWriteAt.Equal(mirrorTime) {
			t.Errorf("in source epoch %d, the mirror is %s, with the report %+v", sourceEpoch, m.state(nil), m.currentReport())
		}
	}
}

type requestorFunc func(kmsg.Request) (kmsg.Response, error)

func (f requestorFunc) Request(_ context.Context, r kmsg.Request) (kmsg.Response, error) { return f(r) }

func TestFetcher_NamesOnlyChangesWithinASession(t *testing.T) {
	a, b := mirrorWith(t, partition{Topic: "a"}), mirrorWith(t, partition{Topic: "b"})
	var sent string
	var response kmsg.FetchResponse
	now := mirrorTime
	f := newFetcher(requestorFunc(func(request kmsg.Request) (kmsg.Response, error) {
		r := request.(*kmsg.FetchRequest)
		sent = fmt.Sprintf("session %d/%d", r.SessionID, r.SessionEpoch)
		for _, topic := range r.Topics {
			sent += fmt.Sprintf(" %s@%d", topic.Topic, topic.Partitions[0].FetchOffset)
		}
		for _, topic := range r.ForgottenTopics {
			sent += " -" + topic.Topic
		}
		return &response, nil
	}), []*mirror{a, b}, 0, func() time.Time { return now })
	withRow := func(topic string, row *kmsg.FetchResponseTopicPartition) kmsg.FetchResponse {
		return kmsg.FetchResponse{SessionID: 7,
			Topics: []kmsg.FetchResponseTopic{{Topic: topic, Partitions: []kmsg.FetchResponseTopicPartition{*row}}}}
	}
	failed := fetchedRow(0)
	failed.ErrorCode = kerr.NotLeaderForPartition.Code
	for i, step := range []struct {
		after    time.Duration
		want     string
		response kmsg.FetchResponse
	}{
		{0, "session 0/0 a@0 b@0", withRow("a", fetchedRow(1, sourceBatch(0, 0, 2)))},
		{0, "session 7/1 a@1", withRow("a", fetchedRow(2, sourceBatch(1, 1, 2)))},
		{0, "session 7/2 a@2", withRow("b", failed)},
		{0, "session 7/3 -b", withRow("b", fetchedRow(1, sourceBatch(0, 0, 2)))}, // not requested, so ignored
		{minBackoff, "session 7/4 b@0", kmsg.FetchResponse{ErrorCode: kerr.FetchSessionIDNotFound.Code}},
		{0, "session 7/0 a@2 b@0", kmsg.FetchResponse{}}, // the source opens no session
		{0, "session 0/0 b@0 a@2", kmsg.FetchResponse{ErrorCode: kerr.UnknownServerError.Code}},
		{0, "", kmsg.FetchResponse{}}, // both back off
	} {
		sent, response, now = "", step.response, now.Add(step.after)
		bytes, requested := f.step(t.Context())
		if sent != step.want || requested != (sent != "") || bytes > 0 != (i < 2) {
			t.Fatalf("step %d has sent %q and fetched %d bytes, want %q", i, sent, bytes, step.want)
		}
	}
}

func TestFetcher_SkipsTheVerificationOnlyIfTheSourceDoesNotOfferIt(t *testing.T) {
	for _, c := range []struct {
		code     int16
		err      error
		verified bool
	}{
		{0, nil, true}, {kerr.ClusterAuthorizationFailed.Code, nil, true}, {0, kafkaclient.ErrUnsupportedAPI, true},
		{kerr.FencedLeaderEpoch.Code, nil, false}, {0, errRefused, false},
	} {
		var mirrors []*mirror
		for _, tp := range []partition{{Topic: "a"}, {Topic: "a", Partition: 1}, {Topic: "b"}} {
			m := mirrorWith(t, tp, sourceBatch(0, 0, 2))
			m.verifiedEpoch = unverified
			mirrors = append(mirrors, m)
		}
		f := newFetcher(requestorFunc(func(request kmsg.Request) (kmsg.Response, error) {
			resp := &kmsg.OffsetForLeaderEpochResponse{}
			for _, topic := range request.(*kmsg.OffsetForLeaderEpochRequest).Topics {
				rows := kmsg.OffsetForLeaderEpochResponseTopic{Topic: topic.Topic}
				for _, p := range topic.Partitions {
					rows.Partitions = append(rows.Partitions, kmsg.OffsetForLeaderEpochResponseTopicPartition{
						Partition: p.Partition, ErrorCode: c.code, LeaderEpoch: 2, EndOffset: 1})
				}
				resp.Topics = append(resp.Topics, rows)
			}
			return resp, c.err
		}), mirrors, 0, func() time.Time { return mirrorTime })
		_, requested := f.step(t.Context())
		for _, m := range mirrors {
			if !requested || m.verifiedEpoch == m.epoch != c.verified || m.ready(mirrorTime) != c.verified {
				t.Errorf("%+v: %v is %s", c, m.tp, m.state(nil))
			}
		}
	}
}
