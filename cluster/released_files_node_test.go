package cluster

import (
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/released"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/vfs"
)

// This covers the file in which a node notes how durable its records are.
func TestReleased_unsynced_files_are_understood_as_by_other_versions(t *testing.T) {
	for _, tt := range []struct {
		form, boot string
		fsync      bool
	}{{"unsynced-fsync", "", true}, {"unsynced-os", "2f6c5d0e-1b7a-4c3d-9a8e-0f1e2d3c4b5a", false}} {
		files := vfs.NewMem(vfs.MemOptions{})
		if _, err := updateUnsyncedFile(files, "/data", true, tt.fsync, tt.boot); err != nil {
			t.Fatal(err)
		}
		written, err := vfs.ReadFile(files, "/data/"+unsyncedFile, maxUnsyncedBytes)
		testkit.Check(t, err)
		testkit.Check(t, vfs.ReplaceFile(files, "/data", "unsynced", released.Form(t, tt.form, written)))

		unclean, err := updateUnsyncedFile(files, "/data", false, tt.fsync, tt.boot)
		expect.ErrorIs(t, tt.form+": startup after a kill", err, nil)
		expect.Equal(t, tt.form+": whether records may be lost after a kill", unclean, false)
		unclean, err = updateUnsyncedFile(files, "/data", false, tt.fsync, "another boot")
		expect.ErrorIs(t, tt.form+": startup after a reboot", err, nil)
		expect.Equal(t, tt.form+": whether records may be lost after a reboot", unclean, !tt.fsync)
	}
}
