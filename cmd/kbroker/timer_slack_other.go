//go:build !linux

package main

func reexecWithTimerSlack() {}
