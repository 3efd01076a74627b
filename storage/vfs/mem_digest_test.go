package vfs_test

import (
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/vfs"
)

func TestDigest_tells_runs_apart_also_after_a_crash_and_in_a_clone(t *testing.T) {
	digestOf := func(name, contents string, sync bool) uint64 {
		var d vfs.Digest
		m := vfs.NewMem(vfs.MemOptions{TrackSync: true, Digest: &d}).Crash(vfs.CrashOptions{}).Clone()
		testkit.Check(t, vfs.WriteFile(m, name, []byte(contents), sync))
		return d.Sum()
	}
	want := digestOf("/a", "x", true)
	expect.Equal(t, "the digest of the same run", digestOf("/a", "x", true), want)
	for other, got := range map[string]uint64{
		"another name": digestOf("/b", "x", true),
		"other bytes":  digestOf("/a", "y", true),
		"no sync":      digestOf("/a", "x", false),
	} {
		if got == want {
			t.Errorf("a run with %s has the same digest", other)
		}
	}
}
