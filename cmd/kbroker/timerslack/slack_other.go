//go:build !linux || !(amd64 || arm64)

package timerslack

// Raise does nothing on this system.
func Raise() error { return nil }
