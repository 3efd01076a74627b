package clusterlink

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestNextTopicState(t *testing.T) {
	same, other, none := metadatatest.ID(1), metadatatest.ID(2), metadata.TopicID{}
	const following, stopped, promoting = metadata.Following, metadata.Stopped, metadata.Promoting
	for _, c := range []struct {
		state                   metadata.MirrorState
		reason                  string
		id                      metadata.TopicID
		force, listed, selected bool
		want                    metadata.MirrorState
		wantReason              string
	}{
		{following, "", same, false, true, true, following, ""},
		{following, "", none, false, false, true, following, ""},
		{following, "", other, true, true, true, stopped, reasonRecreated},
		{following, "", same, false, true, false, stopped, reasonDeselected},
		{following, reasonDeselected, same, false, true, true, following, reasonDeselected},
		{promoting, "", other, false, true, true, stopped, reasonRecreated},
		{promoting, "", other, true, true, true, promoting, ""},
		{metadata.Promoted, "", other, false, true, false, metadata.Promoted, ""},
		{stopped, reasonDeselected, same, false, true, true, following, ""},
		{stopped, reasonDeselected, same, false, true, false, stopped, reasonDeselected},
		{stopped, reasonDeleted, same, false, true, true, following, ""},
		{stopped, reasonDeleted, same, false, true, false, stopped, reasonDeleted},
		{stopped, reasonDeleted, same, false, false, true, stopped, reasonDeleted},
		{stopped, reasonDeleted, none, false, true, true, stopped, reasonDeleted}, // it may be another topic
		{stopped, "diverged", same, false, true, true, stopped, "diverged"},
	} {
		f := metadata.MirrorTopic{State: c.state, Reason: c.reason, SourceID: same,
			Promotion: metadata.Promotion{Force: c.force}}
		got, reason := nextTopicState(f, sourceTopic{id: c.id}, c.listed, c.selected)
		if got != c.want || reason != c.wantReason {
			t.Errorf("%+v: got %s, %q", c, got, reason)
		}
	}
}

func TestIsSelf_NeedsTheSameClusterIDAndTopics(t *testing.T) {
	img := metadatatest.Image(t, 1, metadatatest.TopicRecords("orders", 1, 1)...)
	for _, c := range []struct {
		clusterID, topic string
		id               metadata.TopicID
		want             bool
	}{
		{img.ClusterID, "orders", metadatatest.ID(1), true}, {img.ClusterID, "orders", metadata.TopicID{}, true},
		{img.ClusterID, "orders", metadatatest.ID(2), false}, {img.ClusterID, "other", metadatatest.ID(1), false},
		{"other", "orders", metadatatest.ID(1), false},
	} {
		if isSelf(img, "prod", sourceMetadata{c.clusterID, map[string]sourceTopic{c.topic: {id: c.id}}}) != c.want {
			t.Errorf("%+v: got %t", c, !c.want)
		}
	}
}

func TestTopicOf_RejectsImpossiblePartitions(t *testing.T) {
	for numbers, leaders := range map[[2]int32]string{{1, 0}: "a b", {0, 2}: " ", {-1, 0}: " "} {
		found := topicOf(kmsg.MetadataResponseTopic{Partitions: []kmsg.MetadataResponseTopicPartition{
			{Partition: numbers[0], Leader: 2}, {Partition: numbers[1], Leader: 1}}}, map[int32]string{1: "a", 2: "b"})
		if got := found.leader(0) + " " + found.leader(1); got != leaders || found.leader(2) != "" {
			t.Errorf("partitions %v have the leaders %q, %v", numbers, got, found.err)
		}
	}
	if err := topicOf(kmsg.MetadataResponseTopic{}, nil).err; !errors.Is(err, kerr.LeaderNotAvailable) {
		t.Errorf("a topic without partitions has the error %v", err)
	}
}

func TestOptions_AcceptTheirLimits(t *testing.T) {
	now := time.Unix(1e9, 0)
	patterns := func(n int) []string { return slices.Repeat([]string{"a"}, n) }
	for _, c := range []struct{ valid, invalid Start }{
		{Start{Interval: "100ms"}, Start{Interval: "99ms"}}, {Start{Interval: "12h"}, Start{Interval: "43201s"}},
		{Start{Rate: "1024"}, Start{Rate: "1023"}}, {Start{Rate: "0"}, Start{Rate: "fast"}},
		{Start{Topics: patterns(500), Exclude: patterns(500)}, Start{Topics: patterns(500), Exclude: patterns(501)}},
	} {
		c.valid.From, c.invalid.From = []string{"s1"}, []string{"s1"}
		_, valid := c.valid.link(strings.Repeat("n", 64), now)
		if _, invalid := c.invalid.link("prod", now); valid != nil || !errors.Is(invalid, kerr.InvalidRequest) {
			t.Errorf("%.100v: the errors are %v and %v", c, valid, invalid)
		}
	}
	if l, err := (Start{From: []string{"s1"}, Since: "0s"}).link("prod", now); l.SinceMillis != now.UnixMilli() {
		t.Errorf("since 0s means %d, %v", l.SinceMillis, err)
	}
	for _, force := range []bool{false, true} {
		_, tooShort := Promote{Wait: "5s", Quiet: "5s", Force: force}.promotion(metadata.Link{}, now)
		_, paused := Promote{Force: force}.promotion(metadata.Link{Paused: true}, now)
		if tooShort == nil != force || paused == nil != force {
			t.Errorf("with force %t, the errors are %v and %v", force, tooShort, paused)
		}
	}
}

func TestLagView_SumsOffsetsAndTakesTheOldestRecord(t *testing.T) {
	now := time.UnixMilli(100_000)
	view := func(rows ...listed) map[partition]listed {
		all := map[partition]listed{}
		for n, row := range rows {
			all[partition{Topic: "t", Partition: int32(n)}] = row
		}
		return all
	}
	v := lagView{now: now, source: view(listed{offset: 9}, listed{offset: 5}, listed{offset: 1}, listed{offset: 1}),
		local:  view(listed{offset: 2}, listed{offset: 4}, listed{offset: 3}, listed{}),
		latest: view(listed{timestampMillis: 97_500}, listed{timestampMillis: 1, err: errOmitted}, listed{})}
	status := TopicStatus{Name: "t", Partitions: 4}
	if problem := v.measure(&status); problem != "" || *status.RecordsBehind != 9 || status.SecondsBehind != nil {
		t.Errorf("with an unknown timestamp, the status is %s, with the problem %q", asJSON(status), problem)
	}
	v.latest[partition{Topic: "t", Partition: 1}] = listed{timestampMillis: 99_000}
	if problem := v.measure(&status); problem != "" || *status.RecordsBehind != 9 || *status.SecondsBehind != 2.5 {
		t.Errorf("the status is %s, with the problem %q", asJSON(status), problem)
	}
	for _, v := range []lagView{{source: view(listed{err: errOmitted})}, {local: view(listed{err: errOmitted})}} {
		if status := (TopicStatus{Name: "t", Partitions: 1}); v.measure(&status) == "" || status.RecordsBehind != nil {
			t.Errorf("an unknown lag is reported as %s", asJSON(status))
		}
	}
}

func TestStatus_ShowsATopicAsCopyingWhileItLags(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.source.write("orders", 0, "a")
		w.source.write("orders", 1, "b")
		w.start(Start{})
		w.source.change(func() { w.source.fetchesStall = true })
		w.source.write("orders", 0, "c")
		w.source.write("orders", 1, "d", "e")
		w.wantStatus(true, "orders following 3")
		time.Sleep(copyingAge)
		w.wantStatus(true, "orders copying 3")
		w.source.change(func() { w.source.fetchesStall = false })
		w.settle()
		w.wantStatus(true, "orders following 0")
		w.want(*w.status().Topics[0].SecondsBehind, "0")

		testkit.Check(t, w.service().Pause(t.Context(), "prod"))
		w.settle()
		for i, want := range []string{statePaused, ""} { // only the coordinator reports the state
			w.want(w.brokers[i].service.Load().Measures()[0].State, want)
		}
	})
}

func TestStatus_NamesTheUsersThatHaveNoPasswordHere(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.source.users = []string{"dave", "bob", "alice", "carol"}
		var op metadata.AlterScramCredentials
		for user, mechanism := range map[string]int8{"alice": 1, "bob": 2} { // SHA-256 and SHA-512
			key := make([]byte, 32*int(mechanism))
			op.Upsertions = append(op.Upsertions, metadata.ScramUpsertion{User: user, Mechanism: mechanism,
				Credential: metadata.ScramCredential{Salt: key, StoredKey: key, ServerKey: key, Iterations: 4096}})
		}
		testkit.Must(w.Do(t.Context(), op))
		w.start(Start{})
		w.want(w.status().UsersWithoutPassword, "carol, dave")
	})
}

func TestLink_FollowsNewPartitionsEpochsAndTopicIDs(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.source.noTopicIDs = true
		w.start(Start{})
		w.source.change(func() {
			orders := w.source.topics["orders"]
			w.source.noTopicIDs, orders.partitions[1].epoch = false, 4
			orders.partitions = append(orders.partitions, &fakePartition{open: map[int64]int64{}})
		})
		w.source.write("orders", 2, "a")
		w.settle()
		w.wantStatus(true, "orders following 0")
		w.want(fmt.Sprint(w.values("orders", 2), w.Image().Partition("orders", 1).LeaderEpoch), "[a] 4")

		changes := 0
		w.locked(func() { w.beforeApply = func(metadata.Operation) { changes++ } })
		requests := w.source.count(kmsg.DescribeConfigs)
		time.Sleep(5 * time.Second)
		w.locked(func() { w.want(changes, "0") })
		if syncs := w.source.count(kmsg.DescribeConfigs) - requests; syncs < 4 || syncs > 5 {
			t.Errorf("an idle link has synced %d times in five intervals", syncs)
		}
	})
}

func TestBeforeSchemaChange_ProtectsOnlyTheSubjectsOfReadOnlyMirrors(t *testing.T) {
	for _, writable := range []bool{false, true} {
		inWorld(t, func(t *testing.T, w *world) {
			w.source.create("audit", 1)
			w.start(Start{Writable: writable})
			testkit.Check(t, w.promote(Promote{Topics: []string{"audit"}, Quiet: "0s"}))
			for subject, protected := range map[string]bool{"orders-key": true, "orders-value": true, "orders": false,
				"audit-value": false, "other-value": false} {
				if _, err := w.service().BeforeSchemaChange(t.Context(), subject); err != nil != (protected && !writable) {
					t.Errorf("%s, with writable %t: %v", subject, writable, err)
				}
			}
		})
	}
}
