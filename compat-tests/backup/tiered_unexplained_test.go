package backup

import (
	"os"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestTiered_no_backup_is_pruned_until_unexplained_objects_are_reattached(t *testing.T) {
	t.Parallel()
	backups, snapshot := t.TempDir(), t.TempDir()
	b := proc.Start(t, tieredFlags(t.TempDir())...)
	testkit.CreateTopic(t, client(t, b.Addr), "orders", 1, 1, "remote.storage.enable=true", "local.retention.bytes=0")
	upload := func(end int64) {
		produce(t, client(t, b.Addr), 1, 10)
		callHTTP(t, b, "POST", "/v1/topics/orders/roll", "{}")
		awaitLocalStart(t, b.Addr, end)
	}
	backUp := func() string { return run(t, "backup", backups, "--keep", "1", "--http", b.HTTP) }
	warns := func() bool { return strings.Contains(run(t, "backup", t.TempDir(), "--http", b.HTTP), "unexplained") }
	upload(1)
	b.Stop()
	testkit.Check(t, os.CopyFS(snapshot, os.DirFS(b.Dir)))
	b.Restart(t)
	upload(2)
	upload(3)
	backUp()
	b.Stop()
	testkit.Check(t, os.RemoveAll(b.Dir))
	testkit.Check(t, os.CopyFS(b.Dir, os.DirFS(snapshot)))
	b.Restart(t)

	testkit.Await(t, patience, "the warning", warns)
	for range 2 {
		says(t, backUp(), "unexplained objects", "offsets 1 to 2 of orders-0")
	}
	run(t, "tier", "reattach", "--http", b.HTTP)
	testkit.Await(t, patience, "the end of the warning", func() bool { return !warns() })
	says(t, backUp(), "Older backups removed: 3.")
}
