//go:build !linux || portable

package yield

// yieldThread does nothing, because the effect on other kernels' schedulers hasn't been measured.
func yieldThread() {}
