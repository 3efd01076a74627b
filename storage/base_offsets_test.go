package storage

import (
	"encoding/binary"
	"fmt"
	"slices"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestBaseOffset_ACorruptOneIsNeverServed(t *testing.T) {
	const batches, records = 8, 3
	for _, clean := range []bool{true, false} {
		for _, shift := range []int64{-2, -1, 1, 2, 4, 1 << 16} {
			for corrupt := 1; corrupt < batches; corrupt++ {
				t.Run(fmt.Sprintf("clean=%v shift=%d batch=%d", clean, shift, corrupt), func(t *testing.T) {
					fsys := testDirFS(t)
					l := openTest(t, fsys, testConfig(), OpenOptions{})
					for range batches {
						mustAppend(t, l, produce{n: records, size: 10})
					}
					testkit.Check(t, l.Close(testNow))
					path := files(t, fsys, suffixLog)[0]
					b := slurp(t, fsys, path)
					hole := OffsetRange{Start: int64(corrupt) * records, End: int64(corrupt+1) * records}
					binary.BigEndian.PutUint64(b[corrupt*len(b)/batches:], uint64(hole.Start+shift))
					spit(t, fsys, path, b)

					l = openTest(t, fsys, testConfig(),
						OpenOptions{CleanShutdown: clean, RecoveryPoint: batches * records, VerifyReads: true})
					if corrupt == batches-1 {
						expect.Equal(t, "log end offset", l.LogEndOffset(), hole.Start)
						return
					}
					expect.Equal(t, "log end offset", l.LogEndOffset(), batches*records)
					for _, from := range []int64{hole.Start, 0} {
						if reached, _ := readUntilError(t, l, from); reached > hole.Start {
							t.Fatalf("a reader from offset %d reached %d, want it to stop before the corrupt batch at %v", from, reached,
								hole)
						}
					}
					verifyAll(t, l)
					wantDamaged(t, l, hole)
					wantReadsAround(t, l, hole)
				})
			}
		}
	}
}

func TestBaseOffset_BelowItsSegmentIsNeverServed(t *testing.T) {
	o := newObservedLog(t, DefaultLogConfig())
	for i := range int64(3) {
		o.replicate(3*i, 3, 0, testNow)
		o.rollSegment()
	}
	testkit.Check(t, o.Close(testNow))
	b := slurp(t, o.mem, o.fileName(3, suffixLog))
	binary.BigEndian.PutUint64(b, 2)
	spit(t, o.mem, o.fileName(3, suffixLog), b)
	o.open(DefaultLogConfig(), replicaOptions(true, 9))
	_, err := o.Read(3, 9, 1<<20, true)
	expect.ErrorIs(t, "read of the corrupt batch", err, ErrDamaged)
}

func TestLeaderEpochs_AWrongLastEpochInTheCheckpointIsCorrected(t *testing.T) {
	for _, clean := range []bool{true, false} {
		for _, wrong := range []string{"3", "5"} {
			o := newObservedLog(t, DefaultLogConfig())
			for i, epoch := range []int32{2, 4, 4} {
				o.replicate(int64(i), 1, epoch, testNow)
			}
			testkit.Check(t, o.Close(testNow))
			spit(t, o.mem, o.epochs.path(), []byte("0\n2\n2 0\n"+wrong+" 1\n"))
			o.open(DefaultLogConfig(), replicaOptions(clean, 3))
			expect.Equal(t, fmt.Sprintf("leader epochs of offsets 0 to 2, with epoch %s in the checkpoint (clean: %t)", wrong,
				clean), []int32{o.EpochOf(0), o.EpochOf(1), o.EpochOf(2)}, []int32{2, 4, 4})
		}
	}
}

// gappedLog returns a replica with a closed segment that has one batch at each of the offsets.
func gappedLog(t *testing.T, offsets []int64) *observedLog {
	o := newObservedLog(t, cleanConfig())
	o.open(cleanConfig(), replicaOptions(false, 0))
	for _, offset := range offsets {
		o.replicate(offset, 1, 0, testNow)
	}
	o.rollSegment()
	return o
}

func TestBaseOffset_SwappedBatchesAmongGapsAreRepaired(t *testing.T) {
	offsets := []int64{0, 1, 6, 7, 8, 12, 15}
	good := gappedLog(t, offsets)
	name := good.fileName(0, suffixLog)
	intact := slurp(t, good.mem, name)
	for second := range offsets {
		for first := range second {
			t.Run(fmt.Sprint(first, second), func(t *testing.T) {
				o := gappedLog(t, offsets)
				testkit.Check(t, o.Close(testNow))
				batches := slices.Collect(slices.Chunk(intact, len(intact)/len(offsets)))
				batches[first], batches[second] = batches[second], batches[first]
				spit(t, o.mem, name, slices.Concat(batches...))

				o.open(cleanConfig(), replicaOptions(true, 16))
				verifyAll(t, o.Log)
				testkit.Check(t, o.Repair(repairFrom(good.Log)))
				wantDamaged(t, o.Log)
				expect.Equal(t, "batches after the repair", headersOf(t, slurp(t, o.mem, name)), headersOf(t, intact))
			})
		}
	}
}

func TestBaseOffset_ARepeatedBatchDoesNotExplainAShortenedSegment(t *testing.T) {
	offsets := []int64{0, 1, 6, 7, 8, 12, 15}
	good, o := gappedLog(t, offsets), gappedLog(t, offsets)
	testkit.Check(t, o.Close(testNow))
	name := o.fileName(0, suffixLog)
	intact := slurp(t, good.mem, name)
	b := slices.Collect(slices.Chunk(intact, len(intact)/len(offsets)))
	spit(t, o.mem, name, slices.Concat(b[0], b[0], b[1], b[2], b[3], b[6]))

	o.open(cleanConfig(), replicaOptions(true, 16))
	testkit.Check(t, o.Repair(repairFrom(good.Log)))
	expect.Equal(t, "batches after the repair", headersOf(t, slurp(t, o.mem, name)), headersOf(t, intact))
}

func TestBaseOffset_ACorruptOneAmongGapsIsFoundAndRepaired(t *testing.T) {
	offsets := []int64{0, 1, 6, 7, 8, 12, 15}
	good := gappedLog(t, offsets)
	for corrupt, offset := range offsets {
		for bit := range 4 {
			t.Run(fmt.Sprintf("offset=%d bit=%d", offset, bit), func(t *testing.T) {
				o := gappedLog(t, offsets)
				testkit.Check(t, o.Close(testNow))
				b := slurp(t, o.mem, o.fileName(0, suffixLog))
				b[corrupt*len(b)/len(offsets)+7] ^= 1 << bit
				spit(t, o.mem, o.fileName(0, suffixLog), b)

				o.open(cleanConfig(), replicaOptions(true, 16))
				_, err := o.Read(0, 16, 1<<20, true)
				expect.ErrorIs(t, "read before the repair", err, ErrDamaged)
				verifyAll(t, o.Log)
				testkit.Check(t, o.Repair(repairFrom(good.Log)))
				wantDamaged(t, o.Log)
				name := o.fileName(0, suffixLog)
				expect.Equal(t, "batches after the repair", headersOf(t, slurp(t, o.mem, name)),
					headersOf(t, slurp(t, good.mem, name)))
			})
		}
	}
}

func TestBaseOffset_ARecoveryPointThatCompactionHasPassedProvesNothing(t *testing.T) {
	// The checkpoint is from when the log ended at 2. A truncation has made the compacted segment the active one again.
	for firstDirty, wantEnd := range map[int64]int64{3: 3, 0: 1} { // without a compaction, the base offset is wrong
		o := gappedLog(t, []int64{0, 2, 3})
		testkit.Check(t, o.TruncateTo(3))
		testkit.Check(t, o.Sync())
		o.Discard()

		options := replicaOptions(false, 2)
		options.FirstDirty = firstDirty
		o.open(cleanConfig(), options)
		expect.Equal(t, fmt.Sprint("log end offset with the first dirty offset ", firstDirty), o.LogEndOffset(), wantEnd)
	}
}
