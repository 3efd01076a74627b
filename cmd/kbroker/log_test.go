package main

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/batch/batchtest"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

// dataDirectory creates a data directory with one partition, orders-0, that holds one batch. It returns the directory
// and the .log file.
func dataDirectory(t *testing.T) (dir, log string) {
	t.Helper()
	dir = t.TempDir()
	m, err := dirs.OpenManager(context.Background(),
		dirs.ManagerConfig{FS: vfs.OS(), Dirs: []string{dir}, NodeID: 1})
	testkit.Check(t, err)
	l, err := m.Open(storage.TopicPartition{Topic: "orders"}, storage.TopicID{1}, storage.DefaultLogConfig())
	testkit.Check(t, err)
	if _, err := l.AppendAsLeader(storage.LeaderAppend{NowMillis: 1_700_000_000_000, LeaderEpoch: 0,
		Origin: storage.OriginClient, Batch: batchtest.Parse(batch.NewBuilder().Append(1_700_000_000_000, []byte("k"),
			[]byte("v")).Build())}); err != nil {
		t.Fatal(err)
	}
	testkit.Check(t, m.Close())
	return dir, filepath.Join(dir, "orders-0", "00000000000000000000.log")
}

func TestLogVerify_exit_code_says_whether_anything_is_wrong(t *testing.T) {
	dir, log := dataDirectory(t)
	if r := execute(t, nil, "log", "verify", dir); r.code != 0 || !strings.HasPrefix(r.out, "checked ") ||
		!strings.Contains(r.out, "batches=1 records=1") {
		t.Errorf("an intact log: got %+v, want exit code 0 and 1 batch with 1 record checked", r)
	}
	testkit.Check(t, os.Remove(strings.TrimSuffix(log, ".log")+".index"))
	if r := execute(t, nil, "log", "verify", dir); r.code != 1 || !strings.HasPrefix(r.out, "mend ") {
		t.Errorf("a missing index: got %+v, want exit code 1 and a line that starts with mend", r)
	}
	b, err := os.ReadFile(log)
	testkit.Check(t, err)
	testkit.Check(t, os.WriteFile(log, b[:len(b)-1], 0o644))
	r := execute(t, nil, "log", "verify", dir)
	if r.code != 1 || !strings.Contains(r.out, "would truncate") || !strings.Contains(r.errOut, "found problems") {
		t.Errorf("a torn batch: got %+v, want exit code 1 and that recovery would truncate it", r)
	}
	r = execute(t, nil, "log", "verify", "--json", "--quiet", filepath.Dir(log))
	for line := range strings.Lines(r.out) {
		var f struct{ Kind, Severity, Code, File, Partition string }
		if err := json.Unmarshal([]byte(line), &f); err != nil || f.Kind == "" || f.Kind != "checked" &&
			(f.Severity == "note" || f.Partition != "orders-0") {
			t.Errorf("output line %s: want JSON with a kind, and only findings in orders-0 that aren't notes (decoding "+
				"error: %v)", line, err)
		}
	}
	if after, err := os.ReadFile(log); err != nil || len(after) != len(b)-1 {
		t.Errorf("the segment after log verify: got %d bytes, %v, want it unchanged at %d", len(after), err, len(b)-1)
	}
}

func TestLogDump_prints_the_selected_records_of_a_file_or_directory(t *testing.T) {
	dir, log := dataDirectory(t)
	for _, args := range [][]string{{"log", "dump", "--records", log}, {"log", "dump", "--records", dir},
		{"log", "dump", "--key=k", filepath.Dir(log)}} {
		if r := execute(t, nil, args...); r.code != 0 ||
			!strings.Contains(r.out, `offset=0       time=2023-11-14T22:13:20.000Z key="k" value="v"`) {
			t.Errorf("kbroker %v: got %+v, want exit code 0 and the record at offset 0", args, r)
		}
	}
	if r := execute(t, nil, "log", "dump", "--key=nobody", dir); r.code != 0 || r.out != "" {
		t.Errorf("log dump of an absent key: got %+v, want exit code 0 and no output", r)
	}
	r := execute(t, nil, "log", "dump", "--json", log)
	for line := range strings.Lines(r.out) {
		if !json.Valid([]byte(line)) {
			t.Errorf("log dump --json: got the line %q, want JSON", line)
		}
	}
}

func TestLog_rejects_invalid_command_lines(t *testing.T) {
	for _, args := range [][]string{{"log"}, {"log", "dump"}, {"log", "verify"}, {"log", "verify", "a", "b"},
		{"log", "dump", "--limit=-1", "."}, {"log", "dump", "--from-offset=-1", "."},
		{"log", "verify", "--max-batch=0", "."}, {"log", "nope"}} {
		if r := execute(t, nil, args...); r.code != 2 {
			t.Errorf("kbroker %v: got exit code %d, want 2", args, r.code)
		}
	}
	missing := filepath.Join(t.TempDir(), "missing")
	for _, command := range []string{"dump", "verify"} {
		if r := execute(t, nil, "log", command, missing); r.code != 1 || !strings.Contains(r.errOut, testkit.NoSuchFile()) {
			t.Errorf("log %s of a missing path: got %+v, want exit code 1 and that there is no such file", command, r)
		}
	}
}
