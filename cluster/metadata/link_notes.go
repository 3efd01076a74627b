package metadata

import (
	"slices"
	"strings"
)

// The notes of a link: key-value pairs through which brokers share its state. Only LinkState reads and writes them. The
// names are stored, so they must not change. A broker ignores notes that it does not know.
//
// Below, "xNote + TOPIC" stands for the note whose name is the prefix xNote followed by a topic name, and the sentence
// describes that note's value.
const (
	// brokerNote + BROKER is set once that broker has seen the link. confirmedWithDrain also announces that it writes a
	// DrainReport for each promotion.
	brokerNote, confirmedWithDrain = "broker/", "confirmed, drains"
	// partNote + PART is the result of the latest sync of a part, such as topics or ACLs.
	partNote = "part/"
	// unreachableNote is set while the source's metadata cannot be read.
	unreachableNote = "unreachable"
	// brokersNote holds SourceBrokers as JSON.
	brokersNote = "brokers"
	// rejectedNote + TOPIC is the reason why a selected topic has no mirror.
	rejectedNote = "refused/"
	// tombstonesNote + TOPIC/PARTITION is a MirrorTombstones value.
	tombstonesNote = "tombstones/"
	// schemaConflictNote + SUBJECT/VERSION is the reason why a schema could not be imported unchanged.
	schemaConflictNote = "schema/"
	// localSchemasNote is set if a schema was registered in this cluster before the source's schemas topic was mirrored.
	localSchemasNote = "localschemas"

	// waveNote holds the link's patterns and exclusions, as JSON, from when its latest wave was completed. Format version
	// 17 stores "started" while the next wave has no mirror yet.
	waveNote = "wave"
	// promotedNote + TOPIC holds a promotedTopic as JSON, for each topic of a completed wave. It outlasts the topic.
	promotedNote = "promoted/"

	// drainedNote + BROKER/BEGUN is that broker's DrainReport, as JSON, for the promotion whose start time is BEGUN.
	drainedNote = "drained/"
	// transactionNote + ID holds the MovedProducer, as JSON, of a transactional ID that this cluster's transaction
	// coordinator has not imported yet.
	transactionNote = "transaction/"
	// lateNote + TOPIC describes what was written at the source after the promotion.
	lateNote = "late/"
	// recoveredNote + TOPIC holds RecoveredOffsets as JSON.
	recoveredNote = "recovered/"
	// recoveryLockNote is the expiration time of the RecoveryLock, in Unix milliseconds.
	recoveryLockNote = "recovering"

	// groupStateNote + GROUP is a SourceGroup, as "STATE" or "STATE: DETAIL".
	groupStateNote = "groupstate/"
	// joinedNote + GROUP is the group's Baseline, as JSON, from when its first member joined in this cluster, or "moved"
	// if the baseline is unknown.
	joinedNote = "group/"
	// committedNote + GROUP is the group's Baseline from when a non-member first committed offsets in this cluster. If any
	// client did so before the source had the group, it has the sum 0 for each topic of that commit.
	committedNote = "committed/"
)

// CopiedKind is a kind of note that marks what was copied from the source. Only such entries are deleted when the
// source no longer has them.
type CopiedKind string

// The prefix is followed by the ACL, or by the quota's entity and key, as JSON.
const CopiedACLs, CopiedQuotas CopiedKind = "acl/", "quota/"

// LinkReport is the name, or the start of the name, of notes that only the status shows.
type LinkReport string

const (
	// ReportAbsent lists the selected topics that get no mirror, because the wave is complete.
	ReportAbsent LinkReport = "absent"
	// ReportSkipped lists the source's topics that aren't selected only because their names start with an underscore.
	ReportSkipped LinkReport = "skipped"
	// ReportUsers lists the source's SCRAM users that have no password here.
	ReportUsers LinkReport = "users"
	// ReportEvent + TOPIC is the latest event that the operator should know about.
	ReportEvent LinkReport = "event/"
	// ReportAccepted + BEGUN lists the differences that were accepted for the promotion that started at BEGUN.
	ReportAccepted LinkReport = "accepted/"
	// ReportProblem + BROKER/TOPIC is the reason why that broker makes no progress with the topic.
	ReportProblem LinkReport = "trouble/"
	// ReportWaiting + BROKER/GROUP is the reason why that broker is delaying the join of the group's first member.
	ReportWaiting LinkReport = "waiting/"
)

// Of returns the part of a kind of report that one broker writes.
func (r LinkReport) Of(broker int32) LinkReport { return r + LinkReport(numberKey(broker)) + "/" }

// BrokerNote returns the name of the note with which a broker confirms that it supports links.
func BrokerNote(broker int32) string { return brokerNote + numberKey(broker) }

func noteResource(link, name string) ConfigResource { return resourceLinkNote.named(link + "/" + name) }

// isNote returns the function that selects a table's notes, given their names or prefixes.
func isNote(kinds ...string) func(resource, key string) bool {
	return func(resource, key string) bool {
		_, name, _ := strings.Cut(resource, "/")
		if slash := strings.IndexByte(name, '/'); slash >= 0 {
			name = name[:slash+1]
		}
		return key == noteKey && slices.Contains(kinds, name)
	}
}

// LinkNote returns the stored text of one of a link's notes. LinkState has its meaning.
func (i *Image) LinkNote(link, name string) (text string, ok bool) {
	text, ok = i.Configs(noteResource(link, name))[noteKey]
	return text, ok
}

// LinkNotes returns a link's notes whose names start with prefix, keyed by the name without the prefix.
func (i *Image) LinkNotes(link, prefix string) map[string]string {
	notes, whole := map[string]string{}, link+"/"+prefix
	for name, row := range i.rowsOf(resourceLinkNote) {
		if rest, found := strings.CutPrefix(name, whole); found {
			notes[rest] = row.texts[noteKey]
		}
	}
	return notes
}
