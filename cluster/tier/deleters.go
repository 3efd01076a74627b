package tier

import (
	"context"
	"fmt"

	"github.com/kbroker/kbroker/internal/objectstore"
)

// A part of the Manager deletes objects only through one of these deleters, and has one only if New gives it one.

// segmentDeleter deletes objects that hold records. The sweeper uses it for garbage (evidence.go), and the uploader for
// its own uploads that were never reported to the controller.
type segmentDeleter struct {
	store  objectstore.Store
	counts *counters
}

func (d segmentDeleter) deleteSegment(ctx context.Context, key string) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	d.counts.deleteRequests.Add(1)
	if err := d.store.Delete(ctx, key); err != nil {
		d.counts.deleteErrors.Add(1)
		return fmt.Errorf("deleting %s: %w", key, err)
	}
	return nil
}

// smallDeleter deletes objects that hold no records, such as claims, location tokens and replaced descriptions.
type smallDeleter struct{ store objectstore.Store }

func (d smallDeleter) deleteSmall(ctx context.Context, key string) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	if err := d.store.Delete(ctx, key); err != nil {
		return fmt.Errorf("deleting %s: %w", key, err)
	}
	return nil
}
