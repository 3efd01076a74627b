package tier

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/objectstore"
)

// A restored cluster shares objects with the former one, and only one of them may delete those. A cluster that takes a
// directory over leaves its mark there, in place of all others. A cluster that finds another's mark in a directory that
// it considers its own deletes nothing until it takes the directory back. The marks are kept among the claims, where
// they stop older brokers too.

const (
	markPrefix = "owner-"
	markText   = "The kbroker cluster whose directory is in this object's name has taken this directory over.\n"
)

// ErrTakenOver means that another cluster has taken over objects that this cluster considers its own.
var ErrTakenOver = errors.New("another cluster has taken over this cluster's objects in tiered storage")

// ownerMark says that a cluster has taken a directory over. Both fields are store IDs.
type ownerMark struct{ dir, owner string }

func (k ownerMark) key() string { return claimsOf(k.dir) + "/" + markPrefix + k.owner }

func (k ownerMark) conflict() error {
	return fmt.Errorf("%w (%s), and may delete them. This cluster deletes none. Stop it, or run kbroker tier take-over "+
		"on it if the other cluster is gone for good", ErrTakenOver, k.key())
}

// foreignMarks returns the marks in the listing of a directory's claims, except that of the cluster storeID.
func foreignMarks(storeID, dir string, listing []objectstore.Object) (marks []ownerMark) {
	for _, o := range listing {
		if owner, ok := strings.CutPrefix(o.Name, markPrefix); ok && isToken(owner) && owner != storeID {
			marks = append(marks, ownerMark{dir: dir, owner: owner})
		}
	}
	return marks
}

// listMarks returns the foreign marks in some directories. If one that this cluster has taken over has no mark at all,
// as in an older copy of the store, it writes its own again.
func (m *Manager) listMarks(ctx context.Context, storeID string, dirs []string) (marks []ownerMark, _ error) {
	for _, dir := range dirs {
		listing, err := m.listSmall(ctx, claimsOf(dir))
		if err != nil {
			return nil, err
		}
		marks = append(marks, foreignMarks(storeID, dir, listing)...)
		if len(foreignMarks("", dir, listing)) > 0 || !slices.Contains(takenOver(m.node.Image()), dir) {
			continue
		}
		if err := m.restoreMark(ctx, ownerMark{dir: dir, owner: storeID}); err != nil {
			return nil, err
		}
	}
	return marks, nil
}

func (m *Manager) restoreMark(ctx context.Context, k ownerMark) error {
	if err := readMarker(ctx, m.cfg.Store, k.dir); errors.Is(err, ErrWrongStore) {
		return nil // the directory is gone
	} else if err != nil {
		return err
	}
	return putSmall(ctx, m.cfg.Store, k.key(), []byte(markText))
}

// markOwned makes this cluster the owner of the origins and of its own directory, in place of the others.
func (m *Manager) markOwned(
	ctx context.Context, storeID string, origins []string, others []ownerMark, report *Report,
) error {
	dirs := slices.Clone(origins)
	if slices.ContainsFunc(others, func(k ownerMark) bool { return k.dir == storeID }) {
		dirs = append(dirs, storeID)
		// The other cluster has hidden this one from restores.
		if err := putSmall(ctx, m.cfg.Store, clusterKey(storeID), []byte(clusterText)); err != nil {
			return err
		}
	}
	for _, dir := range dirs {
		if err := putSmall(ctx, m.cfg.Store, ownerMark{dir: dir, owner: storeID}.key(), []byte(markText)); err != nil {
			return err
		}
	}
	for _, k := range others {
		if err := m.deleteSmall(ctx, k.key()); err != nil {
			return err
		}
		report.Done = append(report.Done, fmt.Sprintf("took the directory %s from the cluster in %s", k.dir, k.owner))
	}
	return nil
}

// checkTakeOver returns an error if the take-over needs --drop-expired. rivals are the store IDs of earlier owners.
func (m *Manager) checkTakeOver(ctx context.Context, rivals []string, report *Report) error {
	f, err := m.inspect(ctx) // retention has continued while the rivals were watched
	if err != nil {
		return err
	}
	gained := slices.DeleteFunc(formerDirs(f.img), func(dir string) bool { return slices.Contains(takenOver(f.img), dir) })
	if len(gained)+len(f.marks) == 0 {
		return nil
	}
	var released []metadata.RemoteKey
	for _, origin := range gained {
		objects, err := list(ctx, m.cfg.Store, origin)
		if err != nil {
			return err
		}
		released = append(released, adoptionOf(f.img).deletedIn(f.img, origin, objects)...)
	}
	others, unreadable, err := m.readOtherDescriptions(ctx, f.img, rivals)
	if err != nil {
		return err
	}
	problems := m.forecast(f).ofTakeOver(others, released)
	for _, bad := range unreadable {
		problems = append(problems, bad+". It may have had a longer retention. Check the topic's configs, then pass "+
			"--drop-expired")
	}
	return report.reject(problems)
}

func (m *Manager) takeOverOrigins(ctx context.Context, action Action, img *metadata.Image, report *Report) error {
	storeID, origins := img.RemoteStoreID(), formerDirs(img)
	others, err := m.listMarks(ctx, storeID, append([]string{storeID}, origins...))
	if err != nil {
		return err
	}
	rivals := slices.Clone(origins)
	for _, k := range others {
		rivals = append(rivals, k.owner)
	}
	if err := m.requireStopped(ctx, rivals...); err != nil {
		return err
	}
	if action == TakeOver {
		if err := m.checkTakeOver(ctx, rivals, report); err != nil {
			return err
		}
	}
	if err := m.markOwned(ctx, storeID, origins, others, report); err != nil {
		return err
	}
	for _, origin := range origins {
		objects, err := list(ctx, m.cfg.Store, origin)
		if err != nil {
			return err
		}
		// Restores stop offering the former cluster, whose objects start to expire, unless it has records of its own.
		if n := notAdopted(img, origin, objects); n > 0 {
			report.Notes = append(report.Notes, fmt.Sprintf("The directory %s also has %s that this cluster doesn't use. "+
				"They are kept; restore them with --tiered-directory %[1]s.", origin, text.Counted(n, "object")))
		} else if err := m.deleteSmall(ctx, clusterKey(origin)); err != nil {
			return err
		}
		report.Done = append(report.Done, "the objects in the directory "+origin+" now expire with their records")
	}
	return m.setState(ctx, metadata.TieringTakenOver, strings.Join(origins, " "))
}
