package clusterlink

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// The notes of a link: key-value pairs in the cluster metadata, through which brokers share the link's state. The names
// are persisted, so they must not change. A broker ignores notes that it does not know.
//
// Below, "xNote + TOPIC" stands for the note whose name is the prefix xNote followed by a topic name, and the sentence
// describes that note's value.
const (
	// partNote + PART is the result of the latest sync of a part, such as topics or ACLs (see coordinator.go): partOK, or
	// a description of the problem.
	partNote = "part/"
	// unreachableNote is set while the source's metadata cannot be read.
	unreachableNote = "unreachable"
	// brokersNote holds a knownBrokers value as JSON.
	brokersNote = "brokers"
	// rejectedNote + TOPIC is the reason why a selected topic has no mirror.
	rejectedNote = "refused/"
	// waveNote holds the link's patterns and exclusions, as JSON, from when its latest wave was completed (see waves.go).
	waveNote = "wave"
	// promotedNote + TOPIC holds a promotedTopic value as JSON, for each topic of a completed wave. It outlasts the topic.
	promotedNote = "promoted/"
	// absentNote lists the selected topics that get no mirror, because the wave is complete.
	absentNote = "absent"
	// skippedNote lists the source's topics that aren't selected only because their names start with an underscore.
	skippedNote = "skipped"
	// problemNote + BROKER/TOPIC is the reason why that broker makes no progress with the topic.
	problemNote = "trouble/"
	// eventNote + TOPIC is the latest event that the operator should know about.
	eventNote = "event/"
	// tombstonesNote + TOPIC/PARTITION is tombstonesMissedText if the mirror may have missed tombstones, or recopyText if
	// the partition must be copied again.
	tombstonesNote = "tombstones/"
	// lateNote + TOPIC describes what was written at the source after the promotion.
	lateNote = "late/"
	// recoveredNote + TOPIC holds a recoveredOffsets value as JSON.
	recoveredNote = "recovered/"
	// recoveryLockNote is the lock that allows only one Recover call at a time. Its value is its expiration time, in Unix
	// milliseconds.
	recoveryLockNote = "recovering"
	// drainedNote + BROKER/BEGUN is that broker's drainReport for the promotion whose start time is BEGUN.
	drainedNote = "drained/"
	// acceptedNote + BEGUN lists the differences that were accepted for the promotion that started at BEGUN.
	acceptedNote = "accepted/"
	// groupStateNote + GROUP is "STATE" or "STATE: DETAIL".
	groupStateNote = "groupstate/"
	// joinedNote + GROUP is the group's baseline (the per-topic sums of its offsets) at the time when its first member
	// joined in this cluster, or "moved" if the baseline is unknown.
	joinedNote = "group/"
	// committedNote + GROUP is the group's baseline at the time when a non-member first committed offsets in this cluster.
	// If any client did so before the source had the group, it has the sum 0 for each topic of that commit.
	committedNote = "committed/"
	// waitingNote + BROKER/GROUP is the reason why that broker is delaying the join of the group's first member.
	waitingNote = "waiting/"
	// transactionNote + ID holds the movedProducer value, as JSON, of a transactional ID that this cluster's transaction
	// coordinator has not imported yet.
	transactionNote = "transaction/"
	// aclNote + ACL and quotaNote + QUOTA mark the ACLs and quotas that were copied from the source. Only these are
	// deleted when the source no longer has them.
	aclNote, quotaNote = "acl/", "quota/"
	// usersNote lists the source's SCRAM users that have no password here.
	usersNote = "users"
	// schemaConflictNote + SUBJECT/VERSION is the reason why a schema could not be imported unchanged.
	schemaConflictNote = "schema/"
	// localSchemasNote is set if a schema was registered in this cluster before the source's schemas topic was mirrored.
	localSchemasNote = "localschemas"

	// confirmedWithDrain is the value of the metadata.BrokerNote with which a broker confirms that it has seen the link.
	// This value also announces that the broker writes a drainReport for each promotion.
	confirmedWithDrain = "confirmed, drains"
)

const (
	// maxNotesPerWrite limits the number of notes in one metadata change.
	maxNotesPerWrite = 1000
	// maxListed is the maximum number of items that are listed in a message.
	maxListed = 8
	// maxNamesListed is the maximum number of users or topics in a note that lists names.
	maxNamesListed = 50
)

// writeNotes writes the notes that differ from the stored ones. An empty text removes a note.
func (l *link) writeNotes(ctx context.Context, notes map[string]string) error {
	img := l.Node.Image()
	var names []string
	for name, text := range notes {
		if stored, _ := img.LinkNote(l.Name, name); stored != text {
			names = append(names, name)
		}
	}
	for some := range slices.Chunk(names, maxNotesPerWrite) {
		op := metadata.SetLinkNotes{Link: l.Name, Notes: map[string]string{}}
		for _, name := range some {
			op.Notes[name] = notes[name]
		}
		if _, err := l.do(ctx, op); err != nil {
			return err
		}
	}
	return nil
}

// swapNote writes a note only if its current text equals old.
func (l *link) swapNote(ctx context.Context, name, old, text string) error {
	_, err := l.do(ctx, metadata.SetLinkNotes{Link: l.Name, Notes: map[string]string{name: text},
		If: map[string]string{name: old}})
	return err
}

// note returns the text of a note, or "" if there is none.
func (l *link) note(name string) string {
	text, _ := l.Node.Image().LinkNote(l.Name, name)
	return text
}

// replaceNotes returns the changes that make the notes with the given prefix equal to wanted.
func replaceNotes(img *metadata.Image, link, prefix string, wanted map[string]string) map[string]string {
	notes := map[string]string{}
	for name := range img.LinkNotes(link, prefix) {
		notes[prefix+name] = ""
	}
	for name, text := range wanted {
		notes[prefix+name] = text
	}
	return notes
}

// ownNote returns the name prefix of this broker's notes of the given kind.
func (s *Service) ownNote(kind string) string { return brokerPrefix(kind, s.Node.NodeID()) }

func brokerPrefix(kind string, broker int32) string { return kind + strconv.Itoa(int(broker)) + "/" }

// liveBrokerNotes returns the per-broker notes of a kind that unfenced brokers have written. The keys are the note
// names without the kind and the broker ID.
func liveBrokerNotes(img *metadata.Image, link, kind string) map[string]string {
	notes := map[string]string{}
	for _, b := range img.Brokers() {
		if !b.Fenced {
			maps.Copy(notes, img.LinkNotes(link, brokerPrefix(kind, b.ID)))
		}
	}
	return notes
}

func asJSON(v any) string {
	b, _ := json.Marshal(v) // fails only for NaN and infinity; the result is then empty
	return string(b)
}

// firstOf returns at most limit items, followed by an entry that says how many were omitted.
func firstOf(items []string, limit int) []string {
	if len(items) <= limit {
		return items
	}
	return append(items[:limit:limit], fmt.Sprintf("and %d more", len(items)-limit))
}

// summary joins at most maxListed items for a message, and says how many were omitted.
func summary(items []string, separator string) string {
	return strings.Join(firstOf(items, maxListed), separator)
}

// nameList joins at most maxNamesListed names for a note.
func nameList(names []string) string { return strings.Join(firstOf(names, maxNamesListed), ", ") }
