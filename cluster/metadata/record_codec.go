package metadata

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
)

// recordsVersion is the first byte of a batch of metadata records. Each record that follows consists of its kind (one
// byte), its length (uvarint) and its fields. Integers are varints. Strings and lists start with their length, and
// optional fields with a byte that is 0 or 1. Trailing bytes are an error, so that an older version rejects a record
// with unknown fields instead of applying it partially.
const recordsVersion = 1

var ErrBadRecords = errors.New("metadata records can't be decoded")

// EncodeRecords appends the encoded batch to dst.
func EncodeRecords(dst []byte, records []Record) []byte {
	dst = append(dst, recordsVersion)
	var body []byte
	for _, r := range records {
		body = appendRecord(body[:0], r)
		dst = append(dst, byte(r.recordKind()))
		dst = binary.AppendUvarint(dst, uint64(len(body)))
		dst = append(dst, body...)
	}
	return dst
}

func appendRecord(b []byte, r Record) []byte {
	switch r := r.(type) {
	case ClusterRecord:
		b = appendString(b, r.ClusterID)
	case TopicRecord:
		b = append(appendString(b, r.Name), r.ID[:]...)
	case PartitionRecord:
		b = append(b, r.TopicID[:]...)
		b = binary.AppendVarint(b, int64(r.Partition))
		b = appendInts(b, r.Replicas)
		b = appendInts(b, r.ISR)
		b = binary.AppendVarint(b, int64(r.Leader))
		b = binary.AppendVarint(b, int64(r.LeaderEpoch))
		b = binary.AppendVarint(b, int64(r.PartitionEpoch))
		b = appendPartitionTail(b, &r.PartitionInfo)
	case RemoveTopicRecord:
		b = append(b, r.ID[:]...)
	case ConfigRecord:
		b = append(b, byte(r.Resource.Type))
		b = appendString(b, r.Resource.Name)
		b = appendString(b, r.Key)
		b = appendOptional(b, r.Value)
	case ProducerIDsRecord:
		b = binary.AppendVarint(b, r.Next)
	case BrokerRecord:
		b = binary.AppendVarint(b, int64(r.ID))
		b = binary.AppendVarint(b, r.Epoch)
		b = appendOptional(b, r.Rack)
		b = appendBool(b, r.Fenced)
		b = binary.AppendUvarint(b, uint64(len(r.Endpoints)))
		for _, e := range r.Endpoints {
			b = appendString(b, e.Listener)
			b = appendString(b, e.Host)
			b = binary.AppendVarint(b, int64(e.Port))
		}
		b = appendBrokerTail(b, &r.BrokerInfo)
	case FeatureRecord:
		b = appendString(b, r.Name)
		b = binary.AppendVarint(b, int64(r.Level))
	case RemoveBrokerRecord:
		b = binary.AppendVarint(b, int64(r.BrokerID))
	case RemoteLogRecord:
		b = r.appendTo(b)
	}
	return b
}

// appendPartitionTail appends the fields that were added after the first version of the record, but only if at least
// one of them is set. A record without those fields stays readable by older brokers.
func appendPartitionTail(b []byte, p *PartitionInfo) []byte {
	more := len(p.Adding)+len(p.Removing)+len(p.ELR)+len(p.LastKnownELR) > 0 || p.Recovering
	if len(p.Offline) > 0 || more {
		b = appendInts(b, p.Offline)
	}
	if more {
		for _, ids := range [][]int32{p.Adding, p.Removing, p.ELR, p.LastKnownELR} {
			b = appendInts(b, ids)
		}
		b = appendBool(b, p.Recovering)
	}
	return b
}

func (d *RecordDecoder) partitionTail(p *PartitionInfo) {
	if len(d.B) > 0 {
		p.Offline = d.ints()
	}
	if len(d.B) > 0 {
		p.Adding, p.Removing, p.ELR, p.LastKnownELR, p.Recovering = d.ints(), d.ints(), d.ints(), d.ints(), d.bool()
	}
}

// appendBrokerTail appends the fields that were added after the first version of the record, but only if at least one
// of them is set. A standalone node never sets them.
func appendBrokerTail(b []byte, i *BrokerInfo) []byte {
	if i.Internal == "" && i.Directory == (DirectoryID{}) && i.Incarnation == (IncarnationID{}) &&
		!i.Draining && !i.Full && len(i.LogDirs) == 0 {
		return b
	}
	b = appendString(b, i.Internal)
	b = append(b, i.Directory[:]...)
	b = append(b, i.Incarnation[:]...)
	b = appendBool(appendBool(b, i.Draining), i.Full)
	b = binary.AppendUvarint(b, uint64(len(i.LogDirs)))
	for _, dir := range i.LogDirs {
		b = append(b, dir[:]...)
	}
	return b
}

func (d *RecordDecoder) brokerTail(i *BrokerInfo) {
	if len(d.B) == 0 {
		return
	}
	i.Internal, i.Directory, i.Incarnation, i.Draining, i.Full = d.string(), d.id(), d.id(), d.bool(), d.bool()
	for range d.length() {
		if d.Err != nil {
			return
		}
		i.LogDirs = append(i.LogDirs, d.id())
	}
}

// DecodeRecords is the inverse of EncodeRecords. It never panics on malformed input, and its time and memory are linear
// in the input size.
func DecodeRecords(b []byte) ([]Record, error) {
	d := RecordDecoder{B: b}
	if v := d.byte(); d.Err == nil && v != recordsVersion {
		return nil, fmt.Errorf("%w: unsupported version %d, expected %d", ErrBadRecords, v, recordsVersion)
	}
	var records []Record
	for d.Err == nil && len(d.B) > 0 {
		kind := recordKind(d.byte())
		body := RecordDecoder{B: d.bytes(d.length())}
		if d.Err != nil {
			break
		}
		r := body.record(kind)
		if body.Err == nil && len(body.B) > 0 {
			body.fail("%d trailing bytes in a record of kind %d", len(body.B), kind)
		}
		if body.Err != nil {
			return nil, body.Err
		}
		records = append(records, r)
	}
	if d.Err != nil {
		return nil, d.Err
	}
	return records, nil
}

func appendString(b []byte, s string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

func appendBool(b []byte, v bool) []byte {
	if v {
		return append(b, 1)
	}
	return append(b, 0)
}

func appendOptional(b []byte, s *string) []byte {
	b = appendBool(b, s != nil)
	if s != nil {
		b = appendString(b, *s)
	}
	return b
}

func appendInts(b []byte, ints []int32) []byte {
	b = binary.AppendUvarint(b, uint64(len(ints)))
	for _, i := range ints {
		b = binary.AppendVarint(b, int64(i))
	}
	return b
}

// RecordDecoder reads fields from the front of B. After the first error, every read returns a zero value.
type RecordDecoder struct {
	B   []byte
	Err error
}

func (d *RecordDecoder) fail(format string, args ...any) {
	if d.Err == nil {
		d.Err = fmt.Errorf("%w: %s", ErrBadRecords, fmt.Sprintf(format, args...))
	}
}

func (d *RecordDecoder) byte() byte {
	b := d.bytes(1)
	if len(b) == 0 {
		return 0
	}
	return b[0]
}

func (d *RecordDecoder) bytes(n int) []byte {
	if d.Err != nil {
		return nil
	}
	if n > len(d.B) {
		d.fail("truncated field: need %d bytes, but only %d remain", n, len(d.B))
		return nil
	}
	b := d.B[:n]
	d.B = d.B[n:]
	return b
}

// length reads an element count. Each element must take at least one of the remaining bytes.
func (d *RecordDecoder) length() int {
	if d.Err != nil {
		return 0
	}
	v, n := binary.Uvarint(d.B)
	if n <= 0 {
		d.fail("invalid varint in a length field")
		return 0
	}
	d.B = d.B[n:]
	if v > uint64(len(d.B)) {
		d.fail("length %d exceeds the remaining %d bytes", v, len(d.B))
		return 0
	}
	return int(v)
}

func (d *RecordDecoder) uvarint() uint64 {
	if d.Err != nil {
		return 0
	}
	v, n := binary.Uvarint(d.B)
	if n <= 0 {
		d.fail("invalid varint")
		return 0
	}
	d.B = d.B[n:]
	return v
}

func (d *RecordDecoder) varint(low, high int64) int64 {
	if d.Err != nil {
		return 0
	}
	v, n := binary.Varint(d.B)
	if n <= 0 || v < low || v > high {
		d.fail("invalid varint")
		return 0
	}
	d.B = d.B[n:]
	return v
}

func (d *RecordDecoder) int32() int32 { return int32(d.varint(math.MinInt32, math.MaxInt32)) }

func (d *RecordDecoder) string() string { return string(d.bytes(d.length())) }

func (d *RecordDecoder) bool() bool {
	b := d.byte()
	if b > 1 {
		d.fail("invalid boolean %d", b)
	}
	return b == 1
}

func (d *RecordDecoder) optional() *string {
	if !d.bool() {
		return nil
	}
	s := d.string()
	return &s
}

func (d *RecordDecoder) ints() []int32 {
	n := d.length()
	if n == 0 {
		return nil
	}
	ints := make([]int32, n)
	for i := range ints {
		ints[i] = d.int32()
	}
	return ints
}

func (d *RecordDecoder) id() (id [16]byte) {
	copy(id[:], d.bytes(len(id)))
	return id
}

func (d *RecordDecoder) record(kind recordKind) Record {
	switch kind {
	case kindCluster:
		return ClusterRecord{d.string()}
	case kindTopic:
		return TopicRecord{Name: d.string(), ID: d.id()}
	case kindPartition:
		r := PartitionRecord{TopicID: d.id(), Partition: d.int32(), PartitionInfo: PartitionInfo{
			Replicas: d.ints(), ISR: d.ints(), Leader: d.int32(), LeaderEpoch: d.int32(), PartitionEpoch: d.int32(),
		}}
		d.partitionTail(&r.PartitionInfo)
		return r
	case kindRemoveTopic:
		return RemoveTopicRecord{d.id()}
	case kindConfig:
		return ConfigRecord{Resource: ConfigResource{Type: int8(d.byte()), Name: d.string()}, Key: d.string(),
			Value: d.optional()}
	case kindProducerIDs:
		return ProducerIDsRecord{d.varint(0, math.MaxInt64)}
	case kindBroker:
		b := BrokerInfo{ID: d.int32(), Epoch: d.varint(math.MinInt64, math.MaxInt64), Rack: d.optional(), Fenced: d.bool()}
		for range d.length() {
			if d.Err != nil {
				break
			}
			b.Endpoints = append(b.Endpoints, Endpoint{Listener: d.string(), Host: d.string(), Port: d.int32()})
		}
		d.brokerTail(&b)
		return BrokerRecord{b}
	case kindFeature:
		return FeatureRecord{Name: d.string(), Level: int16(d.varint(math.MinInt16, math.MaxInt16))}
	case kindRemoveBroker:
		return RemoveBrokerRecord{d.int32()}
	case kindRemoteLog:
		return d.remoteLogRecord()
	default:
		d.fail("unknown record kind %d", kind)
		return nil
	}
}

func (d *RecordDecoder) RaftIDs() (ids []uint64) {
	for range d.length() {
		ids = append(ids, d.uvarint())
	}
	return ids
}
