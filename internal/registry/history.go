package registry

import (
	"context"
	"sync"

	"github.com/kbroker/kbroker/internal/registry/catalog"
)

// IDHistory remembers, in memory, the schema IDs that were removed from the schemas topic when a test reset the
// brokers. The brokers of an in-process cluster share one IDHistory. The zero value is empty and ready to use.
type IDHistory struct {
	mu      sync.Mutex
	archive *catalog.Archive
}

func (h *IDHistory) get() *catalog.Archive {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.archive
}

func (h *IDHistory) add(c *catalog.Catalog) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.archive = h.archive.With(c)
}

// KeepIDs records the current schema IDs and then calls replace, which must reset the brokers of the given registries
// or restore a snapshot. Subjects and settings are discarded with the schemas topic, but schema IDs are preserved,
// because clients cache them: an old ID still resolves, is reused for the same schema, and is never assigned to a
// different one. IDs in a restored snapshot take precedence.
//
// If the topic's leader is down, only the IDs that the running brokers have already read are kept.
func KeepIDs(ctx context.Context, all []*Registry, replace func() error) error {
	for _, r := range all {
		r.keepsInProgress.Add(1)
		defer r.keepsInProgress.Add(-1)
	}
	if latest := mostAdvanced(ctx, all); latest != nil {
		latest.mu.RLock()
		done := map[*IDHistory]bool{}
		for _, r := range all {
			if !done[r.cfg.History] {
				r.cfg.History.add(latest.known.catalog)
				done[r.cfg.History] = true
			}
		}
		latest.mu.RUnlock()
	}
	return replace()
}

// mostAdvanced returns the registry that has read the most of the topic, or nil if the topic does not exist. The
// registry on the partition leader first reads up to the log end, which it can do without contacting other brokers.
func mostAdvanced(ctx context.Context, all []*Registry) (latest *Registry) {
	furthest := int64(0)
	for _, r := range all {
		b := r.cfg.Broker()
		if b.Node == nil {
			continue
		}
		if b.leads(b.Node.Image().Topic(b.Topic)) {
			_ = r.retry(ctx, readTimeout, r.readAfterWrites) // on failure, use what has been read so far
		}
		r.mu.RLock()
		if r.known.isOf(b.Node) && r.known.at.Next > furthest {
			latest, furthest = r, r.known.at.Next
		}
		r.mu.RUnlock()
	}
	return latest
}

// readAfterWrites waits for any write in progress to finish, and then reads the topic to its end.
func (r *Registry) readAfterWrites(ctx context.Context, b Broker) error {
	if err := r.writeLock.lock(ctx); err != nil {
		return err
	}
	defer r.writeLock.unlock()
	return r.catchUp(ctx, b)
}
