package tier

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/tier/object"
	"github.com/kbroker/kbroker/internal/base/text"
)

// An object that has the version of a listed one is normally a failed upload of the same records. But if the store and
// the metadata were both rolled back, and the object was put back later, no leader has audited it, and it may be the
// only copy of other records. Only its contents can tell.

// competes reports whether another upload was committed in the place of an object whose offsets haven't expired.
func competes(r *metadata.RemoteLog, s metadata.RemoteSegment) bool {
	if r == nil || s.End <= r.Start {
		return false
	}
	if rivalMayHaveExpired(r, s) {
		return true
	}
	if from := r.From(s.End - 1); len(from) > 0 && sameObject(from[0], s) {
		return false
	}
	_, found := slices.BinarySearchFunc(r.Segments, s.Version, func(listed metadata.RemoteSegment, version int64) int {
		return cmp.Compare(listed.Version, version)
	})
	return found
}

// rivalMayHaveExpired reports whether the upload with an object's version may have left the remote log. It may have
// had lower offsets than the object.
func rivalMayHaveExpired(r *metadata.RemoteLog, s metadata.RemoteSegment) bool {
	return r.Active() && r.Start > 0 && (r.Empty() || s.Version < r.Segments[0].Version)
}

// objectTombstone returns the tombstone that records the decision to discard one object of the cluster's directory.
func objectTombstone(k metadata.RemoteKey) string { return strings.TrimPrefix(keyOf("", k), "/") }

// conflicts reports whether a competing object has records that can't be read from the remote log. As in sameBatch, the
// last common batch stands for the earlier ones.
func (r *recovery) conflicts(
	ctx context.Context, id partitionID, remote *metadata.RemoteLog, s metadata.RemoteSegment,
) (bool, error) {
	offset := min(s.End, remote.End) - 1
	from := remote.From(offset)
	if len(from) == 0 || offset < s.Base {
		return false, nil
	}
	var footers []*object.Footer
	var batches [][]byte
	pair := []metadata.RemoteSegment{s, from[0]}
	// A competitor without a footer is a failed upload. If the listed object is unreadable, the competitor is the last
	// copy.
	failed := func(o metadata.RemoteSegment, err error) (bool, error) {
		if isMissingOrCorrupt(err) {
			return o != s, nil
		}
		return false, err
	}
	for _, o := range pair {
		footer, err := r.readFooter(ctx, id, o)
		if err != nil {
			return failed(o, err)
		}
		footers = append(footers, footer)
	}
	if !sameOutcomes(offset, footers[0].Aborted, footers[1].Aborted, nil) {
		return true, nil
	}
	if footers[0].SameBatches(footers[1]) {
		return false, nil
	}
	for _, o := range pair {
		b, err := r.readBatches(ctx, id, o, offset, (*object.Footer).BatchAt)
		if errors.Is(err, object.ErrCorrupt) { // the checksums differ, and the other records may be intact
			return true, nil
		}
		if err != nil {
			return failed(o, err)
		}
		batches = append(batches, b)
	}
	return !bytes.Equal(batches[0], batches[1]), nil
}

// spareConflicting moves the objects that have other records than their remote log from s.garbage to s.conflicting.
func (si *storeIdentity) spareConflicting(ctx context.Context, s *surveyed) error {
	r := &recovery{store: si.cfg.Store, storeID: s.img.RemoteStoreID()}
	var unneeded []metadata.RemoteKey
	for _, k := range s.garbage {
		p := partitionOf(s.img, k)
		if p == nil || !competes(p.Remote, k.Segment) || s.img.HasTombstone(objectTombstone(k)) {
			unneeded = append(unneeded, k)
			continue
		}
		switch conflicts, err := r.conflicts(ctx, partitionID{topic: k.Topic, partition: k.Partition}, p.Remote, k.Segment); {
		case err != nil:
			return err
		case conflicts:
			s.conflicting = append(s.conflicting, k)
		case k.Segment.End <= p.Remote.End: // otherwise its last records can't be compared yet
			unneeded = append(unneeded, k)
		}
	}
	s.garbage = unneeded
	return nil
}

// noteConflicting adds the objects that have other records than a recovered log to its losses.
func (r *recovery) noteConflicting(ctx context.Context, id partitionID, l *RecoveredLog) error {
	remote := &metadata.RemoteLog{Start: l.Start, End: l.End, Segments: l.Segments}
	var keys []string
	for _, s := range r.stored[""][id] {
		if !competes(remote, s) {
			continue
		}
		switch conflicts, err := r.conflicts(ctx, id, remote, s); {
		case err != nil:
			return err
		case conflicts:
			keys = append(keys, s.Key(r.storeID, id.topic, id.partition))
		}
	}
	if len(keys) > 0 {
		l.Unused += len(keys)
		l.Losses = append(l.Losses, describeConflicting(keys))
	}
	return nil
}

// maxNamedConflicts limits the objects that one message names.
const maxNamedConflicts = 100

func describeConflicting(keys []string) string {
	return fmt.Sprintf("other records than the log's, from before a rollback or from a copy of the cluster, are at the "+
		"same offsets in %s. To read them, use kbroker log dump, or restore from a copy of the store that has only their "+
		"history", text.Some(keys, maxNamedConflicts))
}
