package metadata_test

import (
	"math"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// BenchmarkRemoteLogs measures a cluster with as many remote segments as it may have, in 100 partitions.
func BenchmarkRemoteLogs(b *testing.B) {
	const partitions, each, records = 100, metadata.MaxRemoteSegments / 100, 32_000
	segment := func(n int64) metadata.RemoteSegment {
		return metadata.RemoteSegment{Base: n * records, End: (n + 1) * records, Bytes: 32 << 20, ObjectBytes: 33 << 20,
			MaxTimestamp: 1800000000000, CopiedMillis: 1800000000000, Version: n, Nonce: math.MaxUint64}
	}
	all := append(metadatatest.TopicRecords("t", 1, partitions), tieringSetting("true"))
	for partition := range int32(partitions) {
		r := metadata.RemoteLogRecord{TopicID: metadatatest.ID(1), Partition: partition, Version: each, End: each * records}
		for n := range int64(each) {
			r.Added = append(r.Added, segment(n))
		}
		all = append(all, r)
	}
	img := metadatatest.Image(b, 1, all...)
	snapshot := img.EncodeSnapshot()
	b.Run("append", func(b *testing.B) {
		for b.Loop() {
			metadatatest.Apply(b, img, metadata.RemoteLogRecord{TopicID: metadatatest.ID(1), Version: each + 1,
				End: (each + 1) * records, Added: []metadata.RemoteSegment{segment(each)}})
		}
	})
	b.Run("encode", func(b *testing.B) {
		for b.Loop() {
			img.EncodeSnapshot()
		}
		b.ReportMetric(float64(len(snapshot)), "snapshot-bytes")
	})
	b.Run("decode", func(b *testing.B) {
		for b.Loop() {
			testkit.Must(metadata.DecodeSnapshot(snapshot))
		}
	})
}
