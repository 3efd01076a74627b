package backup

import (
	"errors"
	"log/slog"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

func TestRestore_rejects_topics_that_would_share_a_directory(t *testing.T) {
	w := newWorld(t)
	for _, name := range []string{"Orders", "orders"} {
		w.createTopic(name, nil)
		w.produce(w.topics[name], 0, 0, "k=v")
	}
	testkit.Check(t, w.startBackup(TakeOptions{}).finish().err)
	fsys := vfs.NewMem(vfs.MemOptions{FoldCase: true})
	o := RestoreOptions{RestoreRequest: RestoreRequest{NodeID: 1, Static: w.static}, From: w.store, FS: fsys,
		DataDirs: []string{"/data"}, MetadataDir: "/data", Logger: slog.New(slog.DiscardHandler), env: w.environment()}
	_, err := Restore(t.Context(), o)
	if written := testkit.Must(fsys.ReadDir("/")); !errors.Is(err, dirs.ErrCaseCollision) || len(written) > 0 {
		t.Errorf("%v, and wrote %v", err, written)
	}
}
