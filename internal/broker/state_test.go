package broker

import (
	"errors"
	"log/slog"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/configtest"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// If the new state of a reset or restore fails to start, the broker keeps running with its previous state.
func TestState_that_fails_before_it_is_used(t *testing.T) {
	for _, used := range []bool{false, true} {
		b, err := Start(t.Context(), configtest.New(t, nil), slog.New(slog.DiscardHandler))
		testkit.Check(t, err)
		next := newState(b)
		if used {
			next.propagateFailure()
		}
		next.running.Go(func() error { return errors.New("its node failed") })
		_ = next.running.Wait()
		if err := b.Stop(); (err != nil) != used { // Stop waits for all components
			t.Errorf("used: %v; the broker ends with %v", used, err)
		}
	}
}
