package reset

import (
	"net/http"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/control"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// TestSnapshots_of_a_cluster takes and restores one over HTTP.
func TestSnapshots_of_a_cluster(t *testing.T) {
	b := proc.Start(t, "--data-dir", "memory:")
	first := control.NewRecord{Value: []byte(`"before"`)}
	c := makeCluster(t, "http://"+b.HTTP, control.ClusterRequest{ID: "three", Brokers: 3,
		Topics: []control.NewTopic{{Name: "orders", Records: []control.NewRecord{first}}}})
	call := func(method, path, body string) string {
		t.Helper()
		status, answer := testkit.HTTP(t, method, "http://"+b.HTTP+c.Control+path, body)
		if status != http.StatusOK {
			t.Fatalf("%s %s: got HTTP %d %s, want 200", method, path, status, answer)
		}
		return answer
	}
	call(http.MethodPut, "/snapshots/filled", "")
	call(http.MethodPost, "/topics/orders/records", `[{"value": "after"}]`)
	if records := call(http.MethodGet, "/topics/orders/records?count=2&timeout=60s", ""); !strings.Contains(records,
		"after") {
		t.Fatalf("records before the restore: got %s, want \"after\" among them", records)
	}
	call(http.MethodPost, "/snapshots/filled/restore", "")
	if records := call(http.MethodGet, "/topics/orders/records?count=1&timeout=60s", ""); strings.Contains(records,
		"after") ||
		!strings.Contains(records, "before") {
		t.Errorf("records after the restore: got %s, want \"before\" and not \"after\"", records)
	}
}
