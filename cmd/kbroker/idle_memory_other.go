//go:build !linux

package main

import "context"

func whenIdle(context.Context, func()) {}
