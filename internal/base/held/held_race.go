//go:build race

// Package held checks in race builds (`make race`) that a mutex is held where a function requires it. In other builds
// it costs nothing.
package held

import "sync"

// Checked is true in race builds.
const Checked = true

// Check panics if mu is not locked.
func Check(mu sync.Locker) {
	if l, ok := mu.(interface{ TryLock() bool }); ok && l.TryLock() {
		mu.Unlock()
		panic("held.Check: a function was called without holding the mutex that it requires")
	}
}
