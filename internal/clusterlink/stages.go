package clusterlink

import (
	"context"
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// activity is a set of things that a link does.
type activity uint

const (
	// contactSource allows connections to the source.
	contactSource activity = 1 << iota
	// mirrorRecords fetches the records of the mirrors.
	mirrorRecords
	// runSyncs syncs the link's parts periodically.
	runSyncs
	// createMirrors creates a mirror for each selected topic that has none.
	createMirrors
	// syncRights copies ACLs and quotas.
	syncRights
	// copyOffsets copies the groups' offsets, and delays their first joins.
	copyOffsets
	// dependOnSource makes clients depend on the source: the selected topic names belong to the link, topics are created
	// at the source if the link forwards, and a known group can't join while the source is unreachable.
	dependOnSource
	// shareSchemas keeps local schemas apart from the source's, and imports those at each sync.
	shareSchemas

	everything = shareSchemas<<1 - 1
)

// stages lists what a link does in each stage. A link that is in none of them does everything. A link that is in
// several does only what all of them allow. The link's settings, such as --no-acls, restrict it further.
var stages = []struct {
	applies func(*metadata.Image, metadata.Link) bool
	runs    activity
}{
	{isPaused, everything &^ (mirrorRecords | runSyncs)},
	{isRestored, shareSchemas},
	{isEnding, contactSource | mirrorRecords},
	{isWaveComplete, everything &^ (dependOnSource | shareSchemas | createMirrors | syncRights)},
	{isBetweenWaves, everything &^ (dependOnSource | shareSchemas)},
}

// runs reports whether a link's stage allows an activity.
func runs(img *metadata.Image, l metadata.Link, a activity) bool {
	for _, stage := range stages {
		if stage.runs&a != a && stage.applies(img, l) {
			return false
		}
	}
	return true
}

func (l *link) runs(a activity) bool { return runs(l.Node.Image(), l.Link, a) }

func isPaused(_ *metadata.Image, l metadata.Link) bool   { return l.Paused }
func isRestored(_ *metadata.Image, l metadata.Link) bool { return l.Restored }
func isEnding(_ *metadata.Image, l metadata.Link) bool   { return l.Ending }

// A wave is the migration of the topics that a link selects. It is complete once the operator has promoted them all,
// and stays complete if they are deleted. A change of the selection starts the next wave.

// waveStarted is the waveNote of a link whose selection has changed, but which has no new mirror yet.
const waveStarted = "started"

// completedWave returns the waveNote that marks the wave of the link's current selection as complete.
func completedWave(l metadata.Link) string { return asJSON([][]string{l.Topics, l.Exclude}) }

// isWaveComplete reports whether the link's migration is over. A mirror that appeared during the last promotion still
// belongs to the wave.
func isWaveComplete(img *metadata.Image, l metadata.Link) bool {
	wave, recorded := img.LinkNote(l.Name, waveNote)
	return recorded && wave == completedWave(l) && !hasUnpromotedTopics(img, l.Name)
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

// recordPromotion marks the wave as complete if the operator's promotion completes it.
func (l *link) recordPromotion(ctx context.Context, all bool) error {
	if !completesWave(l.Node.Image(), l.Name, all) {
		return nil
	}
	return l.writeNotes(ctx, map[string]string{waveNote: completedWave(l.Link)})
}

// nextWaveNote returns the waveNote that a link should have after a sync of its topics, which started at the image
// before and ended at img.
func nextWaveNote(before, img *metadata.Image, l metadata.Link) string {
	switch wave, _ := img.LinkNote(l.Name, waveNote); {
	case wave == completedWave(l):
		return wave
	case hasUnpromotedTopics(img, l.Name):
		return ""
	case wave != "":
		return waveStarted
	case isFullyPromoted(before, l.Name) && completesWave(img, l.Name, false):
		// No promotion has recorded it: an older version ran the last one, or the last mirror was deleted instead.
		return completedWave(l)
	}
	return ""
}

// updateWave stores the result of nextWaveNote, unless the link or its note has changed meanwhile.
func (l *link) updateWave(ctx context.Context, before *metadata.Image) error {
	img := l.Node.Image()
	if current, _ := img.Link(l.Name); completedWave(current) != completedWave(l.Link) {
		return nil
	}
	wave, _ := img.LinkNote(l.Name, waveNote)
	if next := nextWaveNote(before, img, l.Link); next != wave {
		return l.swapNote(ctx, waveNote, wave, next)
	}
	return nil
}
