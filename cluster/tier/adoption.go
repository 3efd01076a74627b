package tier

import (
	"encoding/json"
	"path"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/objectstore"
	"github.com/kbroker/kbroker/storage"
)

// adoptionKey is the value of metadata.Image.TieringState that holds an adoption, as JSON.
const adoptionKey metadata.TieringKey = "adopted"

// adoption has, for each partition directory of a former cluster, the offsets whose objects a restore has used. The
// former cluster may have uploaded later ones, and missing ones may return. The restored cluster has never had their
// records, so its log start offset says nothing about them.
type adoption map[string][]storage.OffsetRange

func originDir(k metadata.RemoteKey) string { return k.Segment.Origin + "/" + partitionDir(k) }

// RecordAdoption returns the operation that records which objects a restore has used: those that img lists, and those
// whose records it has written to disk. All of them have an Origin.
func RecordAdoption(img *metadata.Image, onDisk ...metadata.RemoteKey) metadata.SetTieringState {
	a := adoption{}
	for k := range listedSegments(img) {
		a.add(k)
	}
	for _, k := range onDisk {
		a.add(k)
	}
	return metadata.SetTieringState{Key: adoptionKey, Old: img.TieringState(adoptionKey), New: a.encode()}
}

func (a adoption) add(k metadata.RemoteKey) {
	dir := originDir(k)
	if n := len(a[dir]); n > 0 && a[dir][n-1].End == k.Segment.Base {
		a[dir][n-1].End = k.Segment.End
	} else {
		a[dir] = append(a[dir], k.Segment.Offsets())
	}
}

func (a adoption) has(k metadata.RemoteKey) bool {
	covers := func(r storage.OffsetRange) bool { return r.Start <= k.Segment.Base && k.Segment.End <= r.End }
	return slices.ContainsFunc(a[originDir(k)], covers)
}

func (a adoption) encode() string {
	value, _ := json.Marshal(a) // cannot fail for numbers and strings
	return string(value)
}

func adoptionOf(img *metadata.Image) adoption {
	a := adoption{}
	_ = json.Unmarshal([]byte(img.TieringState(adoptionKey)), &a) // without a record, no object counts as adopted
	return a
}

// deleted reports whether the metadata records the deletion of an object in a former cluster's directory.
func (a adoption) deleted(img *metadata.Image, k metadata.RemoteKey) bool {
	if !a.has(k) {
		return false
	}
	if p := partitionOf(img, k); p != nil {
		return p.Remote != nil && k.Segment.End <= p.Remote.Start
	}
	return img.TopicByID(k.Topic) == nil && img.HasTombstone(metadata.TopicDir(k.Topic))
}

// deletedIn returns the objects in the listing of a former cluster's directory whose deletion the metadata records.
func (a adoption) deletedIn(
	img *metadata.Image, origin string, objects []objectstore.Object,
) (keys []metadata.RemoteKey) {
	for _, o := range objects {
		k, ok := storedSegment(origin, o)
		k.Segment.Origin = origin
		if ok && a.deleted(img, k) {
			keys = append(keys, k)
		}
	}
	return keys
}

// formerDirs returns the directories from which the cluster was restored, sorted. Unlike Origins, it includes those
// whose records the cluster has all deleted.
func formerDirs(img *metadata.Image) []string {
	dirs := append(takenOver(img), Origins(img)...)
	for dir := range adoptionOf(img) {
		if origin, _, _ := strings.Cut(dir, "/"); origin != "" {
			dirs = append(dirs, origin)
		}
	}
	slices.Sort(dirs)
	return slices.Compact(dirs)
}

// awaitingTakeOver returns the directories of the topics with adopted objects that this cluster doesn't own yet. If
// such a topic is deleted, its tombstone is the evidence on which a take-over deletes them.
func awaitingTakeOver(img *metadata.Image) (topicDirs []string) {
	owned := takenOver(img)
	for dir := range adoptionOf(img) {
		if origin, partition, _ := strings.Cut(dir, "/"); !slices.Contains(owned, origin) {
			topicDirs = append(topicDirs, path.Dir(partition))
		}
	}
	return topicDirs
}

// notAdopted returns the objects in a former cluster's directory that this cluster neither lists nor has adopted.
func notAdopted(img *metadata.Image, origin string, objects []objectstore.Object) (keys []metadata.RemoteKey) {
	adopted := adoptionOf(img)
	for _, o := range objects {
		k, ok := storedSegment(origin, o)
		k.Segment.Origin = origin
		if ok && !isListed(img, k) && !adopted.has(k) {
			keys = append(keys, k)
		}
	}
	return keys
}
