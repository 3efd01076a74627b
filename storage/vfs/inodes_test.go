package vfs

import (
	"math"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestInodeCounts_are_ignored_unless_they_are_a_limit(t *testing.T) {
	for name, c := range map[string]struct {
		counts    inodeCounts
		want      Inodes
		exhausted bool
	}{
		"ext4":                    {inodeCounts{32768, 10, true}, Inodes{Total: 32768, Free: 10}, false},
		"ext4 without inodes":     {inodeCounts{32768, 0, true}, Inodes{Total: 32768}, true},
		"ext4 without bytes":      {inodeCounts{32768, 10, false}, Inodes{Total: 32768, Free: 10}, false},
		"the smallest limit":      {inodeCounts{16, 0, true}, Inodes{Total: 16}, true},
		"FAT or NTFS on macOS":    {inodeCounts{1, 0, true}, Inodes{}, false},
		"the largest placeholder": {inodeCounts{15, 0, true}, Inodes{}, false},
		"a full ZFS dataset":      {inodeCounts{4711, 0, false}, Inodes{}, false},
		"no numbers":              {inodeCounts{0, 0, true}, Inodes{}, false},
		"more free than in total": {inodeCounts{1000, 1_000_000, true}, Inodes{}, false},
		"-1 for both":             {inodeCounts{math.MaxUint64, math.MaxUint64, true}, Inodes{}, false},
	} {
		got := c.counts.plausible()
		expect.Equal(t, "inodes of "+name, got, c.want)
		expect.Equal(t, "whether "+name+" is out of inodes", got.Exhausted(), c.exhausted)
	}
}
