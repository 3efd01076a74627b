// Package parallel runs a bounded number of calls at a time.
package parallel

import (
	"cmp"
	"context"

	"golang.org/x/sync/errgroup"
)

// ForEach calls f for the numbers below n, at most limit at a time. After the first error, it starts no further call,
// and cancels the context of the running ones.
func ForEach(ctx context.Context, limit, n int, f func(ctx context.Context, i int) error) error {
	g, running := errgroup.WithContext(ctx)
	g.SetLimit(limit)
	for i := 0; i < n && running.Err() == nil; i++ {
		g.Go(func() error {
			if running.Err() != nil {
				return nil
			}
			return f(running, i)
		})
	}
	return cmp.Or(g.Wait(), ctx.Err())
}
