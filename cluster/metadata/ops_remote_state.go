package metadata

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/internal/base/mapkeys"
)

// TieringKey names a value of the cluster-wide state of tiered storage. Package tier defines what the values mean.
type TieringKey string

// The keys of Image.TieringState.
const (
	// TieringLocation is a token that only the object store in use has.
	TieringLocation TieringKey = "location"
	// TieringAcceptedLoss is the latest RemoteSegment.CopiedMillis among the objects whose loss was accepted before format
	// version 10. Later versions record a Loss instead.
	TieringAcceptedLoss TieringKey = "accepted-loss"
	// TieringResolved changes whenever an operator has decided about the contents of the store.
	TieringResolved TieringKey = "resolved"
	// TieringTakenOver lists the values of RemoteSegment.Origin whose objects this cluster may delete.
	TieringTakenOver TieringKey = "taken-over"
	// TieringRolledBack changes whenever an operator has decided about the traces of a rollback.
	TieringRolledBack TieringKey = "rolled-back"
	// TieringOptional is set by a restore for a temporary broker, which needs no object store until it has used one. It is
	// new in format version 18.
	TieringOptional TieringKey = "optional"
)

// TieringState returns a value of the cluster-wide state of tiered storage, or "".
func (i *Image) TieringState(key TieringKey) string {
	return i.Configs(remoteStoreResource)[string(key)]
}

// SetTieringState sets a value of Image.TieringState to New if it is still Old. Otherwise it changes nothing. It has no
// result.
type SetTieringState struct {
	Key TieringKey `json:"Key"`
	Old string     `json:"Old"`
	New string     `json:"New"`
}

// NeedsSync returns true: objects are deleted on the strength of these values.
func (SetTieringState) NeedsSync() bool { return true }

// Decide returns the record that sets the value.
func (op SetTieringState) Decide(img *Image, _ Env) (Decision, error) {
	if op.Key == remoteStoreKey || op.Key == remoteClaimsKey {
		return Decision{}, NewAPIError(kerr.InvalidRequest, "The tiered storage key %q has its own operation.", op.Key)
	}
	if img.TieringState(op.Key) != op.Old {
		return Decision{}, nil
	}
	return Decision{Records: []Record{ConfigRecord{remoteStoreResource, string(op.Key), &op.New}}}, nil
}

// A tombstone records the decision to delete a directory of the object store: that of a deleted topic, or one that an
// operator has discarded. Without it, a topic that the metadata has lost would look like a deleted one. The key of a
// tombstone is the directory's name below the store ID.

const (
	// Tombstones are spread over 256 resources by their first two digits, because a change copies a resource's map.
	tombstonePrefix = "deleted/"
	// maxTombstones limits the tombstones of one resource. The objects of a topic without one need an operator's decision.
	maxTombstones = 1000
)

// TopicDir returns the name of a topic's directory below the store ID.
func TopicDir(id TopicID) string { return fmt.Sprintf("%x", id[:]) }

func tombstoneResource(dir string) ConfigResource {
	return resourceTieredStorage.named(tombstonePrefix + dir[:min(len(dir), 2)])
}

// HasTombstone reports whether the metadata records the deletion of a directory of the object store.
func (i *Image) HasTombstone(dir string) bool {
	_, ok := i.Configs(tombstoneResource(dir))[dir]
	return ok
}

// Tombstones returns the directories that have a tombstone, sorted.
func (i *Image) Tombstones() (dirs []string) {
	for _, name := range i.ConfigResources(int8(resourceTieredStorage)) {
		if strings.HasPrefix(name, tombstonePrefix) {
			dirs = append(dirs, mapkeys.Sorted(i.Configs(resourceTieredStorage.named(name)))...)
		}
	}
	return dirs
}

// recordTieredDeletion adds the tombstone of a deleted topic that is or was tiered. It runs when the deletion is
// applied, so that it also covers the deletions of an older controller.
func (e *imageEdit) recordTieredDeletion(t *TopicInfo) {
	if !slices.ContainsFunc(t.Partitions, func(p *PartitionInfo) bool { return p.Remote != nil }) {
		return
	}
	for n := range t.Partitions {
		e.setConfig(holdRecord(t.ID, int32(n), nil))
	}
	dir := TopicDir(t.ID)
	r := tombstoneResource(dir)
	if len(e.configs.texts(r)) < maxTombstones {
		e.setConfig(ConfigRecord{r, dir, new("")})
	}
}

// ChangeTombstones adds the tombstones of directories that an operator has discarded, and removes those of directories
// that are empty. It has no result.
type ChangeTombstones struct {
	Add    []string `json:"Add"`
	Remove []string `json:"Remove"`
}

// NeedsSync returns true: objects are deleted on the strength of a tombstone.
func (ChangeTombstones) NeedsSync() bool { return true }

// Decide returns the records of the tombstones.
func (op ChangeTombstones) Decide(*Image, Env) (d Decision, _ error) {
	for _, dir := range op.Add {
		d.Records = append(d.Records, ConfigRecord{tombstoneResource(dir), dir, new("")})
	}
	for _, dir := range op.Remove {
		d.Records = append(d.Records, ConfigRecord{tombstoneResource(dir), dir, nil})
	}
	return d, nil
}
