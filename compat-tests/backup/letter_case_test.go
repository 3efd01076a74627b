package backup

import (
	"errors"
	"log/slog"
	"testing"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/backup"
	"github.com/kbroker/kbroker/internal/objectstore"
	"github.com/kbroker/kbroker/internal/testutil/configtest"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

func TestTiered_a_restore_rejects_topics_that_would_share_a_directory(t *testing.T) {
	t.Parallel()
	store := t.TempDir()
	original := proc.Start(t, tieredFlags(store)...)
	fillTier(t, original.Addr, 1)
	testkit.CreateTopic(t, client(t, original.Addr), "Orders", 1, 1, "remote.storage.enable=true")
	awaitDescribed(t, store, `"orders"`, `"never"`)
	awaitDescribed(t, store, `"Orders"`, `"never"`)
	original.Kill()

	fsys := vfs.NewMem(vfs.MemOptions{FoldCase: true})
	request := backup.RestoreRequest{NodeID: 1, Static: configtest.New(t, nil).Static,
		Tiered: &backup.TieredSource{Store: objectstore.Directory(store)}}
	_, err := backup.Restore(t.Context(), backup.RestoreOptions{RestoreRequest: request, FS: fsys,
		DataDirs: []string{"/data"}, MetadataDir: "/data", Logger: slog.New(slog.DiscardHandler)})
	if written := testkit.Must(fsys.ReadDir("/")); !errors.Is(err, dirs.ErrCaseCollision) || len(written) > 0 {
		t.Errorf("%v, and wrote %v", err, written)
	}
}
