package backup

import (
	"context"
	"maps"
	"sync"

	"github.com/kbroker/kbroker/internal/objectstore"
)

// inventory tracks the chunks in the store that a backup can reuse instead of writing them again. It is safe for
// concurrent use.
type inventory struct {
	store objectstore.Store

	mu     sync.Mutex
	files  chunkFiles
	marked map[string]bool
	// verified holds the chunks that this backup has written, or has read and found intact.
	verified map[string]bool
}

// refresh lists the store's deletion marks (the lock files with which a pruner announces that it may delete a chunk),
// and then the chunks. The order matters: a pruner removes a mark only after it has finished with the chunk, so a chunk
// that has no mark in the first listing and exists in the second is safe to use.
func (v *inventory) refresh(ctx context.Context) error {
	locks, err := v.store.List(ctx, lockDir)
	if err != nil {
		return err
	}
	files, err := listChunks(ctx, v.store)
	if err != nil {
		return err
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.files, v.marked = files, markedChunks(locks)
	maps.DeleteFunc(v.verified, func(name string, _ bool) bool { return files[name].Bytes == 0 })
	return nil
}

// available reports whether a chunk exists and is not marked for deletion.
func (v *inventory) available(c chunk) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.files.has(c) && !v.marked[c.name()]
}

func (v *inventory) isMarked(c chunk) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.marked[c.name()]
}

func (v *inventory) isVerified(c chunk) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.verified[c.name()]
}

func (v *inventory) markVerified(c chunk) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.files[c.name()], v.verified[c.name()] = objectstore.Object{Name: c.name(), Bytes: c.Bytes}, true
}
