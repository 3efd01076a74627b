package storage

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/batch/batchtest"
	"github.com/kbroker/kbroker/storage/vfs"
)

// fillCompacted writes the given number of 100-byte records, in batches of 100, with random keys out of the given
// number of keys.
func fillCompacted(b *testing.B, l *Log, records, keys int, codec batch.Codec) {
	b.Helper()
	rng := rand.New(rand.NewPCG(1, 2))
	value := make([]byte, 80)
	builder := batch.NewBuilder()
	for range records / 100 {
		builder.Reset()
		if codec != batch.None {
			builder.SetCodec(codec, batch.DefaultLevel)
		}
		for range 100 {
			builder.Append(testNow, fmt.Appendf(nil, "key-%08d", rng.IntN(keys)), value)
		}
		if _, err := l.AppendAsLeader(LeaderAppend{NowMillis: testNow, Origin: OriginClient,
			Batch: batchtest.Parse(builder.Build())}); err != nil {
			b.Fatal(err)
		}
	}
	if err := rollNow(l, testNow); err != nil {
		b.Fatal(err)
	}
	l.SetHighWatermark(l.LogEndOffset())
}

// BenchmarkClean cleans 100 MB of 100-byte records, of which a tenth stay.
func BenchmarkClean(b *testing.B) {
	for _, codec := range []batch.Codec{batch.None, batch.LZ4, batch.Zstd} {
		b.Run(codec.String(), func(b *testing.B) {
			const records = 1_000_000
			for range b.N {
				b.StopTimer()
				cfg := DefaultLogConfig()
				cfg.Compact, cfg.Delete, cfg.FileDeleteDelayMillis = true, false, 0
				cfg.SegmentBytes = 32 << 20
				l, err := OpenLog(vfs.OS(), b.TempDir()+"/t-0", testTP, testID, cfg, OpenOptions{NowMillis: testNow})
				if err != nil {
					b.Fatal(err)
				}
				fillCompacted(b, l, records, records/10, codec)
				if err := l.Sync(); err != nil {
					b.Fatal(err)
				}
				b.SetBytes(l.Size())
				b.StartTimer()
				began := time.Now()
				r, err := l.Clean(CleanRequest{NowMillis: testNow, Keys: NewOffsetMap(128<<20, 0.9)})
				if err != nil {
					b.Fatal(err)
				}
				b.ReportMetric(float64(time.Since(began).Nanoseconds())/float64(r.RecordsRead), "ns/record")
				b.StopTimer()
				if r.RecordsKept > records/9 {
					b.Fatalf("records kept: got %d, want at most %d", r.RecordsKept, records/9)
				}
				if err := l.Close(testNow); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
