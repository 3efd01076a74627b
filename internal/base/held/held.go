//go:build !race

// Package held checks in race builds (`make race`) that a mutex is held where a function requires it. In other builds
// it costs nothing.
package held

import "sync"

// Checked is true in race builds.
const Checked = false

// Check does nothing in this build.
func Check(sync.Locker) {}
