package tier

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/objectstore"
)

const (
	// listingRounds is the time between two listings of the store, in multiples of remote.log.manager.task.interval.ms.
	// With the default interval, that is an hour. recheckRounds applies while objects are missing or unexplained.
	listingRounds = 120
	recheckRounds = 10
	// listTimeout is the deadline of a listing, which can take thousands of requests.
	listTimeout = 30 * time.Minute
)

// ErrUnexplained means that the store has objects for which the metadata has no explanation.
var ErrUnexplained = errors.New("tiered storage has objects that the cluster's metadata can't explain")

func unexplainedError(storeID string, objects []metadata.RemoteKey) error {
	return fmt.Errorf("%w: %s, such as %s. They may hold the only copy of records, so no objects are deleted. Run "+
		"kbroker tier check", ErrUnexplained, text.Counted(len(objects), "object"), keyOf(storeID, objects[0]))
}

// surveyed is a listing of the store, compared with the metadata.
type surveyed struct {
	differences
	// conflicting are the objects that have other records than the ones committed in their place (conflicts.go).
	conflicting []metadata.RemoteKey
	// objects is the listing of the cluster's own directory. img is newer than every one of them.
	objects []objectstore.Object
	img     *metadata.Image
}

// survey lists the directories in which the cluster has objects. before is the metadata from before the call.
func (si *storeIdentity) survey(ctx context.Context, before *metadata.Image) (*surveyed, error) {
	listings := map[string][]objectstore.Object{}
	origins := append(Origins(before), takenOver(before)...)
	slices.Sort(origins)
	for _, origin := range slices.Compact(origins) {
		objects, err := list(ctx, si.cfg.Store, origin)
		if err != nil {
			return nil, err
		}
		listings[origin] = objects
	}
	storeID := before.RemoteStoreID()
	objects, err := list(ctx, si.cfg.Store, storeID)
	if err != nil {
		return nil, err
	}
	if !hasObject(objects, markerName) {
		if err := si.checkMarker(ctx, storeID); err != nil {
			return nil, err
		}
		return nil, fmt.Errorf("listing %s: %w", storeID, errForgedResponse)
	}
	listings[""] = objects
	if err := si.node.CatchUp(ctx); err != nil {
		return nil, err
	}
	after := si.node.Image()
	if after.RemoteStoreID() != storeID {
		return nil, errSuperseded
	}
	s := &surveyed{differences: compare(listings, before, after, time.Now()), objects: objects, img: after}
	incomplete := ""
	if len(s.missing) > 0 {
		incomplete = "true"
	}
	_ = si.updateState(ctx, incompleteKey, incomplete) // the next listing tries again
	return s, si.spareConflicting(ctx, s)
}

// partitionID identifies a partition by its topic's ID.
type partitionID struct {
	topic     metadata.TopicID
	partition int32
}

func groupByPartition(keys []metadata.RemoteKey) map[partitionID][]metadata.RemoteSegment {
	groups := map[partitionID][]metadata.RemoteSegment{}
	for _, k := range keys {
		id := partitionID{k.Topic, k.Partition}
		groups[id] = append(groups[id], k.Segment)
	}
	return groups
}
