package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/kbroker/kbroker/internal/objectstore"
)

const (
	// deleteWorkers is how many files are marked or deleted concurrently.
	deleteWorkers = 16
	// maxMarks is how many chunks a pruner marks at a time, so that it can delete them well within lockValidity.
	maxMarks = 10_000
)

// backupState is the state of a stored backup.
type backupState int

const (
	complete backupState = iota
	// incomplete: the backup was taken with AcceptLoss, and is missing records.
	incomplete
	// corrupted: the manifest is corrupt, or chunks are missing.
	corrupted
)

// retention decides which backups expire. The caller calls the expires method once for each backup, from the latest to
// the oldest.
type retention struct {
	keep int
	// complete and restorable count the backups that have been seen so far.
	complete, restorable int
	// latest is the latest readable manifest, or nil.
	latest *Manifest
}

// expires reports whether the next older backup should be deleted. A complete or corrupt backup expires once there are
// r.keep newer complete backups. Newer incomplete backups don't count, because the older backup may contain records
// that they are missing. They count only toward the expiry of another incomplete backup. A backup that the latest one
// spares never expires. m is empty if it can't be read.
func (r *retention) expires(name string, m *Manifest, c backupState) bool {
	if r.latest == nil && m.Name != "" {
		r.latest = m
	}
	later := r.complete
	if c == incomplete {
		later = r.restorable
	}
	if c == complete {
		r.complete++
	}
	if c != corrupted {
		r.restorable++
	}
	return r.keep > 0 && later >= r.keep && !r.latest.spares(name)
}

// pruner deletes expired backups, and files that no backup uses. The package comment explains why that is safe without
// a lock.
type pruner struct {
	store objectstore.Store
	env   environment
	keep  int
	warn  func(format string, args ...any)
	// If reclaim is set, the pruner frees space by deleting unused files regardless of their age. A concurrent backup
	// whose files are deleted has to copy them again. The chunks of inUse, if it is not nil, are kept.
	reclaim bool
	inUse   *Manifest
}

// run prunes the store, and returns the names of the backups that it deleted.
func (p pruner) run(ctx context.Context) (pruned []string, err error) {
	locks, err := p.deleteAbandonedFiles(ctx)
	if err != nil {
		return nil, err
	}
	expired, unused, err := p.plan(ctx, markedChunks(locks))
	if err != nil {
		return nil, err
	}
	for _, name := range slices.Backward(expired) {
		if err := p.store.Delete(ctx, manifestPath(name)); err != nil {
			return pruned, err
		}
		pruned = append(pruned, name)
	}
	for len(unused) > 0 {
		n, err := p.deleteChunks(ctx, unused[:min(len(unused), maxMarks)])
		if errors.Is(err, errCorrupt) {
			p.warn("Unused files were not deleted, because a manifest can't be read: %v", err)
			break
		}
		if err != nil {
			return pruned, err
		}
		unused = unused[n:]
	}
	return pruned, nil
}

func (p pruner) abandoned(o objectstore.Object) bool { return p.env.now().Sub(o.Modified) > lockExpiry }

// deleteAbandonedFiles deletes the lock files and temporary files of killed processes. It returns the listing of
// lockDir from before the deletions.
func (p pruner) deleteAbandonedFiles(ctx context.Context) (locks []objectstore.Object, err error) {
	for _, dir := range []string{chunkDir, manifestDir, lockDir} {
		objects, err := p.store.List(ctx, dir)
		if err != nil {
			return nil, err
		}
		var paths []string
		for _, o := range objects {
			temporary := strings.HasPrefix(o.Name, objectstore.TempPrefix)
			isLock := dir == lockDir && isLockName(o.Name)
			if !temporary && !isLock {
				continue
			}
			reclaimed := temporary && p.reclaim
			if reclaimed || p.abandoned(o) {
				paths = append(paths, dir+"/"+o.Name)
			}
		}
		if err := forEach(ctx, p.env, deleteWorkers, paths, p.store.Delete); err != nil {
			return nil, err
		}
		locks = objects
	}
	return locks, nil
}

// plan returns the expired backups, latest first, and the chunks that appear to be unused once those backups are
// deleted.
func (p pruner) plan(ctx context.Context, marked map[string]bool) (expired, unused []string, err error) {
	names, err := Names(ctx, p.store)
	if err != nil {
		return nil, nil, err
	}
	files, err := listChunks(ctx, p.store) // listed after the manifests, so that none of their chunks is missed
	if err != nil {
		return nil, nil, err
	}
	candidates, kept := map[string]bool{}, map[string]bool{}
	for name, o := range files {
		// A recent chunk without a manifest probably belongs to a running backup, or can be reused by the next backup.
		if isChunkName(name) && (p.reclaim || marked[name] || p.abandoned(o)) {
			candidates[name] = true
		}
	}
	keepChunks := func(m *Manifest) {
		for c := range m.chunks() {
			kept[c.name()] = true
			delete(candidates, c.name())
		}
	}
	if p.inUse != nil {
		keepChunks(p.inUse)
	}
	r := retention{keep: p.keep}
	for _, name := range slices.Backward(names) {
		if len(candidates) == 0 && (p.keep == 0 || len(names) <= p.keep) {
			break // the other manifests can't change the result
		}
		m, state, err := p.inspect(ctx, name, files)
		if err != nil {
			return nil, nil, err
		}
		if !r.expires(name, m, state) {
			keepChunks(m)
			continue
		}
		expired = append(expired, name)
		for c := range m.chunks() {
			if !kept[c.name()] {
				candidates[c.name()] = true
			}
		}
	}
	maps.DeleteFunc(candidates, func(name string, _ bool) bool { return kept[name] })
	return expired, slices.Sorted(maps.Keys(candidates)), nil
}

// inspect returns a backup's manifest and its state. The manifest is empty if its file is corrupt or missing.
func (p pruner) inspect(ctx context.Context, name string, files chunkFiles) (*Manifest, backupState, error) {
	m, err := Load(ctx, p.store, name)
	switch {
	case isCorruptOrMissing(err):
		return &Manifest{}, corrupted, nil
	case err != nil:
		return nil, corrupted, err
	case files.checkAll(m.Partitions) != nil:
		return m, corrupted, nil
	case len(m.Missing()) > 0:
		return m, incomplete, nil
	}
	return m, complete, nil
}

// deleteChunks marks chunks for deletion, and then deletes those that no backup uses. It returns the number of names
// that it has processed. That number is less than len(names) if the store has no space for all the deletion marks.
func (p pruner) deleteChunks(ctx context.Context, names []string) (int, error) {
	id, started := p.env.uniqueID(), p.env.now()
	// attempted holds the chunks whose deletion returned an error. Such a deletion may still take effect, so the marks of
	// these chunks are left in place until the marks expire.
	var attempted sync.Map
	removeMarks := func(names []string) error {
		return forEach(context.WithoutCancel(ctx), p.env, deleteWorkers, names, func(ctx context.Context, name string) error {
			if _, uncertain := attempted.Load(name); uncertain {
				return nil
			}
			return p.store.Delete(ctx, markPath(name, id))
		})
	}
	err := forEach(ctx, p.env, deleteWorkers, names, func(ctx context.Context, name string) error {
		return p.store.Put(ctx, markPath(name, id), nil)
	})
	if errors.Is(err, objectstore.ErrNoSpace) && len(names) > 1 {
		if err := removeMarks(names); err != nil {
			return 0, err
		}
		return p.deleteChunks(ctx, names[:len(names)/2])
	}
	var used map[string]bool
	if err == nil {
		used, err = p.usedChunks(ctx)
	}
	if err == nil {
		err = forEach(ctx, p.env, deleteWorkers, names, func(ctx context.Context, name string) error {
			if used[name] {
				return nil
			}
			if p.env.now().Sub(started) > lockValidity {
				return fmt.Errorf("pruning took more than %v. The next backup will continue pruning", lockValidity)
			}
			err := p.store.Delete(ctx, chunkDir+"/"+name)
			if err != nil {
				attempted.Store(name, true)
			}
			return err
		})
	}
	return len(names), errors.Join(err, removeMarks(names))
}

// usedChunks returns the chunks of all backups, including those that are being committed. The manifests in lockDir are
// read first, because a backup writes its manifest before it deletes its lock file.
func (p pruner) usedChunks(ctx context.Context) (map[string]bool, error) {
	used := map[string]bool{}
	for _, dir := range []string{lockDir, manifestDir} {
		objects, err := p.store.List(ctx, dir)
		if err != nil {
			return nil, err
		}
		for _, o := range objects {
			if _, ok := backupName(o.Name); !ok && !strings.HasSuffix(o.Name, pendingSuffix) {
				continue
			}
			m, err := loadManifest(ctx, p.store, dir+"/"+o.Name)
			if errors.Is(err, objectstore.ErrNotFound) {
				continue
			}
			if err != nil {
				return nil, err
			}
			for c := range m.chunks() {
				used[c.name()] = true
			}
		}
	}
	return used, nil
}
