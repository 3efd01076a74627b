//go:build !linux

package broker

// keepAddresses does nothing: on these systems, no other program can take an address that is bound.
func keepAddresses([]reservation) error { return nil }

func allowReuse([]reservation) {}
