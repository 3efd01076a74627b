package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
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

// errPruned means that chunks of a backup are missing, or that a concurrent command is about to delete them.
var errPruned = errors.New("files that this backup needs were pruned by another backup command, or lost by the store")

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
	if err != nil {
		return err
	}
	if stale() {
		return fmt.Errorf("writing backup %s took more than %v, so its files may have been pruned. Check it with "+
			"kbroker backup verify", m.Name, lockValidity)
	}
	return t.confirmManifest(ctx, m.Name, file)
}

// confirmManifest reads back the manifest that this backup has written.
func (t *taker) confirmManifest(ctx context.Context, name string, file []byte) error {
	err := objectstore.CompareExisting(ctx, t.To, manifestPath(name), file)
	if errors.Is(err, objectstore.ErrNotFound) {
		names, err := Names(ctx, t.To)
		if err != nil || slices.Max(append(names, "")) > name {
			return err // a concurrent command has taken a later backup, and pruned this one
		}
	}
	if errors.Is(err, objectstore.ErrNotFound) || errors.Is(err, objectstore.ErrExists) {
		return notStored(manifestPath(name))
	}
	return err
}

func notStored(path string) error {
	return fmt.Errorf("%w: %s was accepted, but can't be read back intact", objectstore.ErrUnexpectedResponse, path)
}

// removeLock deletes one of this backup's files in lockDir. A failure is only a warning, because the credentials may
// not allow deletion.
func (t *taker) removeLock(ctx context.Context, path string) {
	if err := t.To.Delete(context.WithoutCancel(ctx), path); err != nil {
		t.warn("A lock file could not be deleted: %v", err)
	}
}
