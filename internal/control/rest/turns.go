package rest

import (
	"context"
	"net/http"
	"time"

	"golang.org/x/sync/semaphore"
)

const (
	// smallBodyBytes is the size up to which a JSON body never waits for its turn.
	smallBodyBytes = 1 << 20
	// maxLargeBodiesBytes limits the total size of the larger bodies whose calls are running. A call takes several times
	// as much memory as its body.
	maxLargeBodiesBytes = maxBodyBytes
	// turnTimeout limits the wait for a turn.
	turnTimeout = 5 * time.Minute
)

// turn is one call's share of maxLargeBodiesBytes.
type turn struct {
	bodies    *semaphore.Weighted
	heldBytes int64
}

type turnKey struct{}

// WithTurns makes the calls that have large JSON bodies take turns. If such handlers are nested, they share the limit
// of the outermost.
func WithTurns(next http.Handler) http.Handler {
	bodies := semaphore.NewWeighted(maxLargeBodiesBytes)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Context().Value(turnKey{}) == nil {
			t := &turn{bodies: bodies}
			defer func() { bodies.Release(t.heldBytes) }()
			r = r.WithContext(context.WithValue(r.Context(), turnKey{}, t))
		}
		next.ServeHTTP(w, r)
	})
}

// awaitTurn waits until a call may hold a large body of this size. The turn lasts until the call has responded.
func awaitTurn(w http.ResponseWriter, r *http.Request, sizeBytes int64) error {
	t, ok := r.Context().Value(turnKey{}).(*turn)
	if !ok {
		return nil
	}
	ctx, cancel := context.WithTimeout(r.Context(), turnTimeout)
	defer cancel()
	if t.bodies.Acquire(ctx, sizeBytes) != nil {
		return &Problem{Status: http.StatusServiceUnavailable, Text: "the call wasn't started, because other calls " +
			"with bodies above 1 MiB kept it waiting. Try again, or send smaller bodies"}
	}
	t.heldBytes = sizeBytes

	// The wait doesn't count against the client's time to send the body.
	_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(bodyReadTimeout))
	return nil
}
