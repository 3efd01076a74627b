package reset

import (
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestSnapshots_on_a_full_disk(t *testing.T) {
	disk := proc.SmallDisk(t, 24)
	b := proc.Start(t, "--data-dir", filepath.Join(disk, "data"), "--topic", "orders:1")
	expect(t, b, "POST /v1/topics/orders/records", `{"value": "kept"}`, http.StatusOK, "")
	expect(t, b, "POST /v1/groups/billing/offsets", `{"topic": "orders", "offset": "end"}`, http.StatusOK, "")
	ballast := filepath.Join(disk, "ballast")
	if err := os.WriteFile(ballast, make([]byte, 24<<20), 0o600); err == nil {
		t.Fatal("the disk isn't full")
	}
	for _, call := range []string{"PUT /v1/snapshots/full", "POST /v1/reset"} {
		expect(t, b, call, "", http.StatusInsufficientStorage, "KiB free")
		expect(t, b, "GET /v1/topics/orders/records", "", http.StatusOK, "kept")
	}
	info, err := os.Stat(ballast)
	testkit.Check(t, err)
	if err := os.Truncate(ballast, info.Size()-1700<<10); err != nil { // just enough
		t.Fatal(err)
	}
	expect(t, b, "PUT /v1/snapshots/full", "", http.StatusOK, "")
	expect(t, b, "POST /v1/reset", "", http.StatusOK, "")
	expect(t, b, "POST /v1/snapshots/full/restore", "", http.StatusOK, "")
	expect(t, b, "GET /v1/topics/orders/records", "", http.StatusOK, "kept")
	expect(t, b, "GET /v1/wait?group=billing&committed=1", "", http.StatusOK, "")
	expect(t, b, "POST /v1/topics/orders/records", `{"value": "more"}`, http.StatusOK, `"offset":1`)
}
