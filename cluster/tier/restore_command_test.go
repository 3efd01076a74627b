package tier

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// BenchmarkRecoverCommand is like BenchmarkRecover, for the whole restore command and a store in a directory.
func BenchmarkRecoverCommand(b *testing.B) {
	binary := os.Getenv("KBROKER_BIN")
	if binary == "" {
		b.Skip("no $KBROKER_BIN")
	}
	location := b.TempDir()
	sizes, storeIDs := []int{5000, 10_000}, []string{NewStoreID(), NewStoreID()}
	for i, objects := range sizes {
		store := newBucket(b)
		store.describe(0, store.uploads(nil, objects))
		for _, o := range testkit.Must(store.List(b.Context(), "s")) {
			name := filepath.Join(location, storeIDs[i], o.Name)
			testkit.Check(b, os.MkdirAll(filepath.Dir(name), 0o700))
			testkit.Check(b, os.WriteFile(name, testkit.Must(store.Get(b.Context(), "s/"+o.Name, o.Bytes)), 0o600))
		}
	}
	var seconds [2]float64
	for b.Loop() {
		for i, id := range storeIDs {
			started := time.Now()
			out, err := exec.CommandContext(b.Context(), binary, "restore", "--from-tiered-storage", location,
				"--tiered-directory", id, "--data-dir", b.TempDir()).CombinedOutput()
			seconds[i] += time.Since(started).Seconds()
			if err != nil || !strings.Contains(strings.ReplaceAll(string(out), ",", ""), strconv.Itoa(sizes[i])+" objects") {
				b.Fatalf("restore: got the error %v and the output %q, want %d objects", err, out, sizes[i])
			}
		}
	}
	b.ReportMetric(seconds[1]/seconds[0], "time-10000/5000-objects")
}
