package storage

import (
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestCompareStart_reads_its_segments_without_the_locks_of_the_log(t *testing.T) {
	fsys, _, deleted := repairedAfterDeletion(t)
	hooked := &hookedFS{FS: fsys}
	l := openWithUnverifiedStart(t, hooked, deleted.End)

	reads, lockedReads := 0, 0
	hooked.set(func(op string) {
		if !strings.HasPrefix(op, "read") || !strings.HasSuffix(op, suffixLog) {
			return
		}
		reads++
		if l.startMu.TryLock() {
			l.startMu.Unlock()
		} else {
			lockedReads++
		}
	})
	testkit.Check(t, l.CompareStart(0))
	hooked.set(nil)

	expect.Equal(t, "whether it has read a segment", reads > 0, true)
	expect.Equal(t, "reads with a lock", lockedReads, 0)
	wantDamaged(t, l, deleted)
}

func TestCompareScannedStart_finds_the_gaps_whatever_the_scan_was_for(t *testing.T) {
	for name, scan := range map[string]func(l *Log, deleted OffsetRange) StartScan{
		"this comparison": func(l *Log, _ OffsetRange) StartScan { return l.ScanStart(0) },
		"nothing":         func(*Log, OffsetRange) StartScan { return StartScan{} },
		"a higher start":  func(l *Log, deleted OffsetRange) StartScan { return l.ScanStart(deleted.End - 1) },
		"the log before a truncation": func(l *Log, _ OffsetRange) StartScan {
			scanned := l.ScanStart(0)
			for s := range scanned.segments { // a read of a changing file may return anything
				scanned.segments[s] = scannedGaps{}
			}
			testkit.Check(t, l.TruncateTo(l.LogEndOffset()-1))
			return scanned
		},
	} {
		t.Run(name, func(t *testing.T) {
			fsys, _, deleted := repairedAfterDeletion(t)
			l := openWithUnverifiedStart(t, fsys, deleted.End)
			scanned := scan(l, deleted)
			wantDamaged(t, l)
			testkit.Check(t, l.CompareScannedStart(0, scanned))
			wantDamaged(t, l, deleted)
		})
	}
}
