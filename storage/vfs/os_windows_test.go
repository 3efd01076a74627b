package vfs

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/windows"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func canReplaceOpenFiles(t *testing.T, fsys FS, dir string) bool {
	if !OnDisk(fsys) {
		return true
	}
	h := testkit.Must(openToDelete(dir))
	defer func() { testkit.Check(t, windows.CloseHandle(h)) }()
	return replacesOpenFiles(h)
}

func TestOS_files_that_another_program_has_open_cannot_be_removed_or_replaced(t *testing.T) {
	checkHeldFiles(t, OS(), Path(t.TempDir()), func(name string) (func(), error) {
		f, err := os.Open(name) // like most programs, package os doesn't share the right to delete
		return func() { _ = f.Close() }, err
	})
}

func TestOS_SyncDir_waits_for_a_program_that_has_the_directory_open(t *testing.T) {
	dir := t.TempDir()
	h := testkit.Must(windows.CreateFile(testkit.Must(verbatim(dir)), windows.GENERIC_READ, windows.FILE_SHARE_READ, nil,
		windows.OPEN_EXISTING, windows.FILE_FLAG_BACKUP_SEMANTICS, 0))
	synctest.Test(t, func(t *testing.T) {
		time.AfterFunc(maxInUseBackoff/2, func() { _ = windows.CloseHandle(h) })
		testkit.Check(t, OS().SyncDir(Path(dir)))
	})
}

func TestOS_a_volume_name_means_its_root(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	volume := filepath.VolumeName(dir)
	if !os.SameFile(testkit.Must(OS().Stat(volume)), testkit.Must(os.Stat(volume+`\`))) {
		t.Errorf("directory that %s names: got %s, want the volume's root", volume, systemPath(volume))
	}
}
