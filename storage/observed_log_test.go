package storage

import (
	"bytes"
	"fmt"
	"log/slog"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/manifest"
	"github.com/kbroker/kbroker/storage/vfs"
)

// observedLog is a log whose file operations, warnings, truncations and checkpoints are recorded.
type observedLog struct {
	*Log
	t           *testing.T
	mem         *vfs.Mem
	ops         []vfs.Op
	failing     vfs.Fault
	warnings    bytes.Buffer
	truncations []Truncation
	checkpoints []string
}

func newObservedLog(t *testing.T, cfg LogConfig) *observedLog {
	t.Helper()
	o := &observedLog{t: t, mem: testDirFS(t).(*vfs.Mem)}
	testkit.Check(t, o.mem.SyncDir("/"))
	o.mem.SetFault(func(op vfs.Op) error {
		o.ops = append(o.ops, op)
		if o.failing != nil {
			return o.failing(op)
		}
		return nil
	})
	o.open(cfg, OpenOptions{})
	return o
}

func (o *observedLog) open(cfg LogConfig, options OpenOptions) {
	o.t.Helper()
	options.Logger = slog.New(slog.NewTextHandler(&o.warnings, &slog.HandlerOptions{Level: slog.LevelWarn}))
	options.OnTruncation = func(c Truncation) { o.truncations = append(o.truncations, c) }
	options.Checkpointer = o
	o.Log = openTest(o.t, o.mem, cfg, options)
}

// reopen opens the log again after Close, or else after a process crash. between runs while the log is closed.
func (o *observedLog) reopen(clean bool, between ...func()) {
	o.t.Helper()
	if clean {
		testkit.Check(o.t, o.Close(testNow))
	}
	o.Discard()
	for _, f := range between {
		f()
	}
	o.open(o.Config(), OpenOptions{CleanShutdown: clean, RecoveryPoint: o.DurableEndOffset(),
		LogStart: o.LogStartOffset()})
}

func (o *observedLog) recordCheckpoint(what ...any) error {
	o.checkpoints = append(o.checkpoints, fmt.Sprint(what...))
	return nil
}

func (o *observedLog) SaveLogStart(int64) error {
	return o.recordCheckpoint("start ", o.OffsetsToSave().LogStart)
}
func (o *observedLog) SaveFirstDirty() error {
	return o.recordCheckpoint("dirty ", o.FirstDirtyOffset())
}
func (o *observedLog) LowerRecoveryPoint(offset int64) error {
	return o.recordCheckpoint("recovery ", offset)
}
func (o *observedLog) LowerHighWatermark(offset int64) error {
	return o.recordCheckpoint("high ", offset)
}

// opsOf returns the operations of a kind that do causes.
func (o *observedLog) opsOf(kind vfs.OpKind, do func()) []vfs.Op {
	o.ops = nil
	do()
	return slices.DeleteFunc(slices.Clone(o.ops), func(op vfs.Op) bool { return op.Kind != kind })
}

// syncsOf lists the files and directories that do syncs, in order, with offsets shortened.
func (o *observedLog) syncsOf(do func() error) string {
	o.t.Helper()
	o.ops = nil
	testkit.Check(o.t, do())
	var names []string
	for _, op := range o.ops {
		if op.Kind != vfs.OpSync && op.Kind != vfs.OpSyncDir {
			continue
		}
		name := path.Base(op.Name)
		if base, suffix, ok := SplitFileName(name); ok {
			name = fmt.Sprint(base, suffix)
		}
		names = append(names,
			strings.NewReplacer(leaderEpochFile, "epochs", manifest.File+suffixTemp, "manifest").Replace(name))
	}
	return strings.Join(names, " ")
}

// takeWarnings returns the number of warnings since the last call.
func (o *observedLog) takeWarnings() int {
	defer o.warnings.Reset()
	return bytes.Count(o.warnings.Bytes(), []byte("\n"))
}

func (o *observedLog) fileName(base int64, suffix string) string {
	return o.Dir() + "/" + offsetFile(base, suffix)
}

// replicate appends a batch of n records at an offset, as a follower.
func (o *observedLog) replicate(offset int64, n int, epoch int32, timestamp int64) {
	o.t.Helper()
	b := batch.NewBuilder().SetBaseOffset(offset).SetLeaderEpoch(epoch)
	for range n {
		b.Append(timestamp, []byte("k"), []byte("v"))
	}
	testkit.Must(o.AppendAsFollower(testNow, b.Build()))
}

func (o *observedLog) rollSegment() {
	o.t.Helper()
	testkit.Check(o.t, rollNow(o.Log, testNow))
}

// wantNoReaders fails if a read has kept a file open.
func (o *observedLog) wantNoReaders() {
	o.t.Helper()
	for _, s := range o.segments.current().segments {
		if h := s.handle.Load(); h != nil && h.refs.Load() != 1 {
			o.t.Errorf("references to the files of segment %d: got %d, want only the segment's own", s.base, h.refs.Load())
		}
	}
}

// recordBytes is the size of a batch of observedLog.replicate with one record.
var recordBytes = int64(len(batch.NewBuilder().Append(0, []byte("k"), []byte("v")).Build()))

func configWith(change func(*LogConfig)) LogConfig {
	cfg := DefaultLogConfig()
	change(&cfg)
	return cfg
}

func fileWith(t *testing.T, content []byte) (*vfs.Mem, vfs.File) {
	mem := vfs.NewMem(vfs.MemOptions{})
	spit(t, mem, "/f", content)
	return mem, openFile(t, mem, "/f")
}

func failingOps(kind vfs.OpKind, suffix string, err error) vfs.Fault {
	return vfs.FailWhere(func(op vfs.Op) bool { return op.Kind == kind && strings.HasSuffix(op.Name, suffix) }, err)
}
