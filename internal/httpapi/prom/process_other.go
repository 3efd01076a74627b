//go:build !linux && !darwin && !windows

package prom

func (*process) read() {}
