package storage

import (
	"errors"
	"fmt"
	"os"
	"path"
	"runtime"
	"slices"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/manifest"
	"github.com/kbroker/kbroker/storage/vfs"
)

// damage is one change to a file in a directory.
type damage struct {
	// how selects the kind of corruption, and which selects the file.
	how, which byte
	// at is a position or a size, depending on the kind.
	at uint16
}

// parseCorruption decodes up to eight changes of four bytes each.
func parseCorruption(b []byte) []damage {
	var list []damage
	for ; len(b) >= 4 && len(list) < 8; b = b[4:] {
		list = append(list, damage{how: b[0], which: b[1], at: uint16(b[2])<<8 | uint16(b[3])})
	}
	return list
}

// The ways to corrupt a directory.
const (
	flipBit = iota
	cutFile
	appendBytes
	appendZeros
	removeFile
	emptyFile
	exchangeFiles
	leaveCopy // with the extension of a leftover file
	makeSparse
	swapBytes // copies one part of the file over another
	newFile
	damageKinds
)

// apply makes the change. It returns false if recovery may take the result for a finished compaction and restore
// files from it.
func (d damage) apply(t testing.TB, fsys vfs.FS, dir string) (plain bool) {
	entries, err := fsys.ReadDir(dir)
	testkit.Check(t, err)
	entries = slices.DeleteFunc(entries, func(e os.DirEntry) bool { return e.IsDir() })
	if len(entries) == 0 {
		return true
	}
	name := entries[int(d.which)%len(entries)].Name()
	file := path.Join(dir, name)
	content := slurp(t, fsys, file)
	pos := int(d.at) % (len(content) + 1)
	switch d.how % damageKinds {
	case flipBit:
		if pos < len(content) {
			content[pos] ^= 1 << (d.which % 8)
		}
	case cutFile:
		content = content[:pos]
	case appendBytes:
		content = append(content, "something that isn't a batch"...)
	case appendZeros:
		content = append(content, make([]byte, pos)...)
	case removeFile:
		testkit.Check(t, fsys.Remove(file))
		return true
	case emptyFile:
		content = nil
	case exchangeFiles:
		other := path.Join(dir, entries[int(d.at)%len(entries)].Name())
		b := slurp(t, fsys, other)
		spit(t, fsys, other, content)
		content = b
	case leaveCopy:
		suffix := []string{".deleted", ".cleaned", ".tmp", ".swap"}[d.at%4]
		spit(t, fsys, file+suffix, content)
		return suffix != ".swap"
	case makeSparse:
		f, err := fsys.Open(file, os.O_RDWR)
		if err == nil {
			err = errors.Join(f.Truncate(int64(len(content))+int64(d.at)<<6), f.Close())
		}
		testkit.Check(t, err)
		return true
	case swapBytes:
		half := len(content) / 2
		n := min(half, 100)
		copy(content[:n], content[half:half+n])
	case newFile:
		file = path.Join(dir, offsetFile(int64(d.at),
			[]string{suffixLog, suffixIndex, suffixTimes, suffixTxns, suffixSnapshot}[d.which%5]))
		content = content[:min(len(content), 64)]
	}
	spit(t, fsys, file, content)
	return true
}

// goodPrefix returns the batches that a recovery of the whole log must leave: all up to the first bad batch, or up to
// the first segment that doesn't begin where the one before it ends.
func goodPrefix(t testing.TB, fsys vfs.FS, dir string) []batch.Header {
	t.Helper()
	entries, err := fsys.ReadDir(dir)
	testkit.Check(t, err)
	var kept []batch.Header
	next := int64(-1)
	for _, e := range entries {
		base, suffix, ok := SplitFileName(e.Name())
		if !ok || suffix != suffixLog {
			continue
		}
		if next >= 0 && base != next {
			return kept
		}
		next = base
		b := slurp(t, fsys, path.Join(dir, e.Name()))
		for len(b) > 0 {
			h, ok := completeBatch(b)
			if !ok || h.BaseOffset < next || h.LastOffset()-base > MaxRelativeOffset || !batch.ValidCRC(b[:h.Size()]) {
				return kept
			}
			b = b[h.Size():]
			// The checksum doesn't cover the base offset. It is too high if the batch overlaps the following one, and
			// wouldn't without the gap in front of it.
			endWithoutGap := next + h.NextOffset() - h.BaseOffset
			if following, ok := completeBatch(b); ok && endWithoutGap <= following.BaseOffset &&
				following.BaseOffset < h.NextOffset() {
				return kept
			}
			kept, next = append(kept, h), h.NextOffset()
		}
	}
	return kept
}

// completeBatch returns the header at the start of b, if it is plausible and b has the whole batch.
func completeBatch(b []byte) (batch.Header, bool) {
	h, err := batch.ParseHeader(b)
	return h, err == nil && h.Magic == batch.Magic && h.Size() >= batch.HeaderSize && h.Size() <= len(b) &&
		h.LastOffsetDelta >= 0
}

// checkCorruptDir corrupts a copy of a directory, opens the log, and compares its batches with goodPrefix. Then
// appending to the log, closing it and opening it again must succeed.
func checkCorruptDir(t *testing.T, built *vfs.Mem, changes []damage, recoveryPoint int64, clean bool) {
	const dir = "/data/t-0"
	defer func() {
		if t.Failed() {
			t.Logf("the corruption was %+v, with the recovery point %d (clean shutdown: %t)", changes, recoveryPoint, clean)
		}
	}()

	fsys := built.Clone()
	if !clean && recoveryPoint <= 0 {
		testkit.Check(t, fsys.Remove(dir+"/"+manifest.File)) // nothing is known to be durable
	}
	plain := true
	for _, d := range changes {
		plain = d.apply(t, fsys, dir) && plain
	}
	want := goodPrefix(t, fsys, dir)

	cut := false
	o := OpenOptions{NowMillis: testNow, CleanShutdown: clean, RecoveryPoint: recoveryPoint,
		OnTruncation: func(Truncation) { cut = true }}
	l, err := OpenLog(fsys, dir, testTP, TopicID{}, testConfig(), o)
	if errors.Is(err, ErrCorruptMessage) && (clean || recoveryPoint > 0 || !plain) {
		return // corruption in data that should be intact is an error, and isn't truncated
	}
	testkit.Check(t, err)
	if clean || recoveryPoint > 0 {
		// Data that should be intact isn't read at startup. Reading it later must neither panic nor hang.
		reads := 0
		for at := l.LogStartOffset(); at < l.LogEndOffset(); {
			if reads++; reads > 100_000 {
				t.Fatalf("a reader is at offset %d of %d after 100,000 reads, want it to end", at, l.LogEndOffset())
			}
			r, err := l.Read(at, l.LogEndOffset(), 700, true)
			if err != nil || r.Next <= at {
				break
			}
			r.Release()
			at = r.Next
		}
		_, _ = l.AbortedTxns(l.LogStartOffset(), l.LogEndOffset())
		_, _ = l.OffsetForTimestamp(testNow, l.LogEndOffset())
		return
	}

	got := readAll(t, l, 700)
	if plain {
		wantBatches(t, fmt.Sprintf("batches after recovery (truncated: %t)", cut), got, want)
	}

	if _, err := appendAsLeader(l, testNow, 9, OriginCoordinator, produce{}.batch()); err != nil {
		t.Fatal(err)
	}
	if _, err := l.AbortedTxns(l.LogStartOffset(), l.LogEndOffset()); err != nil {
		t.Fatal(err)
	}
	if _, err := l.OffsetForTimestamp(testNow, l.LogEndOffset()); err != nil {
		t.Fatal(err)
	}

	testkit.Check(t, l.Close(testNow))
	again, err := OpenLog(fsys, dir, testTP, TopicID{}, testConfig(), OpenOptions{NowMillis: testNow, CleanShutdown: true})
	testkit.Check(t, err)
	expect.RequireEqual(t, "batches after an append and a clean restart", len(readAll(t, again, 900)), len(got)+1)
	expect.RequireEqual(t, "log end offset after a clean restart", again.LogEndOffset(), l.LogEndOffset())
}

func builtDir(t testing.TB) (built *vfs.Mem, end int64) {
	t.Helper()
	built = vfs.NewMem(vfs.MemOptions{})
	testkit.Check(t, built.MkdirAll("/data"))
	l := openTest(t, built, testConfig(), OpenOptions{})
	workload(t, l)
	end = l.LogEndOffset()
	testkit.Check(t, l.Close(testNow))
	return built, end
}

// Whatever is corrupt in a directory (.log files, indexes, file names, leftovers of a crash), recovery never panics,
// and loses no good batch before the first bad one.
func FuzzRecovery_LOG_03_LOG_18_corrupt_directory(f *testing.F) {
	built, end := builtDir(f)
	for how := range byte(damageKinds) {
		f.Add([]byte{how, how * 3, 1, 7}, int64(0), false)
		f.Add([]byte{how, 2, 0, 90, flipBit, 5, 2, 2}, int64(-1), false)
		f.Add([]byte{how, how, 0, 90}, end, how%2 == 0)
	}
	f.Add([]byte{emptyFile, 2, 0, 2, flipBit, 90, 0, 5}, int64(-1), false) // raises a base offset
	f.Fuzz(func(t *testing.T, changes []byte, recoveryPoint int64, clean bool) {
		checkCorruptDir(t, built, parseCorruption(changes), recoveryPoint, clean)
	})
}

// If a crash leaves any of the files huge and sparse, startup still needs little memory.
func TestRecovery_LOG_03_needs_little_memory_for_huge_sparse_files(t *testing.T) {
	built, _ := builtDir(t)
	entries, err := built.ReadDir("/data/t-0")
	testkit.Check(t, err)
	for _, e := range entries {
		for _, clean := range []bool{false, true} {
			dir := t.TempDir() + "/t-0"
			testkit.Check(t, os.Mkdir(dir, 0o755))
			for _, e := range entries {
				testkit.Check(t, os.WriteFile(path.Join(dir, e.Name()), slurp(t, built, "/data/t-0/"+e.Name()), 0o644))
			}
			const huge = 1<<30 - 4
			testkit.Check(t, os.Truncate(path.Join(dir, e.Name()), huge))

			before := allocatedBytes()
			l, err := OpenLog(vfs.OS(), dir, testTP, TopicID{}, testConfig(),
				OpenOptions{NowMillis: testNow, RecoveryPoint: -1, CleanShutdown: clean})
			if err == nil {
				l.Discard()
			}
			what := fmt.Sprintf("OpenLog with a huge %s (clean: %t)", e.Name(), clean)
			if rejectedAsCorrupt := clean && errors.Is(err, ErrCorruptMessage); !rejectedAsCorrupt {
				expect.ErrorIs(t, what, err, nil)
			}
			if got := allocatedBytes() - before; got > 200<<20 {
				t.Errorf("memory that %s allocated: got %d MiB, want at most 200", what, got>>20)
			}
		}
	}
}

func allocatedBytes() uint64 {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.TotalAlloc
}

func TestRecovery_LOG_03_LOG_18_keeps_the_good_prefix_whichever_file_is_corrupt(t *testing.T) {
	testkit.SlowInRace(t)
	built, end := builtDir(t)
	entries, err := built.ReadDir("/data/t-0")
	testkit.Check(t, err)
	places := []uint16{61, 0, 999}
	for which := range entries {
		for how := range byte(damageKinds) {
			for _, at := range places[:testkit.Sample(len(places))] {
				d := []damage{{how: how, which: byte(which), at: at}}
				checkCorruptDir(t, built, d, -1, false)
				checkCorruptDir(t, built, d, 0, false)
				checkCorruptDir(t, built, d, end/2, false)
				checkCorruptDir(t, built, d, end, true)
			}
		}
	}
}
