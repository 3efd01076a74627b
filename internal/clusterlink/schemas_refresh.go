package clusterlink

import (
	"context"
	"time"

	"github.com/kbroker/kbroker/internal/base/wake"
)

const (
	// schemaRefreshTimeout is how long a lookup of an unknown schema waits for the sources.
	schemaRefreshTimeout = 5 * time.Second
	// minSchemaRefreshPause is the minimum time between two imports on demand, so that lookups of schemas that don't exist
	// can't overload the source.
	minSchemaRefreshPause = 250 * time.Millisecond
)

// schemaRefresh lets concurrent lookups share an import.
type schemaRefresh struct {
	// busy is a lock that is held during an import. It guards the fields below.
	busy                 chan struct{}
	startedAt, allowedAt time.Time
}

// RefreshSchemas is called when a client looks up a schema that the registry doesn't have. A link that imports schemas
// does so only once per interval, so mirrored records can arrive before their schema. RefreshSchemas imports the new
// schemas now, and reports whether the lookup is worth repeating.
func (s *Service) RefreshSchemas(ctx context.Context) (refreshed bool) {
	ctx, cancel := context.WithTimeout(ctx, schemaRefreshTimeout)
	defer cancel()
	for _, l := range s.runningLinks() {
		if l.runs(runSyncs) && !l.knownUnreachable() && l.importsSchemas(s.Node.Image()) {
			l.refreshSchemas(ctx)
			refreshed = true
		}
	}
	return refreshed
}

// refreshSchemas returns when an import that started after the call has finished, or when ctx is done.
func (l *link) refreshSchemas(ctx context.Context) {
	r, calledAt := &l.schemaRefresh, time.Now()
	select {
	case r.busy <- struct{}{}:
	case <-ctx.Done():
		return
	}
	if r.startedAt.After(calledAt) {
		<-r.busy
		return
	}
	// The import doesn't end with the lookup, so that a slow one still serves the client's next attempt.
	done := make(chan struct{})
	finish := func() {
		<-r.busy
		close(done)
	}
	if !l.spawn(func(ctx context.Context) {
		defer finish()
		wake.Sleep(ctx, time.Until(r.allowedAt))
		r.startedAt = time.Now()
		_, _ = l.syncSchemas(ctx, false) // the next sync reports any error or conflict
		r.allowedAt = time.Now().Add(max(time.Since(r.startedAt), minSchemaRefreshPause))
	}) {
		finish()
	}
	select {
	case <-done:
	case <-ctx.Done():
	}
}
