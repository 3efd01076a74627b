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

// Approximate encoded sizes of a response without its entries, a topic entry (excluding the topic name), a partition
// entry, and the current leader field.
const encodedFetchFrame, encodedFetchTopic, encodedFetchRow, encodedLeader = 64, 24, 48, 16

// body encodes the response to a fetch. Records aren't copied: the body refers to them where they are, in the log's
// files or in memory. They are released after the response is sent.
func (f *fetchCall) body(sessionID int32, rows []fetchRow) wire.Body {
	version := f.r.Version
	out := newFetchEncoder(version, rows)
	if version >= 1 {
		out.int32(0) // package wire fills in the throttle time
	}
	if version >= fetchSessionsSince {
		out.int16(0) // no top-level error
		out.int32(sessionID)
	}

	img := f.h.Metadata.ApplyingImage()
	leaders := f.encodeTopics(&out, img, rows)
	if version >= fetchFlexibleSince {
		f.nodeEndpoints(&out, img, leaders)
	}

	bulk := isBulk(rows) // before finish, which clears some of the rows
	body := out.finish(rows)
	body.Bulk = bulk
	if version >= 1 {
		body.ThrottleMillis = body.Chunks[0].Bytes[:4]
	}
	return body
}

// encodeTopics encodes the entries. Consecutive partitions of the same topic share a topic entry. It returns the
// current leaders whose addresses the response must include.
func (f *fetchCall) encodeTopics(out *fetchEncoder, img *metadata.Image, rows []fetchRow) (leaders []int32) {
	topics := 0
	for i := range rows {
		if startsTopic(rows, i) {
			topics++
		}
	}
	out.arrayLen(topics)

	for len(rows) > 0 {
		partitions := 1
		for partitions < len(rows) && !startsTopic(rows, partitions) {
			partitions++
		}

		if f.r.Version >= fetchTopicIDsSince {
			out.buf = append(out.buf, rows[0].request.id[:]...)
		} else {
			out.string(rows[0].request.topic)
		}
		out.arrayLen(partitions)
		for i := range partitions {
			leader := f.currentLeader(img, &rows[i])
			out.row(&rows[i], f.r.Version, leader)
			if leader != nil && f.replicaID < 0 && !slices.Contains(leaders, leader.Leader) {
				leaders = append(leaders, leader.Leader)
			}
		}
		out.noTags()

		rows = rows[partitions:]
	}
	return leaders
}

// currentLeader returns the leader that an entry must report, or nil (rule FETCH-25 in kafka-rules.md).
func (f *fetchCall) currentLeader(img *metadata.Image, row *fetchRow) *metadata.PartitionInfo {
	if f.r.Version < fetchLeaderHintSince {
		return nil
	}
	fp := row.request
	// As in Kafka, the current leader is always included if the request has a replica ID.
	if f.replicaID >= 0 && row.code == kerr.NotLeaderForPartition.Code {
		return partitionOf(img, fp.topic, fp.id, fp.partition)
	}
	return f.h.leaderHint(img, row.code, fp.topic, fp.id, fp.partition)
}

// startsTopic reports whether rows[i] is the first partition of a topic entry.
func startsTopic(rows []fetchRow, i int) bool {
	return i == 0 || !sameTopic(rows[i].request, rows[i-1].request)
}

func sameTopic(a, b *fetchPartition) bool { return a.topic == b.topic && a.id == b.id }

// fetchEncoder encodes a response as a list of chunks, so that records can be inserted without copying them.
type fetchEncoder struct {
	encoder
	chunks []vfs.Chunk
	start  int // index in buf of the first byte that isn't in chunks yet
}

// newFetchEncoder returns an encoder with enough capacity for a usual response with these entries.
func newFetchEncoder(version int16, rows []fetchRow) fetchEncoder {
	flexible := version >= fetchFlexibleSince
	size, chunks := encodedFetchFrame, 1
	for i := range rows {
		size += encodedFetchRow
		if startsTopic(rows, i) {
			size += encodedFetchTopic + len(rows[i].request.topic)
		}
		if flexible && rows[i].code != 0 {
			size += encodedLeader
		}
		if n := len(rows[i].read.Records.Chunks); n > 0 {
			chunks += n + 1 // the records, and the encoded bytes before them
		}
	}

	return fetchEncoder{
		encoder: encoder{buf: make([]byte, 0, size), flexible: flexible},
		chunks:  make([]vfs.Chunk, 0, chunks),
	}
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
	if v >= followerFetchSince {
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
	if v >= fetchFlexibleSince {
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

// rowTags encodes a partition's tagged fields. Two are Kafka's: the diverging epoch, and the current leader (KIP-951).
// The others are kbroker's own, for followers.
func (e *fetchEncoder) rowTags(row *fetchRow, leader *metadata.PartitionInfo) {
	const divergingEpochTag, currentLeaderTag = 0, 1
	diverging, rewinds := row.read.Diverging, row.read.Rewinds
	removedBelow, cleanedBelow := row.read.Compaction.DeletionsRemovedBelow, row.read.Compaction.CleanedBelow

	tags := 0
	fields := [...]bool{diverging != nil, leader != nil, removedBelow > 0, cleanedBelow > 0, rewinds != nil}
	for _, present := range fields {
		if present {
			tags++
		}
	}
	e.uvarint(tags)

	if diverging != nil {
		e.startTag(divergingEpochTag, 4+8+1)
		e.int32(diverging.Epoch)
		e.int64(diverging.EndOffset)
		e.noTags()
	}
	if leader != nil {
		e.startTag(currentLeaderTag, 4+4+1)
		e.int32(leader.Leader)
		e.int32(leader.LeaderEpoch)
		e.noTags()
	}
	if removedBelow > 0 {
		e.startTag(replica.DeletionsRemovedTag, 8)
		e.int64(removedBelow)
	}
	if cleanedBelow > 0 {
		e.startTag(replica.CleanedTag, 8)
		e.int64(cleanedBelow)
	}
	if rewinds != nil {
		encoded := rewinds.Encode()
		e.startTag(replica.RewindsTag, len(encoded))
		e.buf = append(e.buf, encoded...)
	}
}

// nodeEndpoints encodes the top-level tagged fields: the addresses of the current leaders in the response.
func (f *fetchCall) nodeEndpoints(out *fetchEncoder, img *metadata.Image, leaders []int32) {
	// The field starts with its size and the number of nodes, so the nodes are encoded separately first.
	nodes := encoder{flexible: true}
	count := 0
	for _, id := range leaders {
		host, port, ok := f.h.endpointIn(img, f.r, id)
		if !ok {
			continue
		}
		count++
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
	if count == 0 {
		out.noTags()
		return
	}

	const nodeEndpointsTag = 0
	list := encoder{flexible: true}
	list.arrayLen(count)
	list.buf = append(list.buf, nodes.buf...)
	out.uvarint(1) // the number of tagged fields
	out.startTag(nodeEndpointsTag, len(list.buf))
	out.buf = append(out.buf, list.buf...)
}

// finish returns the response body, whose Release function releases the records in rows. The body doesn't reference
// rows itself, so that rows can be garbage-collected while the response waits to be sent.
func (e *fetchEncoder) finish(rows []fetchRow) wire.Body {
	e.appendRecords(nil, 0) // the bytes after the last records become a chunk

	var releases []func()
	for i := range rows {
		row := &rows[i]
		if row.hasRecords() && row.read.Records.Release != nil {
			releases = append(releases, row.read.Records.Release)
		} else {
			row.release()
		}
	}

	body := e.body(e.chunks)
	switch len(releases) {
	case 0:
	case 1:
		body.Release = releases[0]
	default:
		body.Release = func() {
			for _, release := range releases {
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
