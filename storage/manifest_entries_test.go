package storage

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/manifest"
	"github.com/kbroker/kbroker/storage/vfs"
)

func TestRoll_DoesNotWaitForTheManifestsSync(t *testing.T) {
	o := newObservedLog(t, DefaultLogConfig())
	o.open(o.Config(), OpenOptions{BootID: "boot"})
	mustAppend(t, o.Log, produce{})
	o.rollSegment()
	syncing, rolled, synced := make(chan struct{}), make(chan struct{}), make(chan error)
	o.mem.SetFault(func(op vfs.Op) error {
		if op.Kind == vfs.OpSync && strings.Contains(op.Name, manifest.File) {
			close(syncing)
			<-rolled
		}
		return nil
	})
	go func() { synced <- o.Sync() }()
	<-syncing
	mustAppend(t, o.Log, produce{})
	o.rollSegment()
	close(rolled)
	testkit.Check(t, <-synced)

	o.mem.SetFault(nil)
	o.Discard()
	hole := applyFault(t, o.mem, removeAllFiles, 1)
	wantDamaged(t, openTest(t, o.mem, o.Config(), OpenOptions{BootID: "boot"}), hole)
}

func TestRoll_WritesManifestBytesInProportionToTheSegments(t *testing.T) {
	written := func(rolls int, synced bool) (bytes int64) {
		o := newObservedLog(t, DefaultLogConfig())
		o.open(o.Config(), OpenOptions{BootID: "boot"})
		for i := range rolls + 50 {
			if i == 50 { // a small manifest is rewritten
				o.ops = nil
			}
			mustAppend(t, o.Log, produce{})
			o.rollSegment()
			if synced {
				testkit.Check(t, o.Sync())
			}
		}
		for _, op := range o.ops {
			if op.Kind == vfs.OpWrite && strings.Contains(op.Name, "segment") {
				bytes += op.Len
			}
		}
		o.Discard()
		hole := applyFault(t, o.mem, removeAllFiles, rolls+49)
		wantDamaged(t, openTest(t, o.mem, o.Config(), OpenOptions{BootID: "boot"}), hole)
		return bytes
	}
	for _, synced := range []bool{false, true} {
		few, many := written(20, synced), written(200, synced)
		t.Logf("synced %v: %d bytes for 20 rolls, %d for 200", synced, few, many)
		expect.Equal(t, fmt.Sprintf("bytes written for ten times the rolls (synced: %t)", synced), many, 10*few)
	}
}

// fullDisk fails every write.
var fullDisk = failingOps(vfs.OpWrite, "", syscall.ENOSPC)

func TestDamage_IsRememberedThroughRetentionOnAFullDisk(t *testing.T) {
	for _, stored := range []bool{false, true} {
		t.Run(fmt.Sprintf("stored=%t", stored), func(t *testing.T) {
			fsys, good, hole := damagedLog(t, removeAllFiles, 2)
			mem, end := fsys.(*vfs.Mem), good.LogEndOffset()
			testkit.Check(t, mem.SyncDir("/"))
			l := openTest(t, mem, testConfig(), OpenOptions{CleanShutdown: true, RecoveryPoint: end, OnlyCopy: true})
			if stored {
				testkit.Check(t, l.Sync())
			}
			for i, want := range [][]OffsetRange{{hole}, {hole}, nil} {
				mem.SetFault(fullDisk)
				_, _, err := l.DropOldest(testNow, end, 1)
				testkit.Check(t, err)
				mem = mem.Crash(vfs.CrashOptions{})
				l = openTest(t, mem, testConfig(), OpenOptions{RecoveryPoint: end, OnlyCopy: true})
				wantDamaged(t, l, want...)
				expect.Equal(t, fmt.Sprintf("log start offset after deletion %d", i), l.LogStartOffset(),
					good.segments.current().endOf(i))
			}
			testkit.Check(t, l.Sync())
			expect.Equal(t, "manifests once there is space", files(t, mem, suffixTemp), []string{l.Dir() + "/" + manifest.File})
		})
	}
}
