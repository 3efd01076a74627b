package clusterlink

import "github.com/kbroker/kbroker/cluster/metadata"

// activity is a set of things that a link does.
type activity uint

const (
	// contactSource allows connections to the source.
	contactSource activity = 1 << iota
	// mirrorRecords fetches the records of the mirrors.
	mirrorRecords
	// runSyncs syncs the link's parts periodically.
	runSyncs
	// createMirrors creates a mirror for each selected topic that has none. Without it, only the topics that the completed
	// wave didn't select get one.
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

// isWaveComplete reports whether the link's migration is over.
func isWaveComplete(img *metadata.Image, l metadata.Link) bool {
	return img.LinkState(l.Name).Wave() == metadata.WaveComplete
}

// isBetweenWaves reports whether a link has only promoted topics, although it may get further mirrors.
func isBetweenWaves(img *metadata.Image, l metadata.Link) bool {
	return img.LinkState(l.Name).IsFullyPromoted()
}
