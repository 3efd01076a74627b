package clusterlink

import (
	"context"
	"encoding/json"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// A wave is the migration of the topics that a link selects. It is complete once the operator has promoted them all,
// and stays complete if they are deleted. The next wave starts when a topic that it didn't select gets a mirror.

// isWaveComplete reports whether the link's migration is over. A mirror that appeared during the last promotion still
// belongs to the wave.
func isWaveComplete(img *metadata.Image, l metadata.Link) bool {
	wave, _ := img.LinkNote(l.Name, waveNote) // format version 17 stores "started" for a wave that has no mirror yet
	return strings.HasPrefix(wave, "[") && !hasUnpromotedTopics(img, l.Name)
}

// completedWave is the record of a complete wave. Its zero value stands for a wave that is in progress.
type completedWave struct {
	// selection is what the link selected at the promotion.
	selection *selection
	// topics has the promotedNote of each topic. It is empty if format version 17 completed the wave.
	topics map[string]string
}

// promotedTopic is the value of a promotedNote.
type promotedTopic struct {
	SourceID     metadata.TopicID `json:"sourceId"`
	SealedMillis int64            `json:"sealedMillis"`
}

func (l *link) completedWave(img *metadata.Image) completedWave {
	if !isWaveComplete(img, l.Link) {
		return completedWave{}
	}
	note, _ := img.LinkNote(l.Name, waveNote)
	var patterns [2][]string
	_ = json.Unmarshal([]byte(note), &patterns) // recordPromotion wrote them, from a valid link
	selected, _ := newSelection(metadata.Link{Topics: patterns[0], Exclude: patterns[1]})
	return completedWave{&selected, img.LinkNotes(l.Name, promotedNote)}
}

// selects reports whether the wave's patterns match a topic, which therefore gets no mirror.
func (w completedWave) selects(topic string) bool {
	return w.selection != nil && w.selection.has(topic)
}

// covers reports whether a source's topic was promoted in the wave. A wave without a record of its topics is taken to
// cover all that it selects.
func (w completedWave) covers(name string, t sourceTopic) bool {
	if len(w.topics) == 0 {
		return w.selects(name)
	}
	var promoted promotedTopic
	recorded := json.Unmarshal([]byte(w.topics[name]), &promoted) == nil
	return recorded && !wasRecreated(metadata.MirrorTopic{SourceID: promoted.SourceID}, t)
}

// isBetweenWaves reports whether a link has only promoted topics, although it may get further mirrors.
func isBetweenWaves(img *metadata.Image, l metadata.Link) bool { return isFullyPromoted(img, l.Name) }

func hasUnpromotedTopics(img *metadata.Image, link string) bool {
	return len(topicsIn(img, link, metadata.Promoted)) < len(img.MirrorTopics(link))
}

// isFullyPromoted reports whether all of a link's topics are promoted, at least one of them by the operator. The source
// may then be shut down.
func isFullyPromoted(img *metadata.Image, link string) (requested bool) {
	for _, name := range img.MirrorTopics(link) {
		if state, _ := img.MirrorState(name); state != metadata.Promoted {
			return false
		}
		if !requested {
			f, _ := img.MirrorTopic(name)
			requested = f.Promotion.Why == ""
		}
	}
	return requested
}

// completesWave reports whether the operator's promotion leaves nothing to migrate. all is set if it was requested for
// all topics. Otherwise it doesn't cover a topic that has no mirror yet, or one that a client's write has promoted.
func completesWave(img *metadata.Image, link string, all bool) bool {
	remains := func(topic string) bool {
		f, _ := img.MirrorTopic(topic)
		promotedByWrite := f.Promotion.Why == reasonLocalWrite
		return f.State.IsMirror() || promotedByWrite && !all
	}
	if topics := img.MirrorTopics(link); len(topics) == 0 || slices.ContainsFunc(topics, remains) {
		return false
	}
	return all || len(img.LinkNotes(link, rejectedNote)) == 0
}

// recordPromotion records the wave if the operator's promotion completes it. A wave that is already recorded keeps its
// patterns, even if the link's have changed since.
func (l *link) recordPromotion(ctx context.Context, all bool) error {
	img := l.Node.Image()
	if !completesWave(img, l.Name, all) {
		return nil
	}
	wave := l.completedWave(img)
	isNew := wave.selection == nil
	notes := map[string]string{waveNote: asJSON([][]string{l.Topics, l.Exclude})}
	for _, name := range img.MirrorTopics(l.Name) {
		f, _ := img.MirrorTopic(name)
		note := asJSON(promotedTopic{f.SourceID, f.SealedMillis})
		notes[promotedNote+name] = note
		if len(wave.topics) > 0 && wave.topics[name] != note {
			isNew = true
		}
	}
	if !isNew {
		return nil
	}
	return l.writeNotes(ctx, notes)
}

// recordUnnoticedWave records a wave that no promotion has recorded: an older version ran the last one, or the last
// mirror was deleted instead. before is the metadata from before a sync of the topics, which has replaced any mirror
// that was deleted in order to get it again.
func (l *link) recordUnnoticedWave(ctx context.Context, before *metadata.Image) error {
	awaitsFirstMirror := l.note(waveNote) != "" && !isWaveComplete(before, l.Link)
	if awaitsFirstMirror || !hasTopics(before, l.Name) || !isFullyPromoted(before, l.Name) {
		return nil
	}
	return l.recordPromotion(ctx, false)
}

// hasTopics reports whether a link has topics other than the schemas topic, which nobody deletes after a drill.
func hasTopics(img *metadata.Image, link string) bool {
	return slices.ContainsFunc(img.MirrorTopics(link), func(name string) bool { return name != schemasTopic })
}

// wasEmptied reports whether the topics of a complete wave have all been deleted here, as after a drill.
func (l *link) wasEmptied(img *metadata.Image) bool {
	wave := l.completedWave(img)
	onlySchemas := len(wave.topics) == 1 && wave.topics[schemasTopic] != ""
	return wave.selection != nil && !hasTopics(img, l.Name) && !onlySchemas
}

// startOver makes a link without topics forget its promotions, and which groups have moved.
func (l *link) startOver(ctx context.Context) error {
	// The wave is last, because the link creates mirrors as soon as that note is gone.
	for _, kind := range []string{joinedNote, committedNote, lateNote, eventNote, acceptedNote, promotedNote, waveNote} {
		if err := l.writeNotes(ctx, replaceNotes(l.Node.Image(), l.Name, kind, nil)); err != nil {
			return err
		}
	}
	return nil
}
