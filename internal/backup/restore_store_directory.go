package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/tier"
	"github.com/kbroker/kbroker/internal/base/text"
)

// chooseCluster returns the store ID of the cluster to restore.
func (t *tieredPlanner) chooseCluster(ctx context.Context) (string, error) {
	if t.Tiered.StoreID != "" {
		return t.Tiered.StoreID, nil
	}
	clusters, err := tier.FindClusters(ctx, t.Tiered.Store)
	if err != nil {
		return "", fmt.Errorf("reading tiered storage: %w", err)
	}
	own := t.source.RemoteStoreID()
	if own != "" {
		// A cluster that was restored earlier has the same cluster ID, and may have uploaded more records since.
		clusters = slices.DeleteFunc(clusters, func(c tier.StoredCluster) bool { return c.ClusterID != t.source.ClusterID })
		i := slices.IndexFunc(clusters, func(c tier.StoredCluster) bool { return c.StoreID != own })
		if i < 0 {
			return own, nil
		}
		return "", fmt.Errorf("the backup uses the directory %s, but an earlier restore of this cluster, or a start with "+
			"empty data directories, has used %s. Choose one with --tiered-directory: %s", own, clusters[i].StoreID,
			t.describeClusters(ctx, clusters))
	}
	switch len(clusters) {
	case 0:
		return "", errors.New("the location describes no tiered topics. Pass the --tiered-storage location that the " +
			"brokers used, or --tiered-directory for a directory that was taken over or has lost its descriptions. " +
			"Objects from before format version 9 can be restored once a later broker has run on them")
	case 1:
		return clusters[0].StoreID, nil
	}
	return "", fmt.Errorf("the location has the directories of several clusters. Choose one with --tiered-directory: %s",
		t.describeClusters(ctx, clusters))
}

// describeClusters returns what an operator needs to choose one of the clusters.
func (t *tieredPlanner) describeClusters(ctx context.Context, clusters []tier.StoredCluster) string {
	var lines []string
	for _, c := range clusters {
		latest := "unknown"
		if millis, err := c.NewestMillis(ctx, t.Tiered.Store); err != nil {
			latest += ": " + err.Error()
		} else if millis >= 0 {
			latest = time.UnixMilli(millis).UTC().Format(time.RFC3339)
		}
		lines = append(lines, fmt.Sprintf("%s (cluster %s, with %s, latest record %s)", c.StoreID, c.ClusterID,
			text.Some(c.Topics, 5), latest))
	}
	return strings.Join(lines, "; ")
}

// checkDirectory returns an error if the chosen directory doesn't continue the backup's topics, and the request doesn't
// accept that. A cluster with a fixed ID gets such a directory when it starts with empty disks.
func (t *tieredPlanner) checkDirectory(found *tier.Recovered) error {
	own := t.source.RemoteStoreID()
	inBackup := func(id metadata.TopicID) bool { return t.source.TopicByID(id) != nil }
	if own == "" || own == t.storeID || slices.ContainsFunc(found.TopicIDs, inBackup) {
		return nil
	}
	if !t.AcceptLoss {
		return fmt.Errorf("nothing was restored: the directory %s has none of the backup's topic IDs, as after a start "+
			"with empty data directories. Pass --tiered-directory %s, the backup's directory, or --accept-loss to restore "+
			"without the later records in it", t.storeID, own)
	}
	t.losses = append(t.losses, fmt.Sprintf("any records that were uploaded to the backup's directory %s after the backup",
		own))
	return nil
}
