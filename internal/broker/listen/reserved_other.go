//go:build !linux

package listen

// Keep does nothing: on these systems, no other program can take an address that is bound.
func (Reserved) Keep() error { return nil }

func allowReuse([]reservation) {}
