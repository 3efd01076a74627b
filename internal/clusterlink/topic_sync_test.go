package clusterlink

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/internal/base/mapkeys"
	"github.com/kbroker/kbroker/internal/base/offsetspec"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/kafkaclient"
	"github.com/kbroker/kbroker/internal/registry/catalog"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

func TestApplyTopics_LimitsTheTopicsAndPartitionsOfOneChange(t *testing.T) {
	withScriptedLink(t, Start{}, func(t *testing.T, l *scriptedLink) {
		const most = maxPartitionsPerWrite
		for _, c := range []struct {
			partitions []int
			first      int
		}{{[]int{most - 1, 1, 1}, 2}, {[]int{most + 1, 1}, 1}, {[]int{1, most}, 1},
			{make([]int, maxTopicsPerRequest+1), maxTopicsPerRequest}} {
			var topics []metadata.SourceTopic
			for _, n := range c.partitions {
				topics = append(topics, metadata.SourceTopic{LeaderEpochs: make([]int32, n)})
			}
			l.toController = func(op metadata.Operation) error {
				expect.Equal(t, "topics of the first change", len(op.(metadata.FollowTopics).Topics), c.first)
				return errRefused
			}
			_, err := l.applyTopics(t.Context(), topics)
			expect.ErrorIs(t, "applyTopics", err, errRefused)
		}
	})
}

func TestSyncTopics_ChangesTheMetadataOnlyIfTheSourceDiffers(t *testing.T) {
	withScriptedLink(t, Start{}, func(t *testing.T, l *scriptedLink) {
		orders, changes := l.w.source.topics["orders"], 0
		l.toController = func(metadata.Operation) error { changes++; return nil }
		for _, step := range []struct {
			name   string
			change func()
			want   int
		}{
			{"nothing", func() {}, 0}, {"an epoch", func() { orders.partitions[1].epoch = 5 }, 1},
			{"a partition", func() { orders.partitions = append(orders.partitions, &fakePartition{}) }, 1},
			{"a setting", func() { orders.own["retention.ms"] = "5" }, 1},
			{"unreadable settings", func() { l.w.source.denyConfigs = true }, 0},
			{"a topic", func() { l.w.source.create("new", 1) }, 1},
			{"a topic without leaders", func() {
				l.fromSource = onResponse(func(r *kmsg.MetadataResponse) {
					r.Topics[0].ErrorCode, r.Topics[0].Partitions[0].LeaderEpoch = kerr.LeaderNotAvailable.Code, 9
				})
			}, 0},
		} {
			step.change()
			changes = 0
			testkit.Must(l.syncTopics(t.Context()))
			testkit.Must(l.syncTopics(t.Context()))
			expect.Equal(t, "changes after "+step.name, changes, step.want)
		}
		expect.Equal(t, "retention", []string{l.w.setting("orders", "retention.ms"), l.w.setting("new", "retention.ms")},
			[]string{"5", "-1"})
	})
}

func TestMirrorManager_SharesTheRateAndRefreshesUntilAllHaveLeaders(t *testing.T) {
	withScriptedLink(t, Start{Rate: "8KiB"}, func(t *testing.T, l *scriptedLink) {
		c := l.mirrors
		expect.Equal(t, "nothing to refresh", c.refresh(t.Context(), l.w.Image()), true)
		expect.Equal(t, "added, rate, mirrors",
			[]any{c.findMirrors(l.w.Image()), c.findMirrors(l.w.Image()), fetchBytesAt(c.limiter.Rate()), len(c.active)},
			[]any{true, false, int32(1024), 1})
		m := c.shared.Load().mirrors[0]
		refresh := func(what string, complete bool, origins int) {
			t.Helper()
			expect.Equal(t, what, []any{c.refresh(t.Context(), l.w.Image()), len(c.origins(l.w.Image()))},
				[]any{complete, origins})
		}
		l.fromSource = failingRequests(kmsg.Metadata, errRefused)
		refresh("unreachable", false, 0)
		l.fromSource, l.toController = nil, func(metadata.Operation) error { return errRefused }
		refresh("unchanged", true, 1)
		m.report.neededEpoch = 7
		refresh("without a controller", false, 1)
		l.toController = nil
		refresh("a higher epoch", true, 1)
		expect.Equal(t, "epoch", m.local.LeaderEpoch(), 7)
		l.setFenced(2, true)
		c.findMirrors(l.w.Image())
		expect.Equal(t, "the rate of the only active broker", fetchBytesAt(c.limiter.Rate()), 2048)

		m.report.staleMetadata, m.report.problem = true, "x"
		expect.Equal(t, "stale", []bool{c.readReports(t.Context()), c.readReports(t.Context())}, []bool{true, false})
		expect.Equal(t, "problems", l.state().LiveReports(problemNote), map[string]string{"orders": "x"})
		m.report.event, l.toController = "truncated", func(metadata.Operation) error { return errRefused }
		c.readReports(t.Context())
		l.toController = nil
		c.readReports(t.Context())
		event, _ := l.w.Image().LinkNote("prod", eventNote+"orders")
		expect.Equal(t, "the event is stored once there is a controller", strings.HasSuffix(event, " truncated"), true)
		delete(l.w.source.topics, "orders")
		refresh("unknown", false, 0)
		time.Sleep(deletionGrace - 2*time.Millisecond)
		refresh("still unknown", false, 0)
		refresh("deleted", true, 0)
		expect.Equal(t, "reason", m.report.stopReason, reasonDeleted)
	})
}

func TestMeasures_ReportEachStateOnce(t *testing.T) {
	withScriptedLink(t, Start{}, func(t *testing.T, l *scriptedLink) {
		lagging := func() *mirror {
			return &mirror{tp: ordersZero, report: report{lag: 2, truncations: 3, caughtUpAt: time.Now()}}
		}
		l.mirrors.shared.Store(&mirrorView{mirrors: []*mirror{lagging(), lagging(), {tp: partition{Topic: "gone"}}}})
		expect.Equal(t, "measures", l.Measures(), []Measure{{"prod", "orders", "following", false, true, 4, 0, 6}})
		testkit.Check(t, l.Pause(t.Context(), "prod"))
		expect.Equal(t, "paused", l.Measures()[0].State, statePaused)
		for _, step := range [][2]metadata.MirrorState{{metadata.Promoting, metadata.Promoting},
			{metadata.Sealed, metadata.Promoting}, {metadata.Promoted, metadata.Promoted}} {
			l.moveOrders(metadata.Promotion{BegunMillis: 1}, step[0])
			expect.Equal(t, "states",
				[]string{l.Measures()[0].State, testkit.Must(l.topicStatuses(t.Context(), l.w.Image(), true))[0].State},
				[]string{string(step[1]), string(step[1])})
		}
	})
	failed := map[string]string{partTopics: "failed"}
	expect.Equal(t, "healthy without topics, and once they are promoted", []bool{Status{Parts: failed}.isHealthy(),
		Status{Parts: failed, Topics: []TopicStatus{{State: "promoted"}}}.isHealthy()}, []bool{false, true})
}

func TestSchemas_AreImportedOnlyWithoutAnActiveMirror(t *testing.T) {
	withScriptedLink(t, Start{}, func(t *testing.T, l *scriptedLink) {
		want := func(what string, imports bool) {
			t.Helper()
			expect.Equal(t, what, l.importsSchemas(l.w.Image()), imports)
		}
		want("by default", false)
		expect.ErrorIs(t, "no schemas topic", l.importSchemasTopic(t.Context()), nil)
		topic := l.w.source.create(schemasTopic, 1)
		topic.hidden = true
		expect.ErrorIs(t, "a hidden one", l.importSchemasTopic(t.Context()), nil)
		topic.hidden, l.fromSource = false, failingRequests(kmsg.Metadata, errRefused)
		expect.ErrorIs(t, "an unreachable source", l.importSchemasTopic(t.Context()), errRefused)
		l.fromSource = nil
		testkit.Must(l.syncTopics(t.Context()))
		topic.hidden = true
		expect.ErrorIs(t, "a mirrored one that is hidden now", l.importSchemasTopic(t.Context()),
			kerr.TopicAuthorizationFailed)
		l.Properties = map[string]string{registryURLProperty: "http://registry"}
		want("a URL beside a mirror", false)
		l.SchemasTopic = "_unmirrored"
		want("a URL", true)
		l.Ending = true
		want("a link that is ending", false)
	})
	for url, valid := range map[string]bool{"http://a": true, "https://a, http://b/": true, "ftp://a": false,
		"http://": false, "http://a b": false} {
		_, _, err := newRegistryClient(map[string]string{registryURLProperty: url})
		expect.Equal(t, url, err == nil, valid)
	}
}

func TestPlanImport_NeverReplacesOrDeletesALocalSchema(t *testing.T) {
	c := catalog.New("")
	for _, r := range []catalog.Record{schemaRecord("copied", 1, 1, "int"),
		schemaRecord("local", 1, firstLocalSchemaID, "long")} {
		testkit.Check(t, c.Apply(r))
	}
	tombstone := func(subject string) catalog.Record { return catalog.Record{Key: schemaRecord(subject, 1, 0, "").Key} }
	for name, test := range map[string]struct {
		r                  catalog.Record
		planned, conflicts int
	}{
		"again": {schemaRecord("copied", 1, 1, "int"), 1, 0}, "in another subject": {schemaRecord("new", 1, 1, "int"), 1, 0},
		"a taken ID":      {schemaRecord("new", 1, 1, "string"), 0, 1},
		"another text":    {schemaRecord("copied", 1, 1, "string"), 0, 1},
		"a taken version": {schemaRecord("local", 1, 2, "long"), 1, 1}, "a copy's tombstone": {tombstone("copied"), 1, 0},
		"a local schema's tombstone": {tombstone("local"), 0, 0}, "an unknown tombstone": {tombstone("new"), 1, 0},
		"a tombstone that the console tools have restored": {
			catalog.Record{Key: tombstone("copied").Key, Value: []byte("null")}, 1, 0},
		"a mode":  {catalog.Record{Key: []byte(`{"keytype":"MODE"}`)}, 0, 0},
		"a no-op": {catalog.Record{Key: []byte(`{"keytype":"NOOP"}`)}, 0, 0},
		"no JSON": {catalog.Record{Key: []byte("{")}, 0, 0},
	} {
		planned, conflicts := planImport(c, []catalog.Record{test.r}, "prod")
		expect.Equal(t, name, []int{len(planned), len(conflicts)}, []int{test.planned, test.conflicts})
	}
}

func TestSource_UsesTheBootstrapAddressOnlyForASingleBroker(t *testing.T) {
	one, two := []kmsg.MetadataResponseBroker{{Host: "a", Port: 1}},
		[]kmsg.MetadataResponseBroker{{Host: "a", Port: 1}, {NodeID: 1, Host: "b", Port: 1}}
	s := &source{settings: kafkaclient.Settings{Brokers: []string{"x:1"}},
		stored: func() *metadata.SourceBrokers { return nil }}
	for _, step := range []struct {
		brokers   []kmsg.MetadataResponseBroker
		address   string
		connected bool
	}{{one, "x:1", true}, {one, "x:1", true}, {two, "a:1", false}, {two, "a:1", true}, {one, "a:1", true}} {
		s.client.Store(new(clusterClient(&fakeConn{closed: make(chan struct{})})))
		expect.Equal(t, fmt.Sprint(step), []any{s.addressesOf(step.brokers)[0], s.client.Load() != nil},
			[]any{step.address, step.connected})
	}
	topic := sourceTopic{leaders: []string{"a"}}
	expect.Equal(t, "leaders", []string{topic.leader(0), topic.leader(1),
		sourceTopic{leaders: topic.leaders, err: errRefused}.leader(0)}, []string{"a", "", ""})
	for err, want := range map[error]bool{kerr.GroupAuthorizationFailed: true, kerr.ClusterAuthorizationFailed: true,
		kerr.TopicAuthorizationFailed:           true,
		kerr.TransactionalIDAuthorizationFailed: true, kerr.RequestTimedOut: false, errRefused: false} {
		expect.Equal(t, err.Error(), []bool{isAuthError(err), isPermanent(err)}, []bool{want, want})
	}
	expect.Equal(t, "permanent", []bool{isPermanent(errUnsupported), isPermanent(errRejected)}, []bool{true, true})
}

// respondingConn is a connection with a fixed response.
type respondingConn struct {
	*fakeConn
	response kmsg.Response
	err      error
	released bool
}

func (c *respondingConn) Request(context.Context, kmsg.Request) (kmsg.Response, error) {
	return c.response, c.err
}
func (c *respondingConn) Release() { c.released = true }

func TestFetchConn_HonoursThrottlingAndClosesAfterAnError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		records := []kmsg.FetchResponseTopic{{}}
		for _, c := range []struct {
			response         kmsg.FetchResponse
			err              error
			took             time.Duration
			released, closed bool
		}{
			{kmsg.FetchResponse{}, nil, 0, true, false},
			{kmsg.FetchResponse{Topics: records, ThrottleMillis: 1}, nil, time.Millisecond, false, false},
			{kmsg.FetchResponse{Topics: records, ThrottleMillis: 1 << 30}, nil, maxThrottle, false, false},
			{kmsg.FetchResponse{}, errRefused, 0, false, true},
			{kmsg.FetchResponse{}, kafkaclient.ErrUnsupportedAPI, 0, false, false},
		} {
			conn := &respondingConn{fakeConn: &fakeConn{source: newFakeSource(), closed: make(chan struct{})},
				response: &c.response, err: c.err}
			took := timeOf(func() {
				_, err := (&fetchConn{conn: conn}).Request(t.Context(), nil)
				expect.ErrorIs(t, "Request", err, c.err)
			})
			expect.Equal(t, fmt.Sprintf("%+v", c), []any{took, conn.released, conn.isClosed()},
				[]any{c.took, c.released, c.closed})
		}
	})
}

func TestFetcher_LooksUpSinceOnlyForNewMirrorsThatAreNotCompacted(t *testing.T) {
	for _, c := range []struct {
		since           int64
		deleteRetention time.Duration
		initialized     bool
		start           int64
	}{{7, -1, false, 5}, {0, -1, false, 3}, {7, 0, false, 3}, {7, -1, true, 3}} {
		m := mirrorWith(t, ordersZero)
		m.initialized, m.outOfRange, m.deleteRetention = c.initialized, c.initialized, c.deleteRetention
		requests := 0
		f := newFetcher(requestorFunc(func(r kmsg.Request) (kmsg.Response, error) {
			requests++
			offset := map[int64]int64{offsetspec.Earliest: 3, offsetspec.Latest: 9,
				c.since: 5}[r.(*kmsg.ListOffsetsRequest).Topics[0].Partitions[0].Timestamp]
			return &kmsg.ListOffsetsResponse{Topics: []kmsg.ListOffsetsResponseTopic{{Topic: "orders",
				Partitions: []kmsg.ListOffsetsResponseTopicPartition{{Offset: offset}}}}}, nil
		}), []*mirror{m}, c.since, func() time.Time { return mirrorTime })
		_, requested := f.step(t.Context())
		expect.Equal(t, fmt.Sprint(c), []any{requested, m.at.Start, m.outOfRange, requests == 3},
			[]any{true, c.start, false, c.start == 5})
	}
	f := newFetcher(nil, nil, 0, nil)
	r := f.request([]*mirror{{tp: ordersZero}, {tp: ordersOne}, {tp: partition{Topic: "other"}}})
	expect.Equal(t, "topics of a fetch", len(r.Topics), 2)
}

func TestMirror_MovesItsSyncTimeWhenItReachesAnEarlierEnd(t *testing.T) {
	m := mirrorWith(t, ordersZero, sourceBatch(0, 0, 2))
	at := func(seconds int64) time.Time { return mirrorTime.Add(time.Duration(seconds) * time.Second) }
	for offset, step := range []struct{ highWatermark, syncedAt int64 }{{4, 0}, {9, 0}, {9, 1}, {9, 1}} {
		next := int64(offset) + 1
		testkit.Check(t, m.handleFetched(at(next), fetchedRow(step.highWatermark, sourceBatch(next, next, 2))))
		expect.Equal(t, fmt.Sprint("synced at offset ", next), m.syncedAt, at(step.syncedAt))
	}
	for _, forwarded := range []bool{true, false} {
		m.wasForwarded = func(_ partition, h batch.Header) bool { return forwarded || h.BaseOffset > m.at.End }
		testkit.Check(t, m.append(at(9), slices.Concat(sourceBatch(m.at.End, m.at.End, 2),
			sourceBatch(m.at.End+1, m.at.End+1, 2))))
		expect.Equal(t, "a direct write", m.report.directWriteAt.Equal(at(9)), !forwarded)
	}
	testkit.Check(t, m.truncate(storage.EpochEnd{Epoch: 2, EndOffset: 3}))
	expect.Equal(t, "after a truncation", []any{m.report.truncations, m.report.neededEpoch, m.report.staleMetadata},
		[]any{int64(1), int32(3), true})
	thinned := sourceBatch(0, 1, 0)
	binary.BigEndian.PutUint32(thinned[batch.HeaderSize-4:], 1)
	expect.Equal(t, "gaps", []bool{hasGap(sourceBatch(0, 1, 0), 0), hasGap(sourceBatch(1, 1, 0), 0), hasGap(thinned, 0)},
		[]bool{false, true, true})
}

func TestMirroredSettings_IncludeTieringOnlyForATieredTopicInATieredCluster(t *testing.T) {
	defaults := metadatatest.Image(t, 1).Layers(metadatatest.Static(t), 1, "")
	for _, c := range []struct {
		enable        *string
		canTier, want bool
	}{{new("TRUE"), true, true}, {new("true"), false, false}, {new("false"), true, false}, {nil, true, false}} {
		entries := configEntries(kmsg.ConfigSourceDynamicTopicConfig,
			map[string]string{"local.retention.ms": "5", "preallocate": "true",
				"remote.unknown": "x", metadata.MinInsyncReplicas: "2"})
		entries = append(entries, kmsg.DescribeConfigsResponseResourceConfig{Name: metadata.RemoteStorageEnable,
			Value: c.enable})
		settings, unsupported := mirroredSettings(entries, defaults, c.canTier)
		want := []string{"preallocate"}
		if c.want {
			want = []string{"local.retention.ms", "preallocate", metadata.RemoteStorageEnable}
		}
		expect.Equal(t, fmt.Sprint(asJSON(c.enable), c.canTier), []any{mapkeys.Sorted(settings), len(unsupported)},
			[]any{want, 0})
	}
	for _, c := range []struct {
		byDefault string
		tiered    bool
		settings  map[string]string
		want      string
	}{
		{"true", true, map[string]string{}, "true"}, {"false", true, map[string]string{}, ""},
		{"true", false, map[string]string{}, ""},
		{"true", true, map[string]string{"cleanup.policy": "compact"}, ""},
		{"true", true, map[string]string{metadata.RemoteStorageEnable: "false"}, "false"},
	} {
		mirror := metadatatest.Image(t, 1).Layers(metadatatest.Static(t, config.TieredByDefault, c.byDefault), 1, "")
		if c.tiered {
			mirror.Topic = map[string]string{metadata.RemoteStorageEnable: "true"}
		}
		keepDefaultTiering(c.settings, mirror)
		value, set := c.settings[metadata.RemoteStorageEnable]
		expect.Equal(t, fmt.Sprint(c), []any{value, set}, []any{c.want, c.want != ""})
	}
}

func TestReconcile_RecordsWhatWasAppliedAndReportsARejection(t *testing.T) {
	withScriptedLink(t, Start{}, func(t *testing.T, l *scriptedLink) {
		err := l.reconcile(t.Context(), aclNote, map[string]string{"a": "1", "b": "2"},
			func(map[string]string) (map[string]error, error) {
				return map[string]error{"a": errRefused}, nil
			})
		expect.ErrorIs(t, "reconcile", err, errRejected)
		expect.Equal(t, "notes", l.w.Image().LinkNotes("prod", aclNote), map[string]string{"b": "2"})
		l.setFenced(1, true)
		l.setFenced(2, true)
		expect.Equal(t, "the coordinator without active brokers", l.isCoordinator(l.w.Image()), false)
		for id, want := range map[int32]error{-1: kerr.LeaderNotAvailable, 0: nil} {
			_, err := localBroker{l.Service, id}.Request(t.Context(), &kmsg.ListGroupsRequest{})
			expect.ErrorIs(t, "a request to a broker", err, want)
		}
	})
}

func TestMirror_IsNotReadyOnceAnotherBrokerLeads(t *testing.T) {
	m := mirrorWith(t, ordersZero, sourceBatch(0, 0, 0))
	expect.Equal(t, "beyond the source's end in epoch 0", m.state(m.handleOutOfRange(0, 0)), "0-1, stopped")
	m = mirrorWith(t, ordersZero)
	m.local.Update(&metadata.PartitionInfo{Replicas: []int32{1, 2}, ISR: []int32{1, 2}, Leader: 2, LeaderEpoch: 3,
		PartitionEpoch: 1}, 1)
	expect.Equal(t, "ready, retry", []any{m.ready(mirrorTime), m.retryAt.Sub(mirrorTime)}, []any{false, minBackoff})
}
