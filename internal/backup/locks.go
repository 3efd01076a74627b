package backup

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/kbroker/kbroker/internal/objectstore"
)

// The package comment explains how the lock files are used.
const (
	lockDir       = "locks"
	pendingSuffix = ".backup"
	markSuffix    = ".delete"
	probeSuffix   = ".probe"

	// lockExpiry is the age at which a file that no backup uses is considered abandoned. lockValidity is how long a
	// process relies on its own lock files. The difference allows for clock skew and for stalled processes.
	lockExpiry   = 24 * time.Hour
	lockValidity = time.Hour

	// maxNameAttempts limits the search for a name that no concurrent backup has taken.
	maxNameAttempts = 100
)

// errPruned means that a concurrent command has deleted chunks of a backup, or is about to.
var errPruned = errors.New("another backup command pruned files that this backup needs")

func markPath(chunkName, id string) string { return lockDir + "/" + chunkName + "." + id + markSuffix }

func isLockName(name string) bool {
	return strings.HasSuffix(name, pendingSuffix) || strings.HasSuffix(name, markSuffix) ||
		strings.HasSuffix(name, probeSuffix)
}

// markedChunks returns the chunks that a pruner may delete, from a listing of lockDir.
func markedChunks(locks []objectstore.Object) map[string]bool {
	marked := map[string]bool{}
	for _, o := range locks {
		if name, _, _ := strings.Cut(o.Name, "."); strings.HasSuffix(o.Name, markSuffix) {
			marked[name] = true
		}
	}
	return marked
}

// commit publishes a manifest under a name that sorts after previous, and sets m.Name. It fails if any of the
// manifest's chunks is missing or marked for deletion.
func (t *taker) commit(ctx context.Context, m *Manifest, previous string) error {
	file, pending, started := m.encode(), lockDir+"/"+t.env.uniqueID()+pendingSuffix, t.env.now()
	defer t.removeLock(ctx, pending)
	if err := t.To.Put(ctx, pending, file); err != nil {
		return err
	}
	if err := t.inventory.refresh(ctx); err != nil {
		return err
	}
	for c := range m.chunks() {
		if !t.inventory.available(c) {
			return errPruned
		}
	}
	stale := func() bool { return t.env.now().Sub(started) > lockValidity }
	if stale() {
		return errPruned
	}
	err := objectstore.ErrExists
	for attempt := 0; errors.Is(err, objectstore.ErrExists) && attempt < maxNameAttempts; attempt++ {
		m.Name = nameAfter(previous, m.Time)
		err, previous = t.To.Create(ctx, manifestPath(m.Name), file), m.Name
	}
	if err == nil && stale() {
		return fmt.Errorf("writing backup %s took more than %v, so its files may have been pruned. Check it with "+
			"kbroker backup verify", m.Name, lockValidity)
	}
	return err
}

// removeLock deletes one of this backup's files in lockDir. A failure is only a warning, because the credentials may
// not allow deletion.
func (t *taker) removeLock(ctx context.Context, path string) {
	if err := t.To.Delete(context.WithoutCancel(ctx), path); err != nil {
		t.warn("A lock file could not be deleted: %v", err)
	}
}
