//go:build !linux || portable

package wire

const directIO = false
