package metadata

import (
	"iter"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/internal/base/mapkeys"
)

// A wave is the migration of the topics that a link selects. It is complete once the operator has promoted them all,
// and stays complete if they are deleted. The next wave starts when a topic that it didn't select gets a mirror.
//
//	FirstWave, LaterWave   CompleteWave   WaveComplete
//	WaveComplete           a new mirror   LaterWave
//	any, without topics    StartOver      FirstWave

// WaveStage is how far a link's migration has come.
type WaveStage int

const (
	// FirstWave is the stage of a link that has no record of a completed wave.
	FirstWave WaveStage = iota
	// LaterWave is a wave in progress that follows a completed one.
	LaterWave
	// WaveComplete means that the migration is over.
	WaveComplete
)

// storedWave is the value of the waveNote.
type storedWave struct {
	completed       bool
	topics, exclude []string
}

// promotedTopic is the value of a promotedNote.
type promotedTopic struct {
	SourceID     TopicID `json:"sourceId"`
	SealedMillis int64   `json:"sealedMillis"`
}

var (
	waveTable = &table[storedWave]{kind: resourceLinkNote, holds: isNote(waveNote), decode: decodeWave,
		encode: func(w storedWave) string { return encodeJSON([2][]string{w.topics, w.exclude}) }}

	promotedTopicTable = &table[promotedTopic]{kind: resourceLinkNote, holds: isNote(promotedNote),
		encode: encodeJSON[promotedTopic], decode: decodeJSON[promotedTopic]}
)

func decodeWave(c storedConfig) (storedWave, bool) {
	if !strings.HasPrefix(c.text, "[") {
		return storedWave{}, c.text == "started"
	}
	patterns, ok := decodeJSON[[2][]string](c)
	return storedWave{completed: true, topics: patterns[0], exclude: patterns[1]}, ok
}

// Wave returns the link's stage. A mirror that appeared during the last promotion still belongs to its wave.
func (s LinkState) Wave() WaveStage {
	switch wave, _ := waveTable.ofLink(s, waveNote); {
	case wave.completed && !s.hasUnpromotedTopics():
		return WaveComplete
	case s.note(waveNote) != "":
		return LaterWave
	}
	return FirstWave
}

// WavePatterns returns the link's patterns and exclusions from when its latest wave was completed.
func (s LinkState) WavePatterns() (topics, exclude []string) {
	wave, _ := waveTable.ofLink(s, waveNote)
	return slices.Clone(wave.topics), slices.Clone(wave.exclude)
}

// WaveTopics returns the sorted topics of the completed waves. Format version 17 recorded none.
func (s LinkState) WaveTopics() []string { return mapkeys.Sorted(s.notes(promotedNote)) }

// WaveSourceID returns the ID that one of the WaveTopics had at the source.
func (s LinkState) WaveSourceID(topic string) (id TopicID, ok bool) {
	promoted, ok := promotedTopicTable.ofLink(s, promotedNote+topic)
	return promoted.SourceID, ok
}

// topics ranges over the link's topics in no particular order.
func (s LinkState) topics() iter.Seq2[string, MirrorState] {
	return func(yield func(string, MirrorState) bool) {
		for name, row := range s.img.rowsOf(resourceMirrorTopic) {
			if row.texts[mirrorLinkKey] == s.link && !yield(name, MirrorState(row.texts[mirrorStateKey])) {
				return
			}
		}
	}
}

func (s LinkState) hasUnpromotedTopics() bool {
	for _, state := range s.topics() {
		if state != Promoted {
			return true
		}
	}
	return false
}

// HasTopicsBesides reports whether the link has a topic other than the given one.
func (s LinkState) HasTopicsBesides(topic string) bool {
	for name := range s.topics() {
		if name != topic {
			return true
		}
	}
	return false
}

// IsFullyPromoted reports whether all of the link's topics are promoted, at least one of them by the operator. The
// source may then be shut down.
func (s LinkState) IsFullyPromoted() (requested bool) {
	for name, state := range s.topics() {
		if state != Promoted {
			return false
		}
		if !requested {
			f, _ := s.img.MirrorTopic(name)
			requested = f.Promotion.Why == ""
		}
	}
	return requested
}

// CanCompleteWave reports whether the operator's promotion leaves nothing to migrate. all is set if it was requested
// for all topics. Otherwise it doesn't cover a topic that has no mirror yet, or one that a client's write has promoted.
func (s LinkState) CanCompleteWave(all bool) bool {
	remains := func(topic string) bool {
		f, _ := s.img.MirrorTopic(topic)
		promotedByWrite := f.Promotion.Why == PromotedByWrite
		return f.State.IsMirror() || promotedByWrite && !all
	}
	if topics := s.img.MirrorTopics(s.link); len(topics) == 0 || slices.ContainsFunc(topics, remains) {
		return false
	}
	return all || len(s.Rejections()) == 0
}

// CompleteWave records the wave of a link with these settings. It is wrong unless CanCompleteWave. A wave that is
// already recorded keeps its patterns, even if the link's have changed since.
func (s LinkState) CompleteWave(l Link, all bool) LinkChange {
	if !s.CanCompleteWave(all) {
		return s.wrongTransition("cannot complete its migration, because not all of its topics are promoted")
	}
	isNew, recorded := s.Wave() != WaveComplete, s.notes(promotedNote)
	c := setNote(waveNote, waveTable.encode(storedWave{topics: l.Topics, exclude: l.Exclude}))
	for name := range s.topics() {
		f, _ := s.img.MirrorTopic(name)
		text := promotedTopicTable.encode(promotedTopic{f.SourceID, f.SealedMillis})
		c.notes[promotedNote+name] = text
		if len(recorded) > 0 && recorded[name] != text {
			isNew = true
		}
	}
	if !isNew {
		return LinkChange{}
	}
	return c
}

// StartOver makes the link forget its promotions, and which groups have moved. It is wrong if the link has a topic
// other than kept. The changes must be stored in order.
func (s LinkState) StartOver(kept string) (changes []LinkChange) {
	if s.HasTopicsBesides(kept) {
		return []LinkChange{s.wrongTransition("cannot start over while it has topics. Delete them first")}
	}
	// The wave is last, because the link creates mirrors as soon as that note is gone.
	for _, kind := range []string{joinedNote, committedNote, lateNote, string(ReportEvent), string(ReportAccepted),
		promotedNote, waveNote} {
		changes = append(changes, s.replaceNotes(kind, nil))
	}
	return changes
}
