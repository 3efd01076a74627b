package tier

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/text"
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
	if err := rs.ownership.requireStopped(ctx, rivals...); err != nil {
		return err
	}
	if action == TakeOver {
		if err := rs.checkTakeOver(ctx, rivals, report); err != nil {
			return err
		}
	}
	if err := rs.ownership.markOwned(ctx, storeID, origins, others, report); err != nil {
		return err
	}
	for _, origin := range origins {
		objects, err := list(ctx, rs.cfg.Store, origin)
		if err != nil {
			return err
		}
		// Restores stop offering the former cluster, whose objects start to expire, unless it has records of its own.
		if n := notAdopted(img, origin, objects); n > 0 {
			report.Notes = append(report.Notes, fmt.Sprintf("The directory %s also has %s that this cluster doesn't use. "+
				"They are kept; restore them with --tiered-directory %[1]s.", origin, text.Counted(n, "object")))
		} else if err := rs.deleteSmall(ctx, clusterKey(origin)); err != nil {
			return err
		}
		report.Done = append(report.Done, "the objects in the directory "+origin+" now expire with their records")
	}
	return rs.setState(ctx, metadata.TieringTakenOver, strings.Join(origins, " "))
}

// checkTakeOver returns an error if the take-over needs --drop-expired. rivals are the store IDs of earlier owners.
func (rs *resolver) checkTakeOver(ctx context.Context, rivals []string, report *Report) error {
	f, err := rs.inspect(ctx) // retention has continued while the rivals were watched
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
