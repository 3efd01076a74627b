package testkit

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"
)

// permanent is an error that Retry doesn't retry.
type permanent struct{ error }

func (p permanent) Unwrap() error { return p.error }

// Permanent marks an error as one that waiting can't cure, such as the exit of the process that is waited for.
func Permanent(err error) error { return permanent{err} }

// Retry calls try until it returns nil or a Permanent error, the timeout has passed, or ctx ends. It returns the last
// error. The longer it has been waiting, the longer it sleeps between two calls. In a synctest bubble, the time is
// virtual.
func Retry(ctx context.Context, timeout time.Duration, try func() error) error {
	for start := time.Now(); ; {
		err := try()
		waited := time.Since(start)
		switch {
		case err == nil || errors.As(err, new(permanent)):
			return err
		case ctx.Err() != nil:
			return errors.Join(ctx.Err(), err)
		case waited > timeout:
			return fmt.Errorf("after %s: %w", timeout, err)
		}
		time.Sleep(min(2*time.Millisecond+waited/10, 250*time.Millisecond))
	}
}

// Eventually is Retry for a test, which fails if try doesn't succeed.
func Eventually(t testing.TB, timeout time.Duration, try func() error) {
	t.Helper()
	Check(t, Retry(context.Background(), timeout, try)) // not the test's context, which has ended in its cleanups
}

// Await is Eventually for a boolean condition. what describes the condition in the failure message.
func Await(t testing.TB, timeout time.Duration, what string, ok func() bool) {
	t.Helper()
	Eventually(t, timeout, func() error {
		if ok() {
			return nil
		}
		return errors.New("still waiting for: " + what)
	})
}
