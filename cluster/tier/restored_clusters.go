package tier

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// requireUnused returns an error if a restored cluster uses any of these objects in the directory storeID. Such a
// cluster writes nothing there until it takes the directory over, but its own descriptions name the objects.
func (rs *resolver) requireUnused(ctx context.Context, storeID string, keys []metadata.RemoteKey) error {
	if len(keys) == 0 {
		return nil
	}
	byTopic := map[metadata.TopicID][]metadata.RemoteKey{}
	for _, k := range keys {
		byTopic[k.Topic] = append(byTopic[k.Topic], k)
	}
	clusters, err := rs.listSmall(ctx, clustersDir)
	if err != nil {
		return err
	}
	for _, c := range clusters {
		if !isToken(c.Name) || c.Name == storeID {
			continue
		}
		listing, err := rs.listSmall(ctx, c.Name+"/"+topicsDir)
		if err != nil {
			return err
		}
		names := descriptionNames(listing, "")
		maps.DeleteFunc(names, func(id metadata.TopicID, _ []string) bool { return byTopic[id] == nil })
		for _, id := range slices.SortedFunc(maps.Keys(names), compareIDs) {
			remedy := "If that cluster is gone for good, remove the object " + clusterKey(c.Name)
			d, err := readDescription(ctx, rs.cfg.Store, c.Name, names[id])
			if err != nil {
				return fmt.Errorf("nothing was changed, because a restored cluster may use these objects: %w. Try again. %s",
					err, remedy)
			}
			if slices.ContainsFunc(byTopic[id], func(k metadata.RemoteKey) bool { return d.uses(storeID, k) }) {
				return fmt.Errorf("nothing was changed, because the restored cluster in the directory %s uses these objects. "+
					"Delete its topic %s first. %s", c.Name, d.Name, remedy)
			}
		}
	}
	return nil
}

// readOtherDescriptions returns other clusters' descriptions of this cluster's topics by store ID, and a message for
// each corrupt one. Besides dirs, it reads all clusters of the location: after a rollback to a restored data directory
// that had never been started, one of them is this cluster's lost history.
func (rs *resolver) readOtherDescriptions(
	ctx context.Context, img *metadata.Image, dirs []string,
) (others map[string][]*description, unreadable []string, _ error) {
	clusters, err := rs.listSmall(ctx, clustersDir)
	if err != nil {
		return nil, nil, err
	}
	dirs = slices.Clone(dirs)
	for _, c := range clusters {
		if isToken(c.Name) && c.Name != img.RemoteStoreID() {
			dirs = append(dirs, c.Name)
		}
	}
	slices.Sort(dirs)
	others = map[string][]*description{}
	for _, dir := range slices.Compact(dirs) {
		listing, err := rs.listSmall(ctx, dir+"/"+topicsDir)
		if err != nil {
			return nil, nil, err
		}
		names := descriptionNames(listing, "")
		maps.DeleteFunc(names, func(id metadata.TopicID, _ []string) bool {
			return img.TopicByID(id) == nil && !img.HasTombstone(metadata.TopicDir(id))
		})
		r := &recovery{store: rs.cfg.Store, storeID: dir, parallelism: rs.parallelism}
		descriptions, corrupt, err := r.readDescriptions(ctx, names)
		if err != nil {
			return nil, nil, err
		}
		others[dir], unreadable = descriptions, append(unreadable, corrupt...)
	}
	return others, unreadable, nil
}

// uses reports whether an object in the directory origin lies within one of the topic's runs.
func (s *topicState) uses(origin string, k metadata.RemoteKey) bool {
	if int(k.Partition) >= len(s.Partitions) {
		return false
	}
	l := s.Partitions[k.Partition]
	return k.Segment.End > l.Start && slices.ContainsFunc(l.Runs, func(r run) bool {
		return r.Last.Origin == origin && k.Segment.End <= r.Last.End
	})
}
