package vfs

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestMem_FoldCase_treats_two_spellings_as_one_name(t *testing.T) {
	m := NewMem(MemOptions{FoldCase: true, TrackSync: true})
	testkit.Check(t, ReplaceFile(m, "/Orders", "log", []byte("a")))
	m = m.Crash(CrashOptions{})
	testkit.Check(t, ReplaceFile(m, "/orders", "LOG", []byte("b")))
	b, err := ReadFile(m, "/ORDERS/log", 10)
	expect.RequireNoError(t, "reading under a third spelling", err)
	expect.Equal(t, "contents under a third spelling", string(b), "b")
	entries, err := m.ReadDir("/")
	testkit.Check(t, err)
	expect.RequireEqual(t, "entries of the root", len(entries), 1)
	expect.Equal(t, "name of the directory", entries[0].Name(), "Orders")

	testkit.Check(t, m.RemoveAll("/orders"))
	_, err = m.Stat("/Orders")
	expect.ErrorIs(t, "Stat after removing another spelling", err, fs.ErrNotExist)
}

func TestFoldsCase_reports_whether_two_spellings_name_one_file(t *testing.T) {
	for _, folds := range []bool{false, true} {
		m := NewMem(MemOptions{FoldCase: folds})
		for _, name := range []string{".lock", ".LOCK"} { // a file with the other spelling proves nothing
			testkit.Check(t, ReplaceFile(m, "/d", name, nil))
			expect.Equal(t, "FoldsCase after creating "+name, FoldsCase(m, "/d/.lock"), folds)
		}
	}

	dir := Path(t.TempDir())
	testkit.Check(t, ReplaceFile(OS(), dir, ".lock", nil))
	_, err := os.Stat(dir + "/.Lock")
	expect.Equal(t, fmt.Sprintf("FoldsCase on the disk, where Stat of another spelling returns %v", err),
		FoldsCase(OS(), dir+"/.lock"), err == nil)
}

// checkHeldFiles checks the rules for files that another program has open. hold opens a file as such a program does.
func checkHeldFiles(t *testing.T, fsys FS, dir string, hold func(name string) (release func(), err error)) {
	a, b := dir+"/d/a", dir+"/d/b"
	testkit.Check(t, ReplaceFile(fsys, dir+"/d", "a", nil))
	testkit.Check(t, ReplaceFile(fsys, dir+"/d", "b", nil))
	release := testkit.Must(hold(a))
	_, reserveErr := Reserve(fsys, b, a)
	for what, err := range map[string]error{"reserving": reserveErr, "removing": fsys.Remove(a),
		"renaming": fsys.Rename(a, dir+"/c"), "replacing": fsys.Rename(b, a)} {
		if !InUse(err) {
			t.Errorf("%s a held file: got the error %v, want one for a file in use", what, err)
		}
	}
	release()
	testkit.Must(hold(b))() // the failed Reserve has released it

	release = testkit.Must(Reserve(fsys, a, b, dir+"/missing"))
	defer release()
	if canReplaceOpenFiles(t, fsys, dir) {
		if _, err := hold(a); !InUse(err) {
			t.Errorf("holding a reserved file: got the error %v, want one for a file in use", err)
		}
	}
	testkit.Check(t, fsys.Rename(b, a))
	testkit.Check(t, fsys.Remove(a))
	testkit.Check(t, testkit.Must(fsys.Open(a, os.O_RDWR|os.O_CREATE|os.O_EXCL)).Close())
}

func TestMem_Hold_keeps_a_file_from_being_removed_or_replaced(t *testing.T) {
	m := NewMem(MemOptions{})
	checkHeldFiles(t, m, "", m.Hold)
	testkit.Must(m.Hold("/d/a"))
	expect.ErrorIs(t, "renaming the directory of a held file", m.Rename("/d", "/e"), errInUse)
}

func TestAwaitFree_waits_for_a_limited_time(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, start := NewMem(MemOptions{}), time.Now()
		testkit.Check(t, ReplaceFile(m, "/", "a", nil))
		time.AfterFunc(MaxInUseWait+4*time.Second, testkit.Must(m.Hold("/a")))
		remove := func() error { return m.Remove("/a") }
		if err := AwaitFree(remove); !InUse(err) {
			t.Errorf("removing a file that stays held: got the error %v, want one for a file in use", err)
		}
		expect.Equal(t, "time waited", time.Since(start), MaxInUseWait)
		testkit.Check(t, AwaitFree(remove))
	})
}

func TestPath_keeps_the_volume_when_package_path_is_used_on_it(t *testing.T) {
	cases := map[string]string{"/a//b/": "/a/b/x", "a/../b": "b/x", "/": "/x"}
	if runtime.GOOS == "windows" {
		cases = map[string]string{`\\srv\share\data\`: `\\srv\share/data/x`, "//srv/share/data": `\\srv\share/data/x`,
			`\\srv\share`: `\\srv\share/x`, `\\srv\share\..\a`: `\\srv\share/a/x`, `C:\a\b`: "C:/a/b/x", `C:\`: "C:/x",
			`\\?\C:\a`: `\\?\C:/a/x`, `a\b`: "a/b/x"}
	}
	for name, want := range cases {
		expect.Equal(t, "path of x in "+name, path.Join(Path(Path(name)), "x"), want)
	}
}

// The code for macOS works on every Unix.
func TestSyncFiles_syncs_files_on_the_disk_and_reports_a_missing_one(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("Windows flushes each file")
	}
	dir := t.TempDir()
	testkit.Check(t, WriteFile(OS(), dir+"/a", []byte("a"), false))
	testkit.Check(t, SyncFiles(OS(), []string{dir + "/a", dir}))
	expect.ErrorIs(t, "SyncFiles with a missing file", SyncFiles(OS(), []string{dir + "/a", dir + "/missing"}),
		fs.ErrNotExist)
}
