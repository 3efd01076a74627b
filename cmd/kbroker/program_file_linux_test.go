package main

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestUnmapProgram(t *testing.T) {
	before := residentOfFiles(t)
	unmapProgram()
	if after := residentOfFiles(t); after > before/2 {
		t.Errorf("%d KB of files are resident, %d KB before", after, before)
	}
}

// residentOfFiles returns how many KB of files are in this process's resident memory.
func residentOfFiles(t *testing.T) (kilobytes int) {
	t.Helper()
	status, err := os.ReadFile("/proc/self/status")
	testkit.Check(t, err)
	_, value, ok := strings.Cut(string(status), "RssFile:")
	if _, err := fmt.Sscan(value, &kilobytes); !ok || err != nil {
		t.Skip("this kernel doesn't say how much of files is resident")
	}
	return kilobytes
}
