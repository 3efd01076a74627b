package inspect

import (
	"context"
	"errors"
	"io"
	"os"
	"path"
	"runtime"
	"testing"
	"time"

	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/internal/base/progress"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

// fuzzLimits keep each run short.
var fuzzLimits = Limits{MaxBatchBytes: 1 << 20, MaxDecompressedBytes: 1 << 20}

// fileKinds returns the file names under which fuzzed bytes are examined.
func fileKinds() []string {
	const base = "00000000000000000000"
	return []string{
		"orders-0/" + base + ".log", offsetsTopic + "-0/" + base + ".log", txnTopic + "-0/" + base + ".log",
		quorum.MetadataTopic + "-0/" + base + ".log",
		"orders-0/" + base + ".index", "orders-0/" + base + ".timeindex", "orders-0/" + base + ".txnindex",
		"orders-0/" + base + ".snapshot",
		"orders-0/leader-epoch-checkpoint", "orders-0/partition.metadata", "meta.properties",
		"recovery-point-offset-checkpoint",
		quorum.MetadataTopic + "-0/00000000000000000005-0000000001.checkpoint", "orders-0/" + base + ".log.deleted",
		"log-start-offset-checkpoint",
		"orders-0/" + base + ".log.swap", "orders-0/" + base + ".index.cleaned",
	}
}

func addSeeds(f *testing.F) {
	fsys := dataDir(f)
	entries, err := fsys.ReadDir("/data/orders-0")
	if err != nil {
		f.Fatal(err)
	}
	for _, e := range entries {
		b := slurp(f, fsys, path.Join("/data/orders-0", e.Name()))
		for kind, name := range fileKinds() {
			if path.Ext(name) == path.Ext(e.Name()) {
				f.Add(uint8(kind), b)
			}
		}
	}
	for kind := range fileKinds() {
		f.Add(uint8(kind), []byte{})
		f.Add(uint8(kind), make([]byte, 100))
	}
	f.Add(uint8(11), []byte("0\n1\norders 0 900\n"))
	f.Add(uint8(10), []byte("version=1\nnode.id=1\ncluster.id=x\n"))
}

// Whatever the bytes are, Dump ends without a panic or an error.
func FuzzDump(f *testing.F) {
	addSeeds(f)
	f.Fuzz(func(t *testing.T, kind uint8, b []byte) {
		fsys := vfs.NewMem(vfs.MemOptions{})
		file := path.Join("/data", fileKinds()[int(kind)%len(fileKinds())])
		testkit.Check(t, fsys.MkdirAll(path.Dir(file)))
		spit(t, fsys, file, b)
		for _, o := range []DumpOptions{{Records: true, ToOffset: -1, Limits: fuzzLimits, MaxValueBytes: 100},
			{JSON: true, Records: true, FromOffset: 3, ToOffset: 100, Limits: fuzzLimits, MaxValueBytes: 3}} {
			testkit.Check(t, Dump(context.Background(), fsys, file, io.Discard, o))
		}
	})
}

// Whatever the bytes of a file in a data directory are, Verify ends without a panic and changes nothing. It reports
// corruption if startup would lose data.
func FuzzVerify(f *testing.F) {
	addSeeds(f)
	built := dataDir(f)
	f.Fuzz(func(t *testing.T, kind uint8, b []byte) {
		fsys := built.Clone()
		clean := kind >= 128
		if !clean {
			afterCrash(t, fsys)
		}
		name := fileKinds()[int(kind%128)%len(fileKinds())]
		file := path.Join("/data", name)
		testkit.Check(t, fsys.MkdirAll(path.Dir(file)))
		spit(t, fsys, file, b)
		fsys.SetFault(func(op vfs.Op) error {
			if op.Kind == vfs.OpRead {
				return nil
			}
			t.Errorf("Verify has done %v, want only reads", op)
			return errors.New("read only")
		})
		var damage bool
		o := VerifyOptions{Records: true, Limits: fuzzLimits, Now: time.UnixMilli(now), Found: func(f Finding) error {
			damage = damage || f.Severity == Corruption
			return nil
		}}
		if _, err := Verify(context.Background(), fsys, "/data", o); err != nil {
			t.Fatal(err)
		}
		fsys.SetFault(nil)
		inv, err := dirs.ReadInventory(fsys, "/data")
		if err != nil {
			return // the directory as a whole can't be read
		}
		point, ok := inv.RecoveryPoints[orders]
		if !ok {
			point = -1
		}
		if lost, _ := openedAt(t, fsys, point, inv.LogStarts[orders], clean); lost && !damage {
			t.Errorf("%s: a start would lose something, and verify doesn't say so", name)
		}
	})
}

// openedAt is opened with a log start offset.
func openedAt(t testing.TB, fsys vfs.FS, recoveryPoint, logStart int64, clean bool) (lost bool, end int64) {
	t.Helper()
	o := storage.OpenOptions{NowMillis: now, CleanShutdown: clean, RecoveryPoint: recoveryPoint, LogStart: logStart,
		OnTruncation: func(storage.Truncation) { lost = true }}
	found, err := storage.TryOpen(fsys, "/data/orders-0", orders, ordersID, storage.DefaultLogConfig(), o)
	// Verify knows a topic's id only from the metadata, so this error doesn't count.
	return lost || err != nil && !errors.Is(err, storage.ErrInconsistentTopicID), found.LogEndOffset
}

// Files that claim to be huge but are empty inside must not cost memory or time in proportion to their size.
func TestInspect_huge_sparse_files(t *testing.T) {
	testkit.Slow(t)
	const huge = 1 << 30
	for _, name := range fileKinds() {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			file := path.Join(dir, name)
			testkit.Check(t, os.MkdirAll(path.Dir(file), 0o755))
			f, err := os.Create(file)
			if err == nil {
				err = errors.Join(f.Truncate(huge), f.Close())
			}
			testkit.Check(t, err)
			before := allocated()
			if err := Dump(t.Context(), vfs.OS(), file, io.Discard,
				DumpOptions{Records: true, ToOffset: -1, Limit: 1000}); err != nil {
				t.Fatal(err)
			}
			verify(t, vfs.OS(), dir)
			if got := allocated() - before; got > 64<<20 {
				t.Errorf("%s were allocated", progress.Bytes(int64(got)))
			}
		})
	}
}

// allocated returns how many bytes were allocated so far.
func allocated() uint64 {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.TotalAlloc
}
