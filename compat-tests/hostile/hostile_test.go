// Package hostile sends the built broker what no honest client would send. It checks that honest clients are meanwhile
// served within a second, and that memory stays within named limits.
package hostile

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/klauspost/compress/zstd"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// memoryLimitMB is how much memory the broker may take at its peak in each of these tests, including request frames.
const memoryLimitMB = 400

// patience is how long an honest request may take during an attack.
const patience = time.Second

// honest produces and reads back one record after another, at least once, until stop is called. It fails the test if
// one takes too long.
func honest(ctx context.Context, t *testing.T, b *proc.Broker) (stop func()) {
	cl := testkit.ClientOf(t, b.Addr, kgo.DefaultProduceTopic("honest"), kgo.ConsumeTopics("honest"),
		kgo.ProducerLinger(0), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	turn := func() (time.Duration, error) {
		began := time.Now()
		limit, cancel := context.WithTimeout(ctx, 20*time.Second)
		defer cancel()
		if err := cl.ProduceSync(limit, kgo.StringRecord("x")).FirstErr(); err != nil {
			return 0, err
		}
		fetches := cl.PollFetches(limit)
		return time.Since(began), fetches.Err()
	}
	if _, err := turn(); err != nil { // connections and metadata
		t.Fatal(err)
	}
	var stopping atomic.Bool
	done := make(chan struct{})
	go func() {
		defer close(done)
		turns, slowest := 0, time.Duration(0)
		for turns == 0 || !stopping.Load() {
			took, err := turn()
			if ctx.Err() != nil { // the test has failed and ended
				return
			}
			if err != nil || took > patience {
				t.Errorf("an honest client waited %s beside the attack (error: %v)", took, err)
				return
			}
			turns, slowest = turns+1, max(slowest, took)
		}
		t.Logf("%d honest turns, the slowest %s", turns, slowest)
	}()
	return func() {
		stopping.Store(true)
		<-done
		cl.Close()
	}
}

// peakMB returns the most memory that the process ever took.
func peakMB(t *testing.T, b *proc.Broker) int {
	t.Helper()
	return int(b.PeakMemory(t) >> 20)
}

func checkMemory(t *testing.T, b *proc.Broker) {
	t.Helper()
	peak := peakMB(t, b)
	t.Logf("peak memory %d MB", peak)
	if peak > memoryLimitMB {
		t.Errorf("the broker held %d MB at its peak, limit %d", peak, memoryLimitMB)
	}
}

func TestConnectionsThatDeclareMuchAndSendNothing_CONN_05(t *testing.T) {
	b := proc.Start(t, "--topic", "honest")
	stop := honest(t.Context(), t, b)
	var size [4]byte
	binary.BigEndian.PutUint32(size[:], 100<<20)
	for i := range 500 {
		c := testkit.Dial(t, b.Addr)
		if _, err := c.Write(append(size[:], make([]byte, i%64)...)); err != nil {
			t.Fatal(err)
		}
	}
	// All connections of the attack are open. Honest clients go on for a while.
	time.Sleep(2 * time.Second)
	stop()
	checkMemory(t, b)
}

// frame returns a request: its size, header and body. Flexible headers end with an empty tag section.
func frame(key, version int16, flexible bool, body []byte) []byte {
	f := make([]byte, 4, 64+len(body))
	f = binary.BigEndian.AppendUint16(f, uint16(key))
	f = binary.BigEndian.AppendUint16(f, uint16(version))
	f = binary.BigEndian.AppendUint32(f, 7)
	f = binary.BigEndian.AppendUint16(f, 0xffff)
	if flexible {
		f = append(f, 0)
	}
	f = append(f, body...)
	binary.BigEndian.PutUint32(f, uint32(len(f)-4))
	return f
}

// Each body is a few bytes long, and claims to have 2^32-1 tags or array elements.
func TestForgedCounts_CONN_13(t *testing.T) {
	b := proc.Start(t, "--topic", "honest")
	stop := honest(t.Context(), t, b)
	huge := []byte{0xff, 0xff, 0xff, 0xff, 0x0f}
	for i := range 200 {
		key, version := kmsg.Metadata.Int16(), int16(12)
		body := append([]byte{1, 0, 0}, huge...) // no topics, two flags, then the tags
		switch i % 4 {
		case 1:
			key, version, body = kmsg.ApiVersions.Int16(), 3, append([]byte{2, 'a', 2, 'b'}, huge...)
		case 2:
			key, version, body = kmsg.Metadata.Int16(), 12, append(append([]byte{}, huge...), 0, 0)
		case 3:
			key, version, body = kmsg.FindCoordinator.Int16(), 3, append([]byte{2, 'g', 0}, huge...)
		}
		c := testkit.Dial(t, b.Addr)
		if _, err := c.Write(frame(key, version, true, body)); err != nil {
			t.Fatal(err)
		}
		testkit.Check(t, c.SetReadDeadline(time.Now().Add(10*time.Second)))
		if n, err := c.Read(make([]byte, 16)); !errors.Is(err, io.EOF) && !strings.Contains(fmt.Sprint(err), "reset") {
			t.Fatalf("request %d: %d bytes, error %v; want the connection closed", i, n, err)
		}
	}
	stop()
	checkMemory(t, b)
}

// A batch of some 100 KB whose records have a gigabyte when they are decompressed.
func bomb(t *testing.T, codec int16) []byte {
	t.Helper()
	var packed bytes.Buffer
	var w io.WriteCloser
	switch codec {
	case 1:
		w, _ = gzip.NewWriterLevel(&packed, gzip.BestCompression)
	default:
		var err error
		if w, err = zstd.NewWriter(&packed, zstd.WithEncoderLevel(zstd.SpeedFastest)); err != nil {
			t.Fatal(err)
		}
	}
	const size = 1 << 30
	// One record: length, attributes, timestamp, offset, no key, a value of zeros.
	head := binary.AppendVarint(nil, size)
	head = append(head, 0, 0, 0)
	head = binary.AppendVarint(head, -1)
	head = binary.AppendVarint(head, size-32)
	if _, err := w.Write(head); err != nil {
		t.Fatal(err)
	}
	zeros := make([]byte, 1<<20)
	for range size >> 20 {
		if _, err := w.Write(zeros); err != nil {
			t.Fatal(err)
		}
	}
	testkit.Check(t, w.Close())
	batch := kmsg.RecordBatch{Magic: 2, PartitionLeaderEpoch: -1, Attributes: codec, ProducerID: -1, ProducerEpoch: -1,
		FirstSequence: -1, NumRecords: 1, Records: packed.Bytes()}
	batch.Length = int32(len(batch.AppendTo(nil))) - 12
	raw := batch.AppendTo(nil)
	binary.BigEndian.PutUint32(raw[17:], crc32.Checksum(raw[21:], crc32.MakeTable(crc32.Castagnoli)))
	return raw
}

func TestDecompressionBombs_PROD_33(t *testing.T) {
	b := proc.Start(t, "--topic", "honest", "--topic", "target:6", "--set", "message.max.bytes=2000000")
	bombs := [][]byte{bomb(t, 1), bomb(t, 4)}
	stop := honest(t.Context(), t, b)
	var conns []net.Conn
	for i := range 6 {
		req := testkit.ProduceRequest("target", int32(i), -1, bombs[i%2])
		c := testkit.Dial(t, b.Addr)
		if _, err := c.Write(frame(0, 9, true, req.AppendTo(nil))); err != nil {
			t.Fatal(err)
		}
		conns = append(conns, c)
	}
	for i, c := range conns {
		testkit.Check(t, c.SetReadDeadline(time.Now().Add(60*time.Second)))
		resp := &kmsg.ProduceResponse{Version: 9}
		if _, err := testkit.ReadResponse(c, resp); err != nil {
			t.Fatalf("bomb %d got no answer: %v", i, err)
		}
		if code := resp.Topics[0].Partitions[0].ErrorCode; code == 0 {
			t.Errorf("bomb %d was accepted", i)
		}
	}
	stop()
	checkMemory(t, b)
}
