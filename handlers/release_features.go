package handlers

import (
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/twmb/franz-go/pkg/kerr"
)

// The cluster metadata always stores the feature levels of the latest Kafka release. For clients, they are translated
// to the levels of the release selected by --kafka-version.

// releaseFeature is a feature as defined in one Kafka release.
type releaseFeature struct {
	since    config.KafkaVersion // the release, such as 306 for Kafka 3.6
	min, max int16
	initial  int16 // the level of a new cluster
}

// featureChanges lists the releases that added or changed each feature, oldest first.
var featureChanges = map[string][]releaseFeature{
	metadata.FeatureEligibleLeaderReplicas: {{400, 0, 1, 0}, {401, 0, 1, 1}},
	metadata.FeatureMetadataVersion: {{303, 1, 7, 7}, {304, 1, 8, 8}, {305, 1, 11, 11}, {306, 1, 14, 14},
		{307, 1, 19, 19}, {308, 1, 20, 20}, {309, 1, 21, 21}, {400, 7, 25, 25}, {401, 7, 27, 27}, {402, 7, 29, 29},
		{403, 7, 30, 30}, {404, 7, 33, 33}},
	"group.version":       {{400, 0, 1, 1}},
	"kraft.version":       {{309, 0, 1, 0}},
	"share.version":       {{401, 0, 1, 0}, {402, 0, 1, 1}, {404, 0, 2, 2}},
	"streams.version":     {{402, 0, 1, 1}},
	"transaction.version": {{400, 0, 2, 2}},
}

// featureIn returns a feature as defined in a release. ok is false if the release doesn't have it.
func featureIn(release config.KafkaVersion, name string) (f releaseFeature, ok bool) {
	for _, change := range featureChanges[name] {
		if change.since <= release {
			f, ok = change, true
		}
	}
	return f, ok
}

// visibleLevel translates a stored feature level to the level that clients of a release see.
func visibleLevel(release config.KafkaVersion, name string, stored int16) int16 {
	f, _ := featureIn(release, name)
	if latest, _ := featureIn(config.LatestKafka, name); stored == latest.initial {
		return f.initial
	}
	return min(stored, f.max)
}

// featureLevel returns the level of a feature under this broker's --kafka-version.
func (h *Handlers) featureLevel(img *metadata.Image, name string) int16 {
	return visibleLevel(h.Static.KafkaVersion(), name, img.Features()[name])
}

// storedUpdates translates feature updates from the levels that clients see under an older --kafka-version to the
// levels that are stored.
func storedUpdates(release config.KafkaVersion, stored map[string]int16, updates []metadata.FeatureUpdate) (
	[]metadata.FeatureUpdate, error) {
	updates = slices.Clone(updates)
	for i, u := range updates {
		f, known := featureIn(release, u.Name)
		current := visibleLevel(release, u.Name, stored[u.Name])
		problem := ""
		switch {
		case u.Type < metadata.Upgrade || u.Type > metadata.UnsafeDowngrade || u.Level < 0:
			continue // the update is invalid; leave it to the controller to reject
		case !known || u.Level < f.min || u.Level > f.max:
			problem = "Kafka " + release.String() + " does not support this feature level."
		case u.Level == current:
			updates[i].Level = stored[u.Name]
			continue
		case (u.Level > current) != (u.Type == metadata.Upgrade):
			problem = "Use the upgrade type UPGRADE to raise a level, and a downgrade type to lower it."
		case visibleLevel(release, u.Name, u.Level) != u.Level:
			problem = "This level cannot be set while the broker runs with --kafka-version " + release.String() + "."
		}
		if problem != "" {
			return nil, metadata.NewAPIError(kerr.InvalidUpdateVersion, "Invalid update version %d for feature %s. %s", u.Level,
				u.Name, problem)
		}
		if u.Level < stored[u.Name] && u.Type == metadata.Upgrade {
			updates[i].Type = metadata.SafeDowngrade
		}
	}
	return updates, nil
}
