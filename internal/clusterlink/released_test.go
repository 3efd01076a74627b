package clusterlink

import (
	"fmt"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/internal/base/mapkeys"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/released"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// The values in the form of the notes.
var (
	formSourceID = metadata.TopicID{1, 15: 2}
	formBrokers  = metadata.SourceBrokers{From: []string{"s1:9092"},
		Addresses: map[int32]string{0: "s1:9092", 1: "s2:9092"}}
	formRecovered = metadata.RecoveredOffsets{SealedMillis: 9, Next: []int64{3, 2},
		Producers: []int64{1001}, Ends: []int64{2, 2}}
	formProducer = metadata.MovedProducer{ID: 7, Epoch: 3, TimeoutMillis: 60_000}
	formDrain    = metadata.DrainReport{Offsets: 4, DirectWriteMillis: 5}
	formGroups   = map[string]metadata.SourceGroup{
		"a": {State: groupSynced}, "b": {State: groupBehind, Detail: "why: detail"},
		"c": {State: groupMoved}, "d": {State: notChecked}, "e": {State: groupUnread, Detail: "detail"},
		"f": {State: groupAhead, Detail: "detail"}, "g": {State: groupConflict, Detail: "detail"},
		"h": {State: groupNotCopied, Detail: "detail"}}
)

const (
	formACL = `{"ResourceType":2,"PatternType":3,"Name":"orders","Principal":"User:0","Host":"*","Operation":3,` +
		`"Permission":3}`
	formQuota = `{"Entity":[{"Type":"user","Name":"alice"}],"Key":"consumer_byte_rate"}`
)

// writeEveryNote stores a note of each kind through its transition, in a link that has no others.
func writeEveryNote(t *testing.T) map[string]string {
	l := metadata.Link{Name: "prod", Topics: []string{"o.*"}, Exclude: []string{"other"}}
	img := formImage(t, l)
	change := func(changes ...metadata.LinkChange) {
		for _, op := range testkit.Must(metadata.JoinChanges(changes...).Operations(img.LinkState("prod"))) {
			img, _ = metadatatest.Apply(t, img, testkit.Must(op.Decide(img, metadata.Env{})).Records...)
		}
	}

	change(img.LinkState("prod").MissTombstones(ordersOne))
	s := img.LinkState("prod")
	change(s.RequestRecopies(), s.MissTombstones(ordersZero), s.Confirm(1),
		s.RecordSync(partTopics, metadata.SyncOK), s.SkipSync(partACLs, "the topics could not be synced"),
		s.ReachSource(&formBrokers), s.LoseSource(), s.RejectTopics(map[string]string{"mine": reasonSameTopic}),
		s.RecordCopied(metadata.CopiedACLs, map[string]string{formACL: "copied"}),
		s.RecordCopied(metadata.CopiedQuotas, map[string]string{formQuota: "200"}),
		s.AddSchemaConflicts(map[string]string{"other/1": "version 1 of other has ID 2 at the source"}),
		s.KeepLocalSchemas(), s.CompleteWave(l, true))
	change(s.Drain(1, map[int64]metadata.DrainReport{8: formDrain}), s.OfferProducer("txn", formProducer),
		s.SeeLateRecords("orders", "1 offsets are only at the source (partition 0: 2 to 2)"),
		s.AdvanceRecovery("orders", formRecovered), s.LockRecovery(0, metadata.RecoveryLock{UntilMillis: 946684803545}))
	change(s.RecordGroups(formGroups), s.JoinGroup("c", metadata.Baseline{"orders": 2, "stock": 0}),
		s.JoinGroup("unreachable", nil), s.CommitGroup("g", metadata.Baseline{"orders": 1}),
		s.AddOwnGroup("own", metadata.Baseline{"orders": 0}))
	change(s.SetReport(metadata.ReportAbsent, "", nameList([]string{"audit", "stock"})),
		s.SetReport(metadata.ReportSkipped, "", nameList([]string{"_a", "_b"})),
		s.SetReport(metadata.ReportUsers, "", nameList([]string{"alice", "bob"})),
		s.SetReport(metadata.ReportEvent, "orders", "2000-01-01T02:00:15Z recovered 1 late record"),
		s.SetReport(metadata.ReportAccepted, "8", "one difference\nanother"),
		s.SetReport(metadata.ReportProblem.Of(1), "orders", "the topic does not exist at the source"),
		s.SetReport(metadata.ReportWaiting.Of(2), "a", "the group still has members at the source"))
	return img.LinkNotes("prod", "")
}

// formImage returns an image with a link whose only topic is promoted, and with further notes.
func formImage(t *testing.T, l metadata.Link, notes ...map[string]string) *metadata.Image {
	img, env := metadatatest.Image(t, 1), metadatatest.Env()
	env.Static, env.NowMillis = metadatatest.Static(t), formRecovered.SealedMillis
	s, orders := img.LinkState("prod"), []string{"orders"}
	ops := []metadata.Operation{metadata.SetLink{Link: l, New: true},
		metadata.SetLinkNotes{Link: "prod", Notes: map[string]string{metadata.BrokerNote(1): "confirmed"}},
		metadata.FollowTopics{Link: "prod",
			Topics: []metadata.SourceTopic{{Name: "orders", ID: formSourceID, LeaderEpochs: []int32{0, 0}}}},
		s.BeginPromotion(orders, metadata.Promotion{}),
		s.SealTopics([]metadata.MovedTopic{{Name: "orders", Ends: formRecovered.Ends}}, metadata.Promotion{}),
		s.FinishPromotion(orders)}
	for _, some := range notes {
		ops = append(ops, metadata.SetLinkNotes{Link: "prod", Notes: some})
	}
	for _, op := range ops {
		img, _ = metadatatest.Apply(t, img, testkit.Must(op.Decide(img, env)).Records...)
	}
	return img
}

// releasedNotes compares the notes that this version has written with the form, and returns the form's.
func releasedNotes(t *testing.T, written map[string]string) map[string]string {
	var form []byte
	for _, name := range mapkeys.Sorted(written) {
		form = fmt.Appendf(form, "%q %q\n", name, written[name])
	}
	notes := map[string]string{}
	for line := range strings.Lines(string(released.Form(t, "notes.txt", form))) {
		var name, text string
		testkit.Must(fmt.Sscanf(line, "%q %q", &name, &text))
		notes[name] = text
	}
	return notes
}

func TestReleased_link_notes_keep_their_form(t *testing.T) {
	for _, value := range []any{formBrokers, formRecovered, formProducer, formDrain} {
		released.Filled(t, value)
	}
	notes, kinds := releasedNotes(t, writeEveryNote(t)), map[string]bool{}
	for name := range notes {
		kind, _, _ := strings.Cut(name, "/")
		kinds[kind] = true
	}
	expect.Equal(t, "number of kinds", len(kinds), 27)

	img := formImage(t, metadata.Link{Name: "prod"}, notes)
	expect.Equal(t, "undecodable notes", img.NewlyUndecodable(&metadata.Image{}, img.FullDelta()), nil)

	s := img.LinkState("prod")
	both := func(first, second any) []any { return []any{first, second} }
	for what, c := range map[string]struct{ got, want any }{
		"confirmation":    {both(s.IsConfirmedBy(1), s.ReportsDrains(1)), both(true, true)},
		"syncs":           {both(s.SyncResult(partTopics), s.AwaitsSync(partACLs)), both(metadata.SyncOK, false)},
		"unreachable":     {s.IsSourceUnreachable(), true},
		"brokers":         {s.SourceBrokers(formBrokers.From), &formBrokers},
		"other bootstrap": {s.SourceBrokers([]string{"other:1"}) == nil, true},
		"rejection":       {s.Rejection("mine"), reasonSameTopic},
		"tombstones": {both(s.Tombstones()[ordersZero], s.Tombstones()[ordersOne]),
			both(metadata.TombstonesMissed, metadata.TombstonesRecopy)},
		"ACLs":             {s.Copied(metadata.CopiedACLs), map[string]string{formACL: "copied"}},
		"quotas":           {s.Copied(metadata.CopiedQuotas), map[string]string{formQuota: "200"}},
		"schemas":          {both(s.HasLocalSchemas(), s.HasSchemaConflict("other/1")), both(true, true)},
		"wave":             {s.Wave(), metadata.WaveComplete},
		"wave's patterns":  {both(s.WavePatterns()), both([]string{"o.*"}, []string{"other"})},
		"wave's topic":     {both(s.WaveSourceID("orders")), both(formSourceID, true)},
		"drain":            {both(s.DrainReport(1, metadata.Promotion{BegunMillis: 8})), both(formDrain, true)},
		"producers":        {s.PendingProducers(), map[string]*metadata.MovedProducer{"txn": &formProducer}},
		"late topics":      {mapkeys.Sorted(s.LateTopics()), []string{"orders"}},
		"recovered":        {s.Recovered("orders", 2), formRecovered},
		"groups":           {s.Groups(), formGroups},
		"joined":           {both(s.Baseline("c")), both(metadata.Baseline{"orders": 2, "stock": 0}, true)},
		"without baseline": {both(s.Baseline("unreachable")), both(metadata.Baseline(nil), true)},
		"committed":        {both(s.Baseline("g")), both(metadata.Baseline{"orders": 1}, true)},
		"own groups":       {both(s.IsOwnGroup("own"), s.IsOwnGroup("g")), both(true, false)},
	} {
		expect.Equal(t, what, c.got, c.want)
	}
}
