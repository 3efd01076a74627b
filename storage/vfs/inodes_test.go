package vfs

import (
	"math"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestPlausibleInodes_ignores_placeholders(t *testing.T) {
	expect.Equal(t, "ext4", plausibleInodes(32768, 10), Inodes{Total: 32768, Free: 10})
	expect.Equal(t, "exhausted without free inodes", plausibleInodes(32768, 0).Exhausted(), true)
	expect.Equal(t, "exhausted without any numbers", plausibleInodes(0, 0).Exhausted(), false)
	expect.Equal(t, "more free than in total", plausibleInodes(1000, 1_000_000), Inodes{})
	expect.Equal(t, "-1 for both", plausibleInodes(math.MaxUint64, math.MaxUint64), Inodes{})
}
