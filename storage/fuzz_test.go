package storage

import (
	"errors"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/manifest"
	"github.com/kbroker/kbroker/storage/vfs"
)

// Recovery of corrupt files never fails or panics. It leaves a valid log that accepts appends and can be opened again.
func FuzzRecovery_LOG_03(f *testing.F) {
	build := vfs.NewMem(vfs.MemOptions{})
	testkit.Check(f, build.MkdirAll("/data"))
	l := openTest(f, build, testConfig(), OpenOptions{})
	workload(f, l)
	end := l.LogEndOffset()
	testkit.Check(f, l.Close(testNow))
	entries, err := build.ReadDir("/data/t-0")
	testkit.Check(f, err)

	f.Add(uint8(0), uint16(0), []byte{1}, true, int64(0))
	f.Add(uint8(1), uint16(100), []byte("garbage"), false, end)
	f.Add(uint8(3), uint16(8), make([]byte, 100), false, end/2)
	f.Add(uint8(200), uint16(61), []byte{0xff, 0xff, 0xff, 0xff}, true, int64(-1))
	for i, e := range entries { // the base offset isn't covered by the checksum, so try one that is too low
		if e.Name() == offsetFile(0, suffixLog) {
			first, err := batch.ParseHeader(slurp(f, build, "/data/t-0/"+e.Name()))
			testkit.Check(f, err)
			f.Add(uint8(i), uint16(first.Size()+7), []byte{byte(first.NextOffset())}, false, int64(-1))
		}
	}

	f.Fuzz(func(t *testing.T, which uint8, at uint16, b []byte, clean bool, recoveryPoint int64) {
		fsys := build.Clone()
		path := "/data/t-0/" + entries[int(which)%len(entries)].Name()
		content := slurp(t, fsys, path)
		pos := int(at) % (len(content) + 1)
		if which >= 128 {
			content = content[:pos] // truncate the file here and append b
		}
		for i, c := range b {
			if pos+i < len(content) {
				content[pos+i] ^= c
			} else {
				content = append(content, c)
			}
		}
		spit(t, fsys, path, content)
		if !clean && recoveryPoint <= 0 {
			_ = fsys.Remove("/data/t-0/" + manifest.File) // nothing is known to be durable
		}

		o := OpenOptions{NowMillis: testNow, CleanShutdown: clean, RecoveryPoint: recoveryPoint}
		l, err := OpenLog(fsys, "/data/t-0", testTP, TopicID{}, testConfig(), o)
		if errors.Is(err, ErrCorruptMessage) && (clean || recoveryPoint > 0) {
			return // corruption in data that should be intact is an error, and isn't truncated
		}
		testkit.Check(t, err)

		// Batches below the recovery point, or after a clean shutdown, aren't read at startup. Corruption there is only found
		// when they are read.
		reads := 0
		for at := l.LogStartOffset(); at < l.LogEndOffset(); {
			if reads++; reads > 10_000 {
				t.Fatalf("a reader is at offset %d of %d after 10,000 reads, want it to end", at, l.LogEndOffset())
			}
			r, err := l.Read(at, l.LogEndOffset(), 700, true)
			if err != nil {
				break
			}
			r.Release()
			if r.Next <= at {
				if !clean && recoveryPoint <= 0 {
					t.Fatalf("next offset of a read at %d: got %d, want a higher one", at, r.Next)
				}
				break
			}
			at = r.Next
		}
		if clean || recoveryPoint > 0 {
			return
		}

		batches := readAll(t, l, 700)
		for i, h := range batches {
			if i > 0 && h.BaseOffset <= batches[i-1].LastOffset() {
				t.Fatalf("base offset of batch %d: got %d, want more than the last offset %d before it", i, h.BaseOffset,
					batches[i-1].LastOffset())
			}
		}

		n := len(batches)
		if _, err := appendAsLeader(l, testNow, 9, OriginCoordinator, produce{}.batch()); err != nil {
			t.Fatal(err)
		}
		if _, err := l.AbortedTxns(0, l.LogEndOffset()); err != nil {
			t.Fatal(err)
		}
		if _, err := l.OffsetForTimestamp(testNow, l.LogEndOffset()); err != nil {
			t.Fatal(err)
		}

		testkit.Check(t, l.Close(testNow))
		again, err := OpenLog(fsys, "/data/t-0", testTP, TopicID{}, testConfig(),
			OpenOptions{NowMillis: testNow, CleanShutdown: true})
		testkit.Check(t, err)
		expect.RequireEqual(t, "batches after an append and a clean restart", len(readAll(t, again, 900)), n+1)
		expect.RequireEqual(t, "log end offset after a clean restart", again.LogEndOffset(), l.LogEndOffset())
	})
}
