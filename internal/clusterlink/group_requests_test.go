package clusterlink

import (
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestActiveAtSource_TrustsOnlyAClearResponse(t *testing.T) {
	withScriptedLink(t, Start{}, func(t *testing.T, l *scriptedLink) {
		l.w.source.commit("other", "orders", 0, 1).members = 1
		group := l.w.source.commit("g", "orders", 0, 1)
		type described = kmsg.DescribeGroupsResponse
		code := func(e *kerr.Error) func(kmsg.Response) error {
			return onResponse(func(r *described) { r.Groups[0] = kmsg.DescribeGroupsResponseGroup{ErrorCode: e.Code} })
		}
		for name, c := range map[string]struct {
			members int
			script  func(kmsg.Response) error
			active  bool
			err     error
		}{
			"empty": {0, nil, false, nil}, "with a member": {1, nil, true, nil},
			"not classic, empty":  {0, code(kerr.GroupIDNotFound), false, nil},
			"not classic, active": {1, code(kerr.GroupIDNotFound), true, nil},
			"loading":             {1, code(kerr.CoordinatorLoadInProgress), false, kerr.CoordinatorLoadInProgress},
			"denied":              {1, code(kerr.GroupAuthorizationFailed), false, kerr.GroupAuthorizationFailed},
			"omitted":             {1, onResponse(func(r *described) { r.Groups = nil }), false, errOmitted},
			"failed":              {1, failingRequests(kmsg.DescribeGroups, errRefused), false, errRefused},
			"needs no listing":    {1, failingRequests(kmsg.ListGroups, errRefused), true, nil},
		} {
			group.members, l.fromSource = c.members, c.script
			active, err := l.activeAtSource(t.Context(), "g")
			expect.Equal(t, name, active, c.active)
			expect.ErrorIs(t, name, err, c.err)
		}
	})
}

func TestTryMove_RecordsOnlyGroupsThatTheSourceHas(t *testing.T) {
	withScriptedLink(t, Start{}, func(t *testing.T, l *scriptedLink) {
		l.w.source.create("_other", 1)
		l.w.source.commit("idle", "orders", 0, 1)
		l.w.source.commit("elsewhere", "_other", 0, 1).members = 1
		l.w.source.commit("both", "_other", 0, 1).members = 1
		l.w.source.commit("both", "orders", 0, 1)
		l.w.source.commit("unstable", "orders", 0, 1).unstable = true
		l.w.source.groups["starting"] = &fakeGroup{members: 1}
		l.setNote(groupStateNote+"expired", groupSynced)
		for group, want := range map[string]struct {
			waits, local bool
			note         string
		}{"idle": {false, false, `{"orders":1}`}, "new": {false, true, ""}, "elsewhere": {false, true, ""},
			"both":     {true, false, ""},
			"unstable": {true, false, ""}, "starting": {true, false, ""}, "expired": {false, true, ""}} {
			for range 2 { // another broker may have recorded the move
				waits := l.tryMove(t.Context(), group, changelogEnds{}) != ""
				mayJoin := l.moves.presenceOf(group) == notAtSource
				expect.Equal(t, group, []any{waits, mayJoin, l.note(joinedNote + group), l.awaitsOffsets(group)},
					[]any{want.waits, want.local, want.note, want.waits})
			}
		}
		expect.Equal(t, "offsets are current", []bool{l.RefreshOffsets(t.Context(), []string{"both"}),
			l.RefreshOffsets(t.Context(), []string{"both", "unstable"})},
			[]bool{true, false})
		l.setNote(groupStateNote+"new", groupSynced)
		expect.Equal(t, "a local group that has appeared at the source", l.awaitsOffsets("new"), true)
		l.toController = func(metadata.Operation) error { return errRefused }
		expect.Equal(t, "waits for the controller", l.tryMove(t.Context(), "new", changelogEnds{}) != "", true)
		l.Ending = true
		expect.Equal(t, "offsets of a link that is ending", l.awaitsOffsets("new"), false)
	})
}

func TestHoldsJoin_LimitsAndAbandonsMoves(t *testing.T) {
	withScriptedLink(t, Start{}, func(t *testing.T, l *scriptedLink) {
		l.w.source.commit("g", "orders", 0, 1).members = 1
		moving := func() int {
			synctest.Wait()
			l.moves.mu.Lock()
			defer l.moves.mu.Unlock()
			return len(l.moves.joining)
		}
		l.setNote(groupStateNote+"g", groupSynced)
		var writes atomic.Int64
		l.toController = func(metadata.Operation) error { writes.Add(1); return nil }
		expect.Equal(t, "held", []bool{l.HoldsJoin("g"), l.HoldsJoin("g")}, []bool{true, true})
		time.Sleep(abandonedAfter)
		expect.Equal(t, "moves, writes, has a reason", []any{moving(), int(writes.Load()),
			l.note(l.ownNote(waitingNote)+"g") != ""}, []any{1, 1, true})
		time.Sleep(2 * moveInterval)
		expect.Equal(t, "after it is abandoned", []any{moving(), l.note(l.ownNote(waitingNote) + "g")}, []any{0, ""})
		for i := range maxMoves {
			l.moves.joining[fmt.Sprint(i)] = time.Time{}
		}
		expect.Equal(t, "at the limit",
			[]any{l.HoldsJoin("new"), l.HoldsJoin("0"), moving(), l.moves.joining["0"].IsZero()},
			[]any{true, true, maxMoves, false})
		l.links.Store(&map[string]*link{})
		l.setNote(joinedNote+"g", "moved")
		expect.Equal(t, "before the link runs", l.HoldsJoin("g"), true)
	})
}

func TestBeforeCommit_asks_the_source_once_and_records_only_its_groups(t *testing.T) {
	withScriptedLink(t, Start{}, func(t *testing.T, l *scriptedLink) {
		l.w.source.commit("g", "orders", 0, 1)
		l.w.source.groups["starting"] = &fakeGroup{members: 1}
		commit := func(group string) (requests int) {
			before := l.w.source.count(kmsg.OffsetFetch)
			testkit.Check(t, l.BeforeCommit(t.Context(), group, "orders"))
			return l.w.source.count(kmsg.OffsetFetch) - before
		}
		expect.Equal(t, "requests", []int{commit("g"), commit("g"), commit("starting"), commit("starting")},
			[]int{1, 0, 1, 0})
		expect.Equal(t, "notes", l.w.Image().LinkNotes("prod", committedNote), map[string]string{"g": `{"orders":1}`})
		expect.Equal(t, "a commit lets members join", l.w.joinsAt(l.Service, "starting", time.Second), false)

		expect.Equal(t, "a local group joins", l.w.joinsAt(l.Service, "new", time.Second), true)
		commit("new")
		expect.Equal(t, "a commit holds members again", l.HoldsJoin("new"), false)
	})
}

func TestSyncGroups_ReportsWhatItCannotSee(t *testing.T) {
	withScriptedLink(t, Start{}, func(t *testing.T, l *scriptedLink) {
		source := l.w.source
		source.create("_other", 1)
		source.commit("zero", "orders", 0, 0)
		source.commit("none", "orders", 0, -1)
		source.commit("beyond", "orders", 7, 1)
		source.commit("share", "_other", 0, 1).share = true
		sync := func() (groupSync, error) { return l.syncGroups(t.Context(), []string{"orders"}, groupSyncOptions{}) }
		expect.Equal(t, "groups", testkit.Must(sync()),
			groupSync{states: map[string]GroupStatus{"zero": {State: groupSynced}}})
		type shareOffsets = kmsg.DescribeShareGroupOffsetsResponse
		for _, l.fromSource = range []func(kmsg.Response) error{failingRequests(kmsg.DescribeShareGroupOffsets, errRefused),
			onResponse(func(r *shareOffsets) { r.Groups = nil }),
			onResponse(func(r *shareOffsets) { r.Groups[0].ErrorCode = 1 })} {
			expect.Equal(t, "a share group that may read the topic", testkit.Must(sync()).states["share"].State,
				groupNotCopied)
		}
		source.denyOtherGroups = true
		for code, hidden := range map[int16]bool{0: false, kerr.SecurityDisabled.Code: false,
			kerr.ClusterAuthorizationFailed.Code: true} {
			l.fromSource = onResponse(func(r *kmsg.DescribeACLsResponse) { r.ErrorCode = code })
			expect.Equal(t, fmt.Sprint("hidden after ", code), testkit.Must(sync()).hidden, hidden)
		}
		l.fromSource = failingRequests(kmsg.DescribeACLs, errRefused)
		expect.Equal(t, "hidden without a response", testkit.Must(sync()).hidden, true)
		l.fromSource, l.fromCluster = nil, onResponse(func(r *kmsg.OffsetFetchResponse) { r.Groups = nil })
		_, err := sync()
		expect.ErrorIs(t, "the local offsets are unknown", err, errOmitted)

		l.setNote(groupStateNote+"old", groupSynced)
		expect.Equal(t, "an incomplete sync", []bool{l.syncAll(t.Context(), false), l.state().KnowsGroup("old")},
			[]bool{true, true})
		l.fromCluster = failingRequests(kmsg.OffsetFetch, kerr.NotCoordinator)
		expect.Equal(t, "one to repeat soon", l.syncAll(t.Context(), false), false)
		l.fromCluster = nil
		expect.Equal(t, "a complete one", []bool{l.syncAll(t.Context(), false), l.state().KnowsGroup("old")},
			[]bool{true, false})
	})
}

func TestMirroredRanges_LooksUpTheSourcesStartOnlyForUnreadRecords(t *testing.T) {
	withScriptedLink(t, Start{}, func(t *testing.T, l *scriptedLink) {
		l.w.source.topics["orders"].partitions[0].start = 1
		l.fromCluster = onResponse(func(r *kmsg.ListOffsetsResponse) { r.Topics[0].Partitions[0].Offset = 5 })
		ranges := func(tp partition, offsets ...int64) map[partition]mirroredRange {
			groups := map[string]*copiedGroup{}
			for i, offset := range offsets {
				groups[fmt.Sprint(i)] = &copiedGroup{groupView: groupView{source: groupOffsets{tp: {offset: offset}}}}
			}
			ranges, _ := l.mirroredRanges(t.Context(), groups)
			return ranges
		}
		expect.Equal(t, "at the start", ranges(ordersZero, 5, 6)[ordersZero], mirroredRange{0, 5, 5, false})
		for range 8 { // in any order of the groups
			expect.Equal(t, "below it", ranges(ordersZero, 6, 4, 7)[ordersZero], mirroredRange{1, 5, 5, false})
		}
		l.promoteOrders()
		expect.Equal(t, "promoted", ranges(ordersOne, 1), map[partition]mirroredRange{ordersOne: {end: 2, sealed: true}})
		expect.Equal(t, "a partition that was added later", len(ranges(partition{Topic: "orders", Partition: 2}, 1)), 0)
	})
}

func TestGroupStatuses_ShowMovesSinceTheLatestSync(t *testing.T) {
	withScriptedLink(t, Start{}, func(t *testing.T, l *scriptedLink) {
		testkit.Check(t, l.writeNotes(t.Context(),
			map[string]string{groupStateNote + "a": groupSynced, groupStateNote + "b": groupSynced,
				joinedNote + "b": "{}", groupStateNote + "c": groupBehind, committedNote + "c": "{}",
				groupStateNote + "d": groupConflict,
				joinedNote + "d":     "{}", l.ownNote(waitingNote) + "d": "x", l.ownNote(waitingNote) + "e": "x"}))
		expect.Equal(t, "groups", groupStatuses(l.w.Image(), "prod"),
			[]GroupStatus{{"a", groupSynced, ""}, {"b", groupMoved, ""},
				{"c", groupMoved, ""}, {"d", groupConflict, ""}, {"e", groupWaiting, "x"}})
	})
}
