package handlers

import (
	"github.com/kbroker/kbroker/storage/vfs"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A DescribeConfigs response has kilobytes for each topic, nearly all of them defaults. Those are encoded once, and the
// response refers to them, so that its memory grows only with the names and the overrides.

const (
	// describeConfigsTypesSince and describeConfigsFlexibleSince are versions of DescribeConfigs.
	describeConfigsTypesSince, describeConfigsFlexibleSince = 3, 4
	// minSharedConfigBytes is the size below which a copy takes less memory than a reference.
	minSharedConfigBytes = 256
	// maxCopiedConfigBytes is the size of the defaults up to which a response may be copied into one buffer for sending.
	maxCopiedConfigBytes = 256 << 10
)

// configList is the encoded configs of one resource.
type configList struct {
	count int
	parts []configListPart
}

// configListPart is one or more configs. If isShared is set, they are defaults that other lists have too.
type configListPart struct {
	bytes    []byte
	isShared bool
}

// add appends a config that only this list has.
func (l *configList) add(version int16, row configRow) {
	l.count++
	l.parts = append(l.parts, configListPart{bytes: appendConfigRow(nil, version, row)})
}

// addShared appends a default. If it follows the previous part in memory, that part grows instead.
func (l *configList) addShared(encoded []byte) {
	l.count++
	if n := len(l.parts); n > 0 && l.parts[n-1].isShared {
		last := l.parts[n-1].bytes
		if rest := last[len(last):cap(last)]; len(rest) > 0 && &rest[0] == &encoded[0] {
			l.parts[n-1].bytes = last[:len(last)+len(encoded)]
			return
		}
	}
	l.parts = append(l.parts, configListPart{bytes: encoded, isShared: true})
}

// encodeDefaults encodes rows into one buffer, and returns each one's part of it, by name.
func encodeDefaults(version int16, rows []configRow) map[string][]byte {
	var buf []byte
	starts := make([]int, len(rows)+1)
	for i, row := range rows {
		buf = appendConfigRow(buf, version, row)
		starts[i+1] = len(buf)
	}
	byName := make(map[string][]byte, len(rows))
	for i, row := range rows {
		byName[row.Name] = buf[starts[i]:starts[i+1]]
	}
	return byName
}

func appendConfigRow(dst []byte, version int16, row configRow) []byte {
	e := encoder{buf: dst, flexible: version >= describeConfigsFlexibleSince}
	e.string(row.Name)
	e.nullableString(row.Value)
	e.bool(row.ReadOnly)
	if version == 0 { // it has no source and no synonyms
		e.bool(row.IsDefault)
		e.bool(row.IsSensitive)
		return e.buf
	}
	e.int8(int8(row.Source))
	e.bool(row.IsSensitive)
	e.arrayLen(len(row.ConfigSynonyms))
	for _, s := range row.ConfigSynonyms {
		e.string(s.Name)
		e.nullableString(s.Value)
		e.int8(int8(s.Source))
		e.noTags()
	}
	if version >= describeConfigsTypesSince {
		e.int8(int8(row.ConfigType))
		e.nullableString(row.Documentation)
	}
	e.noTags()
	return e.buf
}

// configsResponse encodes a DescribeConfigs response, one resource at a time.
type configsResponse struct {
	// encoder has the bytes that follow chunks.
	encoder
	chunks []vfs.Chunk
	// ownBytes and sharedBytes add up to the size of chunks.
	ownBytes, sharedBytes int
}

func newConfigsResponse(version int16, resources int) *configsResponse {
	r := &configsResponse{encoder: encoder{flexible: version >= describeConfigsFlexibleSince}}
	r.int32(0) // package wire fills in the throttle time
	r.arrayLen(resources)
	return r
}

func (r *configsResponse) size() int { return r.ownBytes + r.sharedBytes + len(r.buf) }

func (r *configsResponse) add(resource kmsg.DescribeConfigsRequestResource, code int16, message string,
	configs configList) {
	r.errorCode(code)
	r.string(message)
	r.int8(int8(resource.ResourceType))
	r.string(resource.ResourceName)
	r.arrayLen(configs.count)
	for _, part := range configs.parts {
		if !part.isShared || len(part.bytes) < minSharedConfigBytes {
			r.buf = append(r.buf, part.bytes...)
			continue
		}
		r.endChunk()
		r.chunks = append(r.chunks, vfs.Chunk{Bytes: part.bytes})
		r.sharedBytes += len(part.bytes)
	}
	r.noTags()
}

func (r *configsResponse) endChunk() {
	if len(r.buf) > 0 {
		r.chunks = append(r.chunks, vfs.Chunk{Bytes: r.buf})
		r.ownBytes += len(r.buf)
		r.buf = r.buf[len(r.buf):]
	}
}

// finish returns the response, which must have all of its resources.
func (r *configsResponse) finish() wire.Body {
	r.noTags()
	r.endChunk()
	body := r.body(r.chunks)
	body.AllocatedBytes, body.ThrottleMillis = r.ownBytes, r.chunks[0].Bytes[:4]
	body.Repetitive = r.sharedBytes > maxCopiedConfigBytes
	return body
}
