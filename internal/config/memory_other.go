//go:build !darwin && !freebsd && !windows

package config

func systemMemory() (limit int64, contained bool) { return memoryUnder("/") }
