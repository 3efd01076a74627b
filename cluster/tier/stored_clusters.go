package tier

import (
	"cmp"
	"context"
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/parallel"
	"github.com/kbroker/kbroker/internal/objectstore"
)

// StoredCluster is a cluster that has described its tiered topics in a store.
type StoredCluster struct {
	StoreID, ClusterID string
	// Topics are the names of its tiered topics, sorted.
	Topics []string

	descriptions []*description
}

// FindClusters returns the clusters that have tiered topics in a store.
func FindClusters(ctx context.Context, store objectstore.Store) (clusters []StoredCluster, err error) {
	entries, err := list(ctx, store, clustersDir)
	if err != nil {
		return nil, err
	}
	for _, e := range entries {
		if !isToken(e.Name) {
			continue
		}
		objects, err := list(ctx, store, e.Name+"/"+topicsDir)
		if err != nil {
			return nil, err
		}
		r := &recovery{store: store, storeID: e.Name, parallelism: parallelRequests}
		descriptions, unreadable, err := r.readDescriptions(ctx, descriptionNames(objects, ""))
		if err != nil {
			return nil, err
		}
		c := StoredCluster{StoreID: e.Name, descriptions: descriptions}
		written := int64(-1)
		for _, d := range descriptions {
			if d.WrittenMillis > written {
				c.ClusterID, written = d.ClusterID, d.WrittenMillis
			}
			if d.Tiered {
				c.Topics = append(c.Topics, d.Name)
			}
		}
		slices.Sort(c.Topics)
		if len(c.Topics)+len(unreadable) > 0 {
			clusters = append(clusters, c)
		}
	}
	return clusters, nil
}

// NewestMillis returns the largest timestamp in the last objects of the cluster's partitions, or -1. It lists the
// cluster's directory, because uploads continue while the descriptions can't be updated.
func (c StoredCluster) NewestMillis(ctx context.Context, store objectstore.Store) (int64, error) {
	objects, err := list(ctx, store, c.StoreID)
	if err != nil {
		return 0, err
	}
	r := &recovery{store: store, storeID: c.StoreID}
	r.addListing("", objects)
	var ids []partitionID
	described := int64(-1)
	for _, d := range c.descriptions {
		for n, l := range d.Partitions {
			for _, run := range l.Runs {
				described = max(described, run.Last.MaxTimestamp)
			}
			if id := (partitionID{topic: d.id, partition: int32(n)}); len(r.stored[""][id]) > 0 {
				ids = append(ids, id)
			}
		}
	}
	newest := slices.Repeat([]int64{-1}, len(ids))
	err = parallel.ForEach(ctx, parallelRequests, len(ids), func(_ context.Context, i int) error {
		last := slices.MaxFunc(r.stored[""][ids[i]], func(a, b metadata.RemoteSegment) int {
			return cmp.Compare(a.End, b.End)
		})
		footer, err := r.readFooter(ctx, ids[i], last)
		if err == nil {
			newest[i] = footer.MaxTimestamp
		}
		return err
	})
	return slices.Max(append(newest, described)), err
}
