//go:build !linux || !(amd64 || arm64)

package timerslack

import "context"

// Raise does nothing on this system.
func Raise(context.Context) error { return nil }
