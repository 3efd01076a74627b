//go:build !race

// Package held checks in race builds (`make race`) that a mutex is held, where a function's comment says so. In other
// builds it costs nothing.
package held

import "sync"

// Checked says that this is a race build.
const Checked = false

// Check does nothing in this build.
func Check(sync.Locker) {}
