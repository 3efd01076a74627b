package clusterlink

import (
	"fmt"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/mapkeys"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/released"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// The values in the form of the notes.
var (
	formBrokers   = knownBrokers{From: []string{"s1:9092"}, Addresses: map[int32]string{0: "s1:9092", 1: "s2:9092"}}
	formRecovered = recoveredOffsets{SealedMillis: 9, Next: []int64{3, 2}, Producers: []int64{1001}, Ends: []int64{2, 2}}
	formProducer  = movedProducer{ID: 7, Epoch: 3, TimeoutMillis: 60_000}
	formDrain     = drainReport{Offsets: 4, DirectWriteMillis: 5}
	formGroups    = map[string]GroupStatus{"a": {State: groupSynced}, "b": {State: groupBehind, Detail: "why: detail"},
		"c": {State: groupMoved}, "d": {State: groupNotChecked}, "e": {State: groupUnread, Detail: "detail"},
		"f": {State: groupAhead, Detail: "detail"}, "g": {State: groupConflict, Detail: "detail"},
		"h": {State: groupNotCopied, Detail: "detail"}}
)

const (
	formACL = `{"ResourceType":2,"PatternType":3,"Name":"orders","Principal":"User:0","Host":"*","Operation":3,` +
		`"Permission":3}`
	formQuota = `{"Entity":[{"Type":"user","Name":"alice"}],"Key":"consumer_byte_rate"}`
)

func notesOfEveryKind() map[string]string {
	notes := map[string]string{
		metadata.BrokerNote(1):                  confirmedWithDrain,
		partNote + partTopics:                   partOK,
		partNote + partACLs:                     notChecked + ": the topics could not be synced",
		unreachableNote:                         "true",
		brokersNote:                             asJSON(formBrokers),
		rejectedNote + "mine":                   reasonSameTopic,
		waveNote:                                asJSON([][]string{{"o.*"}, {"other"}}),
		promotedNote + "orders":                 asJSON(promotedTopic{metadata.TopicID{1, 15: 2}, 9}),
		absentNote:                              nameList([]string{"audit", "stock"}),
		skippedNote:                             nameList([]string{"_a", "_b"}),
		brokerPrefix(problemNote, 1) + "orders": "the topic does not exist at the source",
		eventNote + "orders":                    "2000-01-01T02:00:15Z recovered 1 late record",
		tombstonesNote + "orders/0":             tombstonesMissedText,
		tombstonesNote + "orders/1":             recopyText,
		lateNote + "orders":                     "1 offsets are only at the source (partition 0: 2 to 2)",
		recoveredNote + "orders":                asJSON(formRecovered),
		recoveryLockNote:                        "946684803545",
		brokerPrefix(drainedNote, 1) + "8":      asJSON(formDrain),
		acceptedNote + "8":                      "one difference\nanother",
		joinedNote + "c":                        asJSON(baseline{"orders": 2, "stock": 0}),
		joinedNote + "unreachable":              "moved",
		committedNote + "g":                     asJSON(baseline{"orders": 1}),
		committedNote + "own":                   asJSON(baseline{"orders": 0}),
		brokerPrefix(waitingNote, 2) + "a":      "the group still has members at the source",
		transactionNote + "txn":                 asJSON(formProducer),
		aclNote + formACL:                       "copied",
		quotaNote + formQuota:                   "200",
		usersNote:                               nameList([]string{"alice", "bob"}),
		schemaConflictNote + "other/1":          "version 1 of other has ID 2 at the source",
		localSchemasNote:                        "true",
	}
	for name, g := range formGroups {
		notes[groupStateNote+name] = g.String()
	}
	return notes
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
	notes, kinds := releasedNotes(t, notesOfEveryKind()), map[string]bool{}
	for name := range notes {
		kind, _, _ := strings.Cut(name, "/")
		kinds[kind] = true
	}
	expect.Equal(t, "number of kinds", len(kinds), 27)

	withScriptedLink(t, Start{}, func(t *testing.T, l *scriptedLink) {
		l.promoteOrders()
		testkit.Check(t, l.writeNotes(t.Context(), notes))

		wave := l.completedWave(l.w.Image())
		expect.Equal(t, "the wave", []bool{wave.selects("offers"), wave.selects("other"),
			wave.covers("orders", sourceTopic{id: metadata.TopicID{1, 15: 2}})}, []bool{true, false, true})
		expect.Equal(t, "unreachable", l.knownUnreachable(), true)
		expect.Equal(t, "brokers", l.newSource(l.Link).knownBrokers(), &formBrokers)
		for name, want := range formGroups {
			expect.Equal(t, "state of group "+name, l.storedState(name), want)
		}
		for group, want := range map[string]baseline{"c": {"orders": 2, "stock": 0}, "g": {"orders": 1}, "unreachable": nil} {
			moved, b := l.baselineOf(group)
			expect.Equal(t, "move of group "+group, []any{moved, b}, []any{true, want})
		}
	})
}
