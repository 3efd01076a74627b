package tier

import (
	"iter"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/objectstore"
)

// This file contains the pure functions that decide which objects may be deleted.

// unfinishedAge is the age at which a temporary file in a directory store is deleted. A killed broker leaves such files
// behind.
const unfinishedAge = 24 * time.Hour

// objectState is the state of an object according to the metadata.
type objectState int8

const (
	// objectListed means that the object is part of a remote log.
	objectListed objectState = iota
	// objectUndecided means that the metadata has no evidence for or against the object. It may be an upload in progress,
	// one that was never committed, or one whose commit was rolled back. Its partition's leader can tell; see audit.go.
	objectUndecided
	// objectGarbage means that the metadata records the decision to delete the object, or that something else was
	// committed in its place.
	objectGarbage
	// objectUnexplained means that the object has a topic, partition, version or leader epoch that this cluster has never
	// had. Either a copy of this cluster wrote it, or this cluster wrote it and its metadata was later rolled back.
	objectUnexplained
)

// classify returns the state of an object. img must include every change that was committed when the object was found
// in a listing of the store.
func classify(img *metadata.Image, k metadata.RemoteKey) objectState {
	p := partitionOf(img, k)
	if p == nil {
		deletedTopic := img.TopicByID(k.Topic) == nil && img.HasTombstone(metadata.TopicDir(k.Topic))
		if deletedTopic || img.HasTombstone(partitionDir(k)) {
			return objectGarbage
		}
		return objectUnexplained
	}

	r, s := p.Remote, k.Segment
	switch {
	case isListed(img, k):
		return objectListed
	case !mayHaveUploaded(p, s):
		return objectUnexplained
	case s.End <= r.Start:
		return objectGarbage
	case s.Version == r.Version || fillsGap(r, s):
		return objectUndecided
	}
	// The object's version was used up: by the commit of another upload, by disabling, or by kbroker tier discard.
	return objectGarbage
}

// mayHaveUploaded reports whether the partition's history allows that one of its leaders has uploaded an object.
func mayHaveUploaded(p *metadata.PartitionInfo, s metadata.RemoteSegment) bool {
	r := p.Remote
	if r == nil {
		return false // it has never been tiered
	}
	if s.Version == r.Version {
		return r.Enabled && s.LeaderEpoch <= p.LeaderEpoch
	}
	return s.Version < r.Version
}

// fillsGap reports whether an object may have offsets that lie between two segments of a remote log.
func fillsGap(r *metadata.RemoteLog, s metadata.RemoteSegment) bool {
	if r.Empty() || s.Version < r.Segments[0].Version {
		return false
	}
	next := max(s.Base, r.Start)
	for _, listed := range r.From(next) {
		if next >= s.End || listed.Base > next {
			return next < s.End
		}
		next = listed.End
	}
	return false
}

func partitionOf(img *metadata.Image, k metadata.RemoteKey) *metadata.PartitionInfo {
	if t := img.TopicByID(k.Topic); t != nil && int(k.Partition) < len(t.Partitions) {
		return t.Partitions[k.Partition]
	}
	return nil
}

// partitionDir returns the name of a partition's directory below the store ID.
func partitionDir(k metadata.RemoteKey) string {
	return metadata.TopicDir(k.Topic) + "/" + strconv.Itoa(int(k.Partition))
}

func keyOf(storeID string, k metadata.RemoteKey) string {
	return k.Segment.Key(storeID, k.Topic, k.Partition)
}

func isListed(img *metadata.Image, k metadata.RemoteKey) bool {
	p := partitionOf(img, k)
	if p == nil {
		return false
	}
	from := p.Remote.From(k.Segment.End - 1)
	return len(from) > 0 && sameObject(from[0], k.Segment)
}

func sameObject(a, b metadata.RemoteSegment) bool {
	return a.Base == b.Base && a.End == b.End && a.LeaderEpoch == b.LeaderEpoch && a.Version == b.Version &&
		a.Nonce == b.Nonce && a.Origin == b.Origin
}

// listedSegments iterates over the segments of all remote logs, in a fixed order.
func listedSegments(img *metadata.Image) iter.Seq[metadata.RemoteKey] {
	return func(yield func(metadata.RemoteKey) bool) {
		for _, name := range img.TopicNames() {
			t := img.Topic(name)
			for n, p := range t.Partitions {
				for _, s := range p.Remote.From(0) {
					if !yield(metadata.RemoteKey{Topic: t.ID, Partition: int32(n), Segment: s}) {
						return
					}
				}
			}
		}
	}
}

// listedAmong returns the objects of a set that img lists, in the order of listedSegments.
func listedAmong(img *metadata.Image, set map[metadata.RemoteKey]bool) (keys []metadata.RemoteKey) {
	if len(set) == 0 {
		return nil
	}
	for k := range listedSegments(img) {
		if set[k] {
			keys = append(keys, k)
		}
	}
	return keys
}

// Origins returns the directories of former clusters in which a restored cluster still has objects, sorted.
func Origins(img *metadata.Image) (origins []string) {
	for k := range listedSegments(img) {
		if origin := k.Segment.Origin; origin != "" && !slices.Contains(origins, origin) {
			origins = append(origins, origin)
		}
	}
	slices.Sort(origins)
	return origins
}

func takenOver(img *metadata.Image) []string {
	return strings.Fields(img.TieringState(metadata.TieringTakenOver))
}

// owns reports whether a segment's object is this cluster's to delete.
func owns(img *metadata.Image, s metadata.RemoteSegment) bool {
	return s.Origin == "" || slices.Contains(takenOver(img), s.Origin)
}

// removedSegments returns the segments that a change removed from a remote log, given the log before and after the
// change. Segments are only ever removed from the start of a remote log.
func removedSegments(before, after *metadata.RemoteLog) []metadata.RemoteSegment {
	if before.Empty() {
		return nil
	}
	if !after.Empty() {
		for i, s := range before.Segments {
			if sameObject(s, after.Segments[0]) {
				return before.Segments[:i]
			}
		}
	}
	return before.Segments
}

// storedSegment parses an entry of the listing of a cluster's directory.
func storedSegment(storeID string, o objectstore.Object) (metadata.RemoteKey, bool) {
	k, ok := metadata.ParseRemoteKey(storeID, storeID+"/"+o.Name)
	k.Segment.ObjectBytes, k.Segment.CopiedMillis = o.Bytes, o.Modified.UnixMilli()
	return k, ok && k.Segment.Base >= 0 && k.Segment.Base < k.Segment.End && k.Segment.Version >= 0
}

// differences is the result of comparing listings with the metadata.
type differences struct {
	garbage, undecided, unexplained []metadata.RemoteKey
	// missing are the listed segments whose object doesn't exist, or has the wrong size.
	missing []metadata.RemoteKey
	// unfinished are the names of old temporary files.
	unfinished []string
}

// compare finds the differences between the store and the metadata. listings has the objects of the cluster's own
// directory under "", and those of former clusters under their store IDs. The two images are the metadata from before
// and after the listings.
func compare(listings map[string][]objectstore.Object, before, after *metadata.Image, now time.Time) (d differences) {
	storeID := after.RemoteStoreID()
	for _, o := range listings[""] {
		k, ok := storedSegment(storeID, o)
		if !ok {
			if strings.HasPrefix(path.Base(o.Name), objectstore.TempPrefix) && now.Sub(o.Modified) > unfinishedAge {
				d.unfinished = append(d.unfinished, storeID+"/"+o.Name)
			}
			continue
		}
		switch classify(after, k) {
		case objectGarbage:
			d.garbage = append(d.garbage, k)
		case objectUndecided:
			d.undecided = append(d.undecided, k)
		case objectUnexplained:
			d.unexplained = append(d.unexplained, k)
		case objectListed:
		}
	}
	adopted := adoptionOf(after)
	for _, origin := range takenOver(after) {
		d.garbage = append(d.garbage, adopted.deletedIn(after, origin, listings[origin])...)
	}
	for k := range listedSegments(before) {
		if !isStored(listings[k.Segment.Origin], k) && isListed(after, k) {
			d.missing = append(d.missing, k)
		}
	}
	return d
}

// isStored reports whether the listing of a directory has a segment's object, with the right size.
func isStored(listing []objectstore.Object, k metadata.RemoteKey) bool {
	_, name, _ := strings.Cut(keyOf("", k), "/")
	i, found := slices.BinarySearchFunc(listing, name, func(o objectstore.Object, name string) int {
		return strings.Compare(o.Name, name)
	})
	return found && listing[i].Bytes == k.Segment.ObjectBytes
}
