//go:build race

// Package held checks in race builds (`make race`) that a mutex is held, where a function's comment says so. In other
// builds it costs nothing.
package held

import "sync"

// Checked says that this is a race build.
const Checked = true

// Check panics if nobody holds mu.
func Check(mu sync.Locker) {
	if l, ok := mu.(interface{ TryLock() bool }); ok && l.TryLock() {
		mu.Unlock()
		panic("held: the mutex isn't locked")
	}
}
