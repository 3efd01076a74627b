package clusterlink

import (
	"context"
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// completedWave compares the source's topics with a complete wave (see metadata.WaveStage). Its zero value stands for a
// wave that is in progress.
type completedWave struct {
	state metadata.LinkState
	// selection is what the link selected at the promotion.
	selection *selection
	// topics were promoted. It is empty if format version 17 completed the wave.
	topics []string
}

func (l *link) completedWave(img *metadata.Image) completedWave {
	state := img.LinkState(l.Name)
	if state.Wave() != metadata.WaveComplete {
		return completedWave{}
	}
	topics, exclude := state.WavePatterns()
	selected, _ := newSelection(metadata.Link{Topics: topics, Exclude: exclude}) // they are from a valid link
	return completedWave{state, &selected, state.WaveTopics()}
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
	id, recorded := w.state.WaveSourceID(name)
	return recorded && !wasRecreated(metadata.MirrorTopic{SourceID: id}, t)
}

// recordPromotion records the wave if the operator's promotion completes it. all is set if that was requested for all
// topics.
func (l *link) recordPromotion(ctx context.Context, all bool) error {
	state := l.state()
	if !state.CanCompleteWave(all) {
		return nil
	}
	return l.change(ctx, state.CompleteWave(l.Link, all))
}

// recordUnnoticedWave records a wave that no promotion has recorded: an older version ran the last one, or the last
// mirror was deleted instead. before is the state from before a sync of the topics, which has replaced any mirror that
// was deleted in order to get it again.
func (l *link) recordUnnoticedWave(ctx context.Context, before metadata.LinkState) error {
	awaitsFirstMirror := l.state().Wave() != metadata.FirstWave && before.Wave() != metadata.WaveComplete
	if awaitsFirstMirror || !hasTopics(before) || !before.IsFullyPromoted() {
		return nil
	}
	return l.recordPromotion(ctx, false)
}

// hasTopics reports whether a link has topics other than the schemas topic, which nobody deletes after a drill.
func hasTopics(state metadata.LinkState) bool { return state.HasTopicsBesides(schemasTopic) }

// wasEmptied reports whether the topics of a complete wave have all been deleted here, as after a drill.
func (l *link) wasEmptied(img *metadata.Image) bool {
	wave := l.completedWave(img)
	onlySchemas := slices.Equal(wave.topics, []string{schemasTopic})
	return wave.selection != nil && !hasTopics(wave.state) && !onlySchemas
}
