package tier

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/objectstore"
)

func (rs *resolver) takeOverOrigins(ctx context.Context, action Action, img *metadata.Image, report *Report) error {
	storeID, origins := img.RemoteStoreID(), formerDirs(img)
	others, err := rs.ownership.listMarks(ctx, storeID, append([]string{storeID}, origins...))
	if err != nil {
		return err
	}
	rivals := slices.Clone(origins)
	for _, k := range others {
		rivals = append(rivals, k.owner)
	}
	check := func() error {
		if action == TakeOverAndExpire {
			return nil
		}
		return rs.checkTakeOver(ctx, rivals, report)
	}
	if err := check(); err != nil { // before the long wait
		return err
	}
	if err := rs.ownership.requireStopped(ctx, rivals...); err != nil {
		return err
	}
	if err := check(); err != nil { // retention has continued meanwhile
		return err
	}
	if err := rs.ownership.markOwned(ctx, storeID, origins, others, report); err != nil {
		return err
	}
	for _, origin := range origins {
		objects, err := list(ctx, rs.cfg.Store, origin)
		if err != nil {
			return err
		}
		if err := rs.adoptLeftovers(ctx, origin, objects); err != nil {
			return err
		}
		// Restores stop offering the former cluster, whose objects start to expire, unless it has records of its own.
		if n := len(notAdopted(rs.node.Image(), origin, objects)); n > 0 {
			report.Notes = append(report.Notes, fmt.Sprintf("The directory %s also has %s that this cluster doesn't use. "+
				"They are kept; restore them with --tiered-directory %[1]s.", origin, text.Counted(n, "object")))
		} else if err := rs.deleter.deleteSmall(ctx, clusterKey(origin)); err != nil {
			return err
		}
		report.Done = append(report.Done, "the objects in the directory "+origin+" now expire with their records")
	}
	return rs.setState(ctx, metadata.TieringTakenOver, strings.Join(origins, " "))
}

// checkTakeOver returns an error if the take-over needs --drop-expired. rivals are the store IDs of earlier owners.
func (rs *resolver) checkTakeOver(ctx context.Context, rivals []string, report *Report) error {
	f, err := rs.inspect(ctx)
	if err != nil {
		return err
	}
	gained := slices.DeleteFunc(formerDirs(f.img), func(dir string) bool { return slices.Contains(takenOver(f.img), dir) })
	if len(gained)+len(f.marks) == 0 {
		return nil
	}
	var released []metadata.RemoteKey
	for _, origin := range gained {
		objects, err := list(ctx, rs.cfg.Store, origin)
		if err != nil {
			return err
		}
		released = append(released, adoptionOf(f.img).deletedIn(f.img, origin, objects)...)
	}
	others, unreadable, err := rs.readOtherDescriptions(ctx, f.img, rivals)
	if err != nil {
		return err
	}
	problems := rs.forecast(f).ofTakeOver(others, released)
	for _, bad := range unreadable {
		problems = append(problems, bad+". It may have had a longer retention. Check the topic's configs, then pass "+
			"--drop-expired")
	}
	return report.reject(problems)
}

// adoptLeftovers adopts the objects of a former cluster that no restore would use: those whose deletion its
// descriptions record, and an upload that it never finished. Like all adopted objects, they are deleted once this
// cluster has deleted their offsets.
func (rs *resolver) adoptLeftovers(ctx context.Context, origin string, objects []objectstore.Object) error {
	img := rs.node.Image()
	r := &recovery{store: rs.cfg.Store, storeID: origin, parallelism: rs.parallelism}
	descriptions, _, err := r.readDescriptions(ctx, descriptionNames(objects, topicsDir+"/"))
	if err != nil {
		return err
	}
	described := map[metadata.TopicID]*description{}
	for _, d := range descriptions {
		described[d.id] = d
	}
	adopted, left := adoptionOf(img), notAdopted(img, origin, objects)
	var tombstones []string
	var later []metadata.RemoteKey
	for _, k := range left {
		switch d := described[k.Topic]; {
		case d == nil:
		case !d.Tiered:
			adopted.add(k)
			if img.TopicByID(k.Topic) == nil {
				tombstones = append(tombstones, metadata.TopicDir(k.Topic))
			}
		case partitionOf(img, k) == nil || int(k.Partition) >= len(d.Partitions):
		case k.Segment.End <= d.Partitions[k.Partition].Start:
			adopted.add(k)
		case k.Segment.End > d.Partitions[k.Partition].End:
			later = append(later, k)
		}
	}
	if later, err = r.unfinishedUploads(ctx, later); err != nil {
		return err
	}
	for _, k := range later {
		adopted.add(k)
	}
	if err := rs.addTombstones(ctx, tombstones); err != nil {
		return err
	}
	return rs.updateState(ctx, adoptionKey, adopted.encode())
}

// unfinishedUploads returns the objects of the partitions in which none of them may complete an upload.
func (r *recovery) unfinishedUploads(ctx context.Context, keys []metadata.RemoteKey) ([]metadata.RemoteKey, error) {
	finished := map[partitionID]bool{}
	for _, k := range keys {
		if id := (partitionID{k.Topic, k.Partition}); !finished[id] {
			footer, err := r.readFooter(ctx, id, k.Segment)
			if err != nil && !isMissingOrCorrupt(err) {
				return nil, err
			}
			finished[id] = err != nil || footer.StateBytes > 0
		}
	}
	isFinished := func(k metadata.RemoteKey) bool { return finished[partitionID{k.Topic, k.Partition}] }
	return slices.DeleteFunc(keys, isFinished), nil
}
