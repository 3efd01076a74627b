package reset

import (
	"errors"
	"fmt"
	"os"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/vfs"
)

// If a crash interrupts the replacement of the data directories' contents, the next startup finds either the old
// contents in all directories, or the new contents in all of them.
func TestStash_crashes(t *testing.T) {
	for _, c := range []struct {
		name string
		sync bool
		opts vfs.CrashOptions
	}{
		{"process", false, vfs.CrashOptions{Unsynced: vfs.KeepAll}},
		{"power", true, vfs.CrashOptions{Unsynced: vfs.LoseUnsynced}},
		{"power, some unsynced changes stay", true, vfs.CrashOptions{Unsynced: vfs.KeepPrefix, Seed: 7}},
	} {
		t.Run(c.name, func(t *testing.T) {
			found := map[string]int{}
			for n := int64(1); ; n++ {
				fsys := vfs.NewMem(vfs.MemOptions{TrackSync: true})
				s := Stash{FS: fsys, Dirs: []string{"/a", "/b"}, Sync: c.sync}
				for _, dir := range s.Dirs {
					write(t, fsys, dir, "old")
				}
				fsys.SetFault(vfs.CrashAt(fsys.Ops() + n))
				committed, err := replaceFiles(s)
				if err != nil && !errors.Is(err, vfs.ErrCrashed) {
					t.Fatal(err)
				}
				after := Stash{FS: fsys.Crash(c.opts), Dirs: s.Dirs, Sync: c.sync}
				crashAgain(t, &after, n)
				what := contentsOf(t, after)
				if committed && what != "new new" || what != "old old" && what != "new new" {
					t.Fatalf("a crash at operation %d leaves %q; committed: %t", n, what, committed)
				}
				found[what]++
				if err == nil {
					break
				}
			}
			if found["old old"] < 5 || found["new new"] < 2 {
				t.Errorf("not all cases were met: %v", found)
			}
		})
	}
}

// crashAgain also crashes the first recovery, and lets the second one complete.
func crashAgain(t *testing.T, s *Stash, n int64) {
	t.Helper()
	fsys := s.FS.(*vfs.Mem)
	fsys.SetFault(vfs.CrashAt(fsys.Ops() + 1 + n%7))
	if err := s.Recover(); err != nil {
		expect.RequireErrorIs(t, "the recovery during a crash", err, vfs.ErrCrashed)
		s.FS = fsys.Crash(vfs.CrashOptions{Unsynced: vfs.KeepAll})
	} else {
		fsys.SetFault(nil)
	}
	testkit.Check(t, s.Recover())
}

func replaceFiles(s Stash) (committed bool, err error) {
	if err := s.Put(); err != nil {
		return false, err
	}
	for _, dir := range s.Dirs {
		if err := writeContents(s.FS, dir, "new"); err != nil {
			return false, err
		}
	}
	if err := s.Commit(); err != nil {
		return false, err
	}
	return true, s.Clean()
}

func write(t *testing.T, fsys vfs.FS, dir, what string) {
	t.Helper()
	testkit.Check(t, writeContents(fsys, dir, what))
}

// writeContents writes two partitions: one that is common to all versions of the contents, and one that is unique to
// this version.
func writeContents(fsys vfs.FS, dir, what string) error {
	for _, folder := range []string{"orders-0", what + "-0"} {
		if err := vfs.ReplaceFile(fsys, dir+"/"+folder, "partition.metadata", []byte(what)); err != nil {
			return err
		}
	}
	return nil
}

func contentsOf(t *testing.T, s Stash) string {
	t.Helper()
	var found []any
	for _, dir := range s.Dirs {
		entries, err := s.FS.ReadDir(dir)
		testkit.Check(t, err)
		b, err := vfs.ReadFile(s.FS, dir+"/orders-0/partition.metadata", 100)
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			t.Fatal(err)
		}
		what := string(b)
		if len(entries) != 2 {
			what = fmt.Sprint(what, entries)
		}
		found = append(found, what)
	}
	return fmt.Sprint(found[0], " ", found[1])
}
