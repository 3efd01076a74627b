// Package batch reads, checks and writes Kafka's record batches of magic 2: header, checksum, records and compression.
// It also implements a leader's batch validation (Kafka's DefaultRecordBatch, DefaultRecord and LogValidator).
//
// # Format
//
// All integers are big-endian. A batch is a header of 61 bytes and its records:
//
//	 0  base offset            int64
//	 8  length                 int32   bytes that follow this field
//	12  partition leader epoch int32
//	16  magic                  int8    2
//	17  CRC-32C                uint32  of everything from the attributes on
//	21  attributes             int16   bits 0-2 codec, 3 timestamp type, 4 transactional, 5 control, 6 delete horizon
//	23  last offset delta      int32
//	27  base timestamp         int64   ms; the delete horizon where bit 6 is set
//	35  max timestamp          int64   ms
//	43  producer id            int64   -1: none
//	51  producer epoch         int16
//	53  base sequence          int32
//	57  number of records      int32
//	61  records                compressed as one block if there is a codec
//
// A record begins with a varint of its length. It continues with the attributes (int8), the timestamp delta (varlong),
// the offset delta (varint), the key, the value, the number of headers (varint), and each header's key and value. Each
// key and value is a varint length, -1 for null, followed by the bytes. Varints are zig-zag encoded. The checksum
// doesn't cover the base offset and the leader epoch, so a leader can set them in place.
//
// # Invariants
//
// The package has no state except pools of compressors, decompressors and buffers. All functions may be called from any
// goroutine. They don't modify a batch unless that is documented. Memory and time are bounded: decompression stops at a
// limit that the caller sets (see decompressedLimit), and memory use grows with the bytes that are actually
// decompressed, not with the size that a header declares.
//
// Message sets of magic 0 and 1 are never stored. legacy.go converts them for old clients.
package batch
