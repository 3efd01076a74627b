//go:build !unix

package vfs

import "errors"

const sharesFlush = false

func syncTogether([]string) error { return errors.ErrUnsupported }
