package inspect

import (
	"errors"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/dirs"
)

func TestVerify_knows_a_log_start_offset_that_is_not_checkpointed_yet(t *testing.T) {
	fsys := dataDir(t)
	m := testkit.Must(dirs.OpenManager(t.Context(), dirs.ManagerConfig{FS: fsys, Dirs: []string{"/data"}, NodeID: 1}))
	l := testkit.Must(m.Open(orders, ordersID, smallConfig()))
	testkit.Check(t, errors.Join(l.AdvanceLogStart(30), l.Sync()))
	m.Abandon()
	if _, found := verify(t, fsys, "/data"); len(found) > 0 {
		t.Errorf("want no findings, got:\n%s", lines(found))
	}
}
