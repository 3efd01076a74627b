package handlers

import (
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/base/yield"
	"github.com/kbroker/kbroker/storage/vfs"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
)

// Approximate encoded sizes of a partition entry, a topic entry (excluding the topic name), and the current leader
// field.
const encodedFetchRow, encodedFetchTopic, encodedLeader = 48, 24, 16

// body encodes the response to a fetch. Records aren't copied: the body refers to them where they are, in the log's
// files or in memory. They are released after the response is sent.
func (f *fetchCall) body(sessionID int32, rows []fetchRow) wire.Body {
	v := f.r.Version
	size, chunks := 64, 1
	for i := range rows {
		size += encodedFetchRow
		if i == 0 || !sameTopic(rows[i].request, rows[i-1].request) {
			size += encodedFetchTopic + len(rows[i].request.topic)
		}
		if v >= 12 && rows[i].code != 0 {
			size += encodedLeader
		}
		if n := len(rows[i].read.Records.Chunks); n > 0 {
			chunks += n + 1
		}
	}
	out := fetchEncoder{encoder: encoder{buf: make([]byte, 0, size), flexible: v >= 12},
		chunks: make([]vfs.Chunk, 0, chunks)}
	if v >= 1 {
		out.int32(0) // throttle time
	}
	if v >= 7 {
		out.int16(0)
		out.int32(sessionID)
	}
	topics := 0
	for i := range rows {
		if i == 0 || !sameTopic(rows[i].request, rows[i-1].request) {
			topics++
		}
	}
	out.arrayLen(topics)
	img := f.h.Metadata.ApplyingImage()
	var leaders []int32
	for i := 0; i < len(rows); {
		n := 1
		for i+n < len(rows) && sameTopic(rows[i].request, rows[i+n].request) {
			n++
		}
		if v >= 13 {
			out.buf = append(out.buf, rows[i].request.id[:]...)
		} else {
			out.string(rows[i].request.topic)
		}
		out.arrayLen(n)
		for j := i; j < i+n; j++ {
			var leader *metadata.PartitionInfo
			if v >= 16 { // see rule FETCH-25 in kafka-rules.md
				if fp := rows[j].request; f.replicaID >= 0 && rows[j].code == kerr.NotLeaderForPartition.Code {
					// As in Kafka, the current leader is always included if the request has a replica ID.
					leader = partitionOf(img, fp.topic, fp.id, fp.partition)
				} else {
					leader = f.h.leaderHint(img, rows[j].code, fp.topic, fp.id, fp.partition)
				}
			}
			if leader != nil && f.replicaID < 0 && !slices.Contains(leaders, leader.Leader) {
				leaders = append(leaders, leader.Leader)
			}
			out.row(&rows[j], v, leader)
		}
		out.noTags()
		i += n
	}
	f.nodeEndpoints(&out, img, leaders)
	bulk := isBulk(rows)
	body := out.finish(rows)
	body.Bulk = bulk
	if v >= 1 {
		body.ThrottleMillis = body.Chunks[0].Bytes[:4]
	}
	for i := range rows {
		converted := v < fetchBatchesSince
		if records := &rows[i].read.Records; converted || records.Copied {
			body.AllocatedBytes += int(records.Bytes)
		}
	}
	return body
}

func sameTopic(a, b *fetchPartition) bool { return a.topic == b.topic && a.id == b.id }

// fetchEncoder encodes a response as a list of chunks, so that records can be inserted without copying them.
type fetchEncoder struct {
	encoder
	chunks []vfs.Chunk
	start  int // index in buf of the first byte that isn't in chunks yet
}

// appendRecords adds the bytes encoded so far as one chunk, followed by the chunks that hold the records. n is the size
// of the records in bytes.
func (e *fetchEncoder) appendRecords(records []vfs.Chunk, n int64) {
	if e.start < len(e.buf) {
		e.chunks = append(e.chunks, vfs.Chunk{Bytes: e.buf[e.start:len(e.buf):len(e.buf)], N: n})
		e.start = len(e.buf)
	}
	e.chunks = append(e.chunks, records...)
}

// row encodes a partition. leader is the current leader to include, or nil.
func (e *fetchEncoder) row(row *fetchRow, v int16, leader *metadata.PartitionInfo) {
	highWatermark, lastStable, logStart := row.read.HighWatermark, row.read.LastStableOffset, row.read.LogStartOffset
	// A partition with an error reports its offsets as -1 (FETCH-14), unless the error is OFFSET_MOVED_TO_TIERED_STORAGE
	// (FETCH-36).
	if row.code != 0 && row.code != kerr.OffsetMovedToTieredStorage.Code {
		highWatermark, lastStable, logStart = -1, -1, -1
	}
	e.int32(row.request.partition)
	e.errorCode(row.code)
	e.int64(highWatermark)
	if v >= fetchBatchesSince {
		e.int64(lastStable)
		if v >= 5 {
			e.int64(logStart)
		}
		e.aborted(row)
	}
	if v >= 11 {
		if row.hasPreferred && row.code == 0 {
			e.int32(row.preferred)
		} else {
			e.int32(-1)
		}
	}
	if row.hasRecords() {
		e.bytesLen(int(row.read.Records.Bytes))
		e.appendRecords(row.read.Records.Chunks, row.read.Records.Bytes)
	} else {
		e.bytesLen(0)
	}
	if v >= 12 {
		e.rowTags(row, leader)
	}
}

// aborted encodes the aborted transactions, which are null for read_uncommitted (FETCH-17).
func (e *fetchEncoder) aborted(row *fetchRow) {
	if row.read.Aborted == nil {
		e.arrayLen(-1)
		return
	}
	e.arrayLen(len(row.read.Aborted))
	for _, a := range row.read.Aborted {
		e.int64(a.ProducerID)
		e.int64(a.FirstOffset)
		e.noTags()
	}
}

// rowTags encodes a partition's tagged fields. Tag 0 is the diverging epoch, and tag 1 is the current leader (from v16
// on, as in KIP-951). The others are kbroker's own, for followers.
func (e *fetchEncoder) rowTags(row *fetchRow, leader *metadata.PartitionInfo) {
	tags := 0
	if row.read.Diverging != nil {
		tags++
	}
	if leader != nil {
		tags++
	}
	removedBelow, cleanedBelow := row.read.Compaction.DeletionsRemovedBelow, row.read.Compaction.CleanedBelow
	if removedBelow > 0 {
		tags++
	}
	if cleanedBelow > 0 {
		tags++
	}
	e.uvarint(tags)
	if d := row.read.Diverging; d != nil {
		e.uvarint(0)
		e.uvarint(4 + 8 + 1)
		e.int32(d.Epoch)
		e.int64(d.EndOffset)
		e.noTags()
	}
	if leader != nil {
		e.uvarint(1)
		e.uvarint(4 + 4 + 1)
		e.int32(leader.Leader)
		e.int32(leader.LeaderEpoch)
		e.noTags()
	}
	if removedBelow > 0 {
		e.uvarint(replica.DeletionsRemovedTag)
		e.uvarint(8)
		e.int64(removedBelow)
	}
	if cleanedBelow > 0 {
		e.uvarint(replica.CleanedTag)
		e.uvarint(8)
		e.int64(cleanedBelow)
	}
}

// nodeEndpoints encodes the top-level tagged fields: the addresses of the current leaders in the response.
func (f *fetchCall) nodeEndpoints(out *fetchEncoder, img *metadata.Image, leaders []int32) {
	if f.r.Version < 12 {
		return
	}
	nodes := encoder{flexible: true}
	n := 0
	for _, id := range leaders {
		host, port, ok := f.h.endpointIn(img, f.r, id)
		if !ok {
			continue
		}
		n++
		nodes.int32(id)
		nodes.string(host)
		nodes.int32(port)
		if rack := img.Broker(id).Rack; rack != nil {
			nodes.string(*rack)
		} else {
			nodes.nullString()
		}
		nodes.noTags()
	}
	if n == 0 {
		out.noTags()
		return
	}
	list := encoder{flexible: true}
	list.arrayLen(n)
	list.buf = append(list.buf, nodes.buf...)
	out.uvarint(1)
	out.uvarint(0)
	out.uvarint(len(list.buf))
	out.buf = append(out.buf, list.buf...)
}

// finish returns the response body, whose Release function releases the records in rows. The body doesn't reference
// rows itself, so that rows can be garbage-collected while the response waits to be sent.
func (e *fetchEncoder) finish(rows []fetchRow) wire.Body {
	e.appendRecords(nil, 0)
	var held []func()
	for i := range rows {
		row := &rows[i]
		if row.hasRecords() && row.read.Records.Release != nil {
			held = append(held, row.read.Records.Release)
		} else {
			row.release()
		}
	}
	body := e.body(e.chunks)
	switch len(held) {
	case 0:
	case 1:
		body.Release = held[0]
	default:
		body.Release = func() {
			for _, release := range held {
				release()
			}
		}
	}
	return body
}

// isBulk reports whether a response has many old records that must be copied from memory, as those from tiered storage
// must. Their consumer is far behind, so it can give way to other clients.
func isBulk(rows []fetchRow) bool {
	var bytes int64
	for i := range rows {
		if read := &rows[i].read; read.OlderSegment {
			for _, chunk := range read.Records.Chunks {
				bytes += int64(len(chunk.Bytes))
			}
		}
	}
	return bytes > yield.EveryBytes
}
