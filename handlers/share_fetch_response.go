package handlers

import (
	"bytes"
	"slices"

	"github.com/kbroker/kbroker/internal/share"
	"github.com/kbroker/kbroker/storage/vfs"
)

// Approximate encoded sizes of a partition, a topic, and a range of acquired records.
const encodedShareRow, encodedShareTopic, encodedDelivery = 64, 24, 19

// respond sends the acquired records. Within a session, a response includes only partitions with updates.
func (f *shareFetchCall) respond() {
	rows := f.responseEntries()
	var failed []share.Key
	leaders := shareLeaders{img: f.h.Metadata.ApplyingImage()}
	size, chunks := 64, 1
	sent := f.r.Conn.Client().Fetching()
	for i := range rows {
		row := &rows[i]
		if row.code != 0 {
			failed = append(failed, row.Key)
		}
		size += encodedShareRow + encodedShareTopic + encodedDelivery*len(row.fetched.Deliveries)
		if n := len(row.fetched.Records.Chunks); n > 0 {
			row.part.CountSent(row.fetched.Records.Bytes)
			sent.Add(row.part.TopicID(), row.fetched.Records.Bytes)
			chunks += n + 1
		}
	}
	sent.Flush()
	if len(failed) > 0 && f.epoch > 0 {
		f.h.SharePartitions.MarkFailed(f.group, f.member, failed)
	}
	out := fetchEncoder{encoder: encoder{buf: make([]byte, 0, size), flexible: true},
		chunks: make([]vfs.Chunk, 0, chunks)}
	out.int32(0) // throttle time
	out.int16(0)
	out.nullString()
	out.int32(int32(f.h.SharePartitions.Settings(f.group).LockDuration.Milliseconds()))
	topics := 0
	for i := range rows {
		if i == 0 || rows[i].Topic != rows[i-1].Topic {
			topics++
		}
	}
	out.arrayLen(topics)
	for i := 0; i < len(rows); {
		n := 1
		for i+n < len(rows) && rows[i].Topic == rows[i+n].Topic {
			n++
		}
		out.buf = append(out.buf, rows[i].Topic[:]...)
		out.arrayLen(n)
		for j := i; j < i+n; j++ {
			leader, epoch := leaders.of(f.h, rows[j].code, rows[j].Key)
			out.shareRow(&rows[j], leader, epoch)
		}
		out.noTags()
		i += n
	}
	f.shareEndpoints(&out, &leaders)
	out.noTags()
	out.appendRecords(nil, 0)

	body := out.body(out.chunks)
	body.ThrottleMillis = out.chunks[0].Bytes[:4]
	body.Release = shareRecordsReleaser(rows)
	f.memory.Responding()
	f.r.ReplyBody(body)
}

// responseEntries returns the entries of the response, grouped by topic.
func (f *shareFetchCall) responseEntries() []shareRow {
	rows := make([]shareRow, 0, len(f.rows))
	for i := range f.rows {
		row := &f.rows[i]
		reportsAddition := row.Added && len(f.readable) > 0
		if row.fetched.Records.Bytes > 0 || row.code != 0 || reportsAddition { // rule SHARE-19 in kafka-rules.md
			rows = append(rows, *row)
		}
	}
	f.rows = nil
	if f.acks != nil {
		at := make(map[share.Key]int, len(rows))
		for i := range rows {
			at[rows[i].Key] = i
		}
		for i := range f.acks.partitions {
			p := &f.acks.partitions[i]
			if p.omitted {
				continue
			}
			j, ok := at[p.Key]
			if !ok {
				j, at[p.Key] = len(rows), len(rows)
				rows = append(rows, shareRow{SessionPartition: share.SessionPartition{Key: p.Key}})
			}
			rows[j].ack = p
		}
	}
	slices.SortStableFunc(rows, func(a, b shareRow) int { return bytes.Compare(a.Topic[:], b.Topic[:]) })
	return rows
}

// shareRow encodes a partition.
func (e *fetchEncoder) shareRow(row *shareRow, leader, epoch int32) {
	e.int32(row.Partition)
	e.errorCode(row.code)
	e.nullString()
	if row.ack != nil && row.ack.code != 0 {
		e.errorCode(row.ack.code)
		e.nullableString(row.ack.message())
	} else {
		e.int16(0)
		e.nullString()
	}
	e.int32(leader)
	e.int32(epoch)
	e.noTags()
	e.bytesLen(int(row.fetched.Records.Bytes))
	if row.fetched.Records.Bytes > 0 {
		e.appendRecords(row.fetched.Records.Chunks, row.fetched.Records.Bytes)
	}
	e.arrayLen(len(row.fetched.Deliveries))
	for _, d := range row.fetched.Deliveries {
		e.int64(d.First)
		e.int64(d.Last)
		e.int16(d.Deliveries)
		e.noTags()
	}
	e.noTags()
}

// nullableString writes a string, or null if s is nil.
func (e *encoder) nullableString(s *string) {
	if s == nil {
		e.nullString()
		return
	}
	e.string(*s)
}

// shareEndpoints encodes the addresses of the current leaders in the response.
func (f *shareFetchCall) shareEndpoints(out *fetchEncoder, leaders *shareLeaders) {
	nodes, n := encoder{flexible: true}, 0
	for _, id := range leaders.ids {
		host, port, ok := f.h.endpointIn(leaders.img, f.r, id)
		if !ok {
			continue
		}
		n++
		nodes.int32(id)
		nodes.string(host)
		nodes.int32(port)
		nodes.nullableString(leaders.img.Broker(id).Rack)
		nodes.noTags()
	}
	out.arrayLen(n)
	out.buf = append(out.buf, nodes.buf...)
}

// shareRecordsReleaser returns a function that releases the records in rows. That function doesn't reference rows
// itself, so that rows can be garbage-collected while the response waits to be sent.
func shareRecordsReleaser(rows []shareRow) func() {
	var held []func()
	for i := range rows {
		if rows[i].fetched.Records.Bytes > 0 {
			held = append(held, rows[i].fetched.Records.Release)
		}
	}
	if len(held) == 0 {
		return nil
	}
	return func() {
		for _, release := range held {
			release()
		}
	}
}
