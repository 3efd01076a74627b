//go:build cgo

package timerslack

// The program links cgo through the package net. These tests import nothing that does.
import _ "runtime/cgo"
