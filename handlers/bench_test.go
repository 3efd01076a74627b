package handlers

import (
	"encoding/binary"
	"fmt"
	"io"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// exchange sends a frame and reads its response into buf.
func exchange(b *testing.B, conn io.ReadWriter, frame, buf []byte) []byte {
	if _, err := conn.Write(frame); err != nil {
		b.Fatal(err)
	}
	if _, err := io.ReadFull(conn, buf[:4]); err != nil {
		b.Fatal(err)
	}
	n := binary.BigEndian.Uint32(buf)
	if _, err := io.ReadFull(conn, buf[:n]); err != nil {
		b.Fatal(err)
	}
	return buf[:n]
}

// BenchmarkProduce sends one request at a time, over a socket. Each partition gets a batch of 1 KB. The client
// allocates nothing, so all allocations are the broker's.
func BenchmarkProduce(b *testing.B) {
	for _, partitions := range []int32{1, 20} {
		b.Run(fmt.Sprintf("partitions=%d", partitions), func(b *testing.B) {
			k := startAdmin(b, "log.retention.bytes", "67108864", "log.segment.bytes", "16777216",
				"log.retention.check.interval.ms", "100")
			k.create(partitions, "t")
			req := produceOf("t", values(make([]byte, 950)))
			for i := int32(1); i < partitions; i++ {
				req.Topics[0].Partitions = append(req.Topics[0].Partitions, produceTopicOf("t", i,
					values(make([]byte, 950))).Partitions...)
			}
			req.SetVersion(9)
			frame := kmsg.NewRequestFormatter().AppendRequest(nil, req, 7)
			buf := make([]byte, 1<<10)
			b.ReportAllocs()
			b.SetBytes(int64(len(frame)))
			for b.Loop() {
				exchange(b, k.conn, frame, buf)
			}
		})
	}
}

// BenchmarkFetch reads the same 10 KB repeatedly.
func BenchmarkFetch(b *testing.B) {
	k := startAdmin(b)
	k.create(1, "t")
	ask[*kmsg.ProduceResponse](k, 9, produceOf("t", values(make([]byte, 10_000))))
	req := fetchOf(1000, fetchTopicOf("t", 0, 0))
	req.SetVersion(12)
	frame := kmsg.NewRequestFormatter().AppendRequest(nil, req, 7)
	buf := make([]byte, 1<<15)
	b.ReportAllocs()
	for b.Loop() {
		if got := exchange(b, k.conn, frame, buf); len(got) < 10_000 {
			b.Fatal("no records")
		}
	}
}

// BenchmarkFetchWoken measures a produce together with the response of a fetch that waits for its record.
func BenchmarkFetchWoken(b *testing.B) {
	k := startAdmin(b)
	k.create(1, "t")
	other := k.dial("PLAINTEXT")
	produce := produceOf("t", values(make([]byte, 100)))
	produce.SetVersion(9)
	frame := kmsg.NewRequestFormatter().AppendRequest(nil, produce, 7)
	buf, buf2 := make([]byte, 1<<15), make([]byte, 1<<10)
	fetch := fetchOf(10_000, fetchTopicOf("t", 0, 0))
	b.ReportAllocs()
	offset := int64(0)
	for b.Loop() {
		fetch.Topics[0].Partitions[0].FetchOffset = offset
		fetch.SetVersion(12)
		if _, err := k.conn.Write(kmsg.NewRequestFormatter().AppendRequest(nil, fetch, 7)); err != nil {
			b.Fatal(err)
		}
		exchange(b, other, frame, buf2)
		if got := exchange(b, k.conn, nil, buf); len(got) < 100 {
			b.Fatal("no records")
		}
		offset++
	}
}
