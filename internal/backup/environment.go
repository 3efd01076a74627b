package backup

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"time"

	"github.com/kbroker/kbroker/internal/base/parallel"
)

// Workers is how many partitions are copied or restored concurrently. Each worker has one chunk in memory.
const Workers = 4

// environment holds the dependencies that the simulation test replaces. The zero value uses the real ones.
type environment struct {
	clock func() time.Time
	newID func() string
	// sequential runs everything on the calling goroutine.
	sequential bool
}

// now returns the wall clock time. It strips the monotonic clock reading, so that durations include any time for which
// the machine was suspended.
func (e environment) now() time.Time {
	if e.clock != nil {
		return e.clock()
	}
	return time.Now().Round(0)
}

// uniqueID returns a hexadecimal ID that is unique across calls and processes.
func (e environment) uniqueID() string {
	if e.newID != nil {
		return e.newID()
	}
	var id [8]byte
	_, _ = rand.Read(id[:]) // rand.Read never fails
	return hex.EncodeToString(id[:])
}

// forEach calls f for all items, with up to the given number of workers, and stops at the first error.
func forEach[T any](ctx context.Context, e environment, workers int, items []T,
	f func(context.Context, T) error) error {
	if e.sequential {
		for _, item := range items {
			if err := f(ctx, item); err != nil {
				return err
			}
		}
		return nil
	}
	return parallel.ForEach(ctx, workers, len(items), func(ctx context.Context, i int) error { return f(ctx, items[i]) })
}
