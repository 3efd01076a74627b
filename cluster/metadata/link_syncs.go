package metadata

import (
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/storage"
)

// This file has the part of LinkState that tells what the link has found at its source, and has copied from there.

// Confirm records that a broker has seen the link, and therefore treats its mirror topics as read-only.
func (s LinkState) Confirm(broker int32) LinkChange {
	return setNote(BrokerNote(broker), confirmedWithDrain)
}

// IsConfirmedBy reports whether a broker has confirmed that it supports links.
func (s LinkState) IsConfirmedBy(broker int32) bool { return s.note(BrokerNote(broker)) != "" }

// The result of a part's sync is SyncOK, or describes a problem.
const (
	// SyncOK is the result of a part that is the same in both clusters.
	SyncOK = "ok"
	// SyncNotChecked starts the result of a part that was not compared with the source.
	SyncNotChecked = "not checked"
)

// SyncResult returns the result of a part's latest sync, or "" if it has none.
func (s LinkState) SyncResult(part string) string { return s.note(partNote + part) }

// SyncResults returns the result of each part that has one.
func (s LinkState) SyncResults() map[string]string { return s.notes(partNote) }

// AwaitsSync reports whether a part has no result, or has yet to be compared with a source that may be reachable.
func (s LinkState) AwaitsSync(part string) bool {
	result := s.SyncResult(part)
	return result == "" || strings.HasPrefix(result, SyncNotChecked) && !s.IsSourceUnreachable()
}

// AwaitsConfirmations reports whether a part's sync failed because a broker had not confirmed the link yet.
func (s LinkState) AwaitsConfirmations(part string) bool {
	return strings.Contains(s.SyncResult(part), kerr.UnsupportedVersion.Message)
}

// RecordSync stores the result of a part's sync.
func (s LinkState) RecordSync(part, result string) LinkChange { return setNote(partNote+part, result) }

// SkipSync records why a part was not compared with the source.
func (s LinkState) SkipSync(part, why string) LinkChange {
	return s.RecordSync(part, SyncNotChecked+": "+why)
}

// ForgetSyncs removes the results of all parts.
func (s LinkState) ForgetSyncs() LinkChange {
	c := s.replaceNotes(partNote, nil)
	c.atomic = true
	return c
}

// SourceBrokers holds the broker addresses that a source with several brokers has advertised. They are used as
// additional bootstrap addresses. From holds the link's own bootstrap addresses at that time; if those change, the
// stored addresses are ignored.
type SourceBrokers struct {
	From      []string         `json:"from"`
	Addresses map[int32]string `json:"addresses"`
}

var sourceBrokersTable = &table[SourceBrokers]{kind: resourceLinkNote, holds: isNote(brokersNote),
	encode: encodeJSON[SourceBrokers], decode: decodeJSON[SourceBrokers]}

// SourceBrokers returns the brokers that were found with these bootstrap addresses, or nil.
func (s LinkState) SourceBrokers(from []string) *SourceBrokers {
	stored, ok := sourceBrokersTable.ofLink(s, brokersNote)
	if !ok || !slices.Equal(stored.From, from) {
		return nil
	}
	return &SourceBrokers{slices.Clone(stored.From), maps.Clone(stored.Addresses)}
}

// IsSourceUnreachable reports whether the latest sync failed to read the source's metadata.
func (s LinkState) IsSourceUnreachable() bool { return s.note(unreachableNote) != "" }

// LoseSource records that the source's metadata cannot be read.
func (s LinkState) LoseSource() LinkChange { return setNote(unreachableNote, "true") }

// ReachSource records that the source's metadata was read. If brokers is nil, the stored ones are kept.
func (s LinkState) ReachSource(brokers *SourceBrokers) LinkChange {
	c := setNote(unreachableNote, "")
	if brokers != nil {
		c.notes[brokersNote] = sourceBrokersTable.encode(*brokers)
	}
	return c
}

// Rejection returns the reason why a selected topic has no mirror, or "".
func (s LinkState) Rejection(topic string) string { return s.note(rejectedNote + topic) }

// Rejections returns each Rejection, by topic.
func (s LinkState) Rejections() map[string]string { return s.notes(rejectedNote) }

// RejectTopics replaces the Rejections.
func (s LinkState) RejectTopics(reasons map[string]string) LinkChange {
	return s.replaceNotes(rejectedNote, reasons)
}

// MirrorTombstones is set while a compacted mirror may have keys that were deleted at the source, or lack values
// that count again after a rollback there.
type MirrorTombstones string

const (
	// TombstonesMissed means that the source may have removed tombstones before they were mirrored, or has lost
	// records in whose favor compaction may have removed others.
	TombstonesMissed MirrorTombstones = "missed"
	// TombstonesRecopy means that the partition must therefore be copied again.
	TombstonesRecopy MirrorTombstones = "recopy"
)

var mirrorTombstonesTable = &table[MirrorTombstones]{kind: resourceLinkNote, holds: isNote(tombstonesNote),
	encode: func(t MirrorTombstones) string { return string(t) },
	decode: func(c storedConfig) (MirrorTombstones, bool) {
		t := MirrorTombstones(c.text)
		return t, t == TombstonesMissed || t == TombstonesRecopy
	}}

func tombstonesNoteOf(tp storage.TopicPartition) string {
	return tombstonesNote + tp.Topic + "/" + numberKey(tp.Partition)
}

// Tombstones returns the partitions whose keys may differ from the source's.
func (s LinkState) Tombstones() map[storage.TopicPartition]MirrorTombstones {
	all := map[storage.TopicPartition]MirrorTombstones{}
	for name := range s.notes(tombstonesNote) {
		topic, number, _ := strings.Cut(name, "/")
		partition, _ := parseInt32(number) // tombstonesNoteOf wrote it
		tp := storage.TopicPartition{Topic: topic, Partition: partition}
		all[tp], _ = mirrorTombstonesTable.ofLink(s, tombstonesNote+name)
	}
	return all
}

// MissTombstones records that a partition's keys may differ from the source's.
func (s LinkState) MissTombstones(tp storage.TopicPartition) LinkChange {
	return setNote(tombstonesNoteOf(tp), mirrorTombstonesTable.encode(TombstonesMissed))
}

// RequestRecopies makes the partitions' leaders copy all Tombstones again.
func (s LinkState) RequestRecopies() LinkChange {
	c := LinkChange{notes: map[string]string{}, atomic: true}
	for tp := range s.Tombstones() {
		c.notes[tombstonesNoteOf(tp)] = mirrorTombstonesTable.encode(TombstonesRecopy)
	}
	return c
}

// StartRecopy records that a partition has discarded the records whose keys may have differed.
func (s LinkState) StartRecopy(tp storage.TopicPartition) LinkChange {
	return setNote(tombstonesNoteOf(tp), "")
}

// Copied returns the ACLs or quotas that were copied from the source, with their values.
func (s LinkState) Copied(kind CopiedKind) map[string]string { return s.notes(string(kind)) }

// RecordCopied changes some entries of Copied. An empty value means that the copy was deleted.
func (s LinkState) RecordCopied(kind CopiedKind, entries map[string]string) LinkChange {
	return setNotes(string(kind), entries)
}

// HasLocalSchemas reports whether a schema was registered here before the source's schemas topic was mirrored.
func (s LinkState) HasLocalSchemas() bool { return s.note(localSchemasNote) != "" }

// KeepLocalSchemas sets HasLocalSchemas.
func (s LinkState) KeepLocalSchemas() LinkChange { return setNote(localSchemasNote, "true") }

// HasSchemaConflict reports whether a version, given as SUBJECT/VERSION, could not be imported unchanged.
func (s LinkState) HasSchemaConflict(version string) bool {
	return s.note(schemaConflictNote+version) != ""
}

// SchemaConflicts returns the reason for each such version.
func (s LinkState) SchemaConflicts() map[string]string { return s.notes(schemaConflictNote) }

// AddSchemaConflicts adds to the SchemaConflicts.
func (s LinkState) AddSchemaConflicts(reasons map[string]string) LinkChange {
	return setNotes(schemaConflictNote, reasons)
}
