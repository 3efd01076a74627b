// Package object writes and reads the objects of tiered storage. An object is one remote segment: whole record batches
// of one partition, exactly as the log stored them, and a footer.
//
// # Format
//
// All numbers are big-endian, and all checksums are CRC-32C.
//
//	batches   RemoteSegment.Bytes bytes, divided into blocks of whole batches
//	state     opaque: the producer state and leader epochs after this segment; often empty
//	index     block count            uint32
//	          for each block:        bytes uint32, checksum uint32, next offset int64, largest timestamp int64
//	          for each aborted transaction that overlaps the segment:
//	                                 producer ID, first offset, last offset, last stable offset, each an int64
//	          label, if any:         -1, -1, -1, the nonce in the object's name, each an int64
//	trailer   state bytes, state checksum, index bytes, index checksum, each a uint32
//	          magic                  "kbtier1\n"
//
// A block is the unit of download and caching, and serves as both the offset and the time index. Its checksum also
// covers the base offsets and leader epochs, which a batch's own checksum omits. The index comes last, so that a read
// gets it with one request and without the state, which can be megabytes.
//
// The label tells an object from another one with the same offsets and size. Older brokers write none, and read it as a
// transaction that overlaps no offset.
//
// # Reading
//
// A Reader never blocks. If it doesn't have a block, it starts the download, returns ErrPending, and notifies the
// caller later. The download continues whether or not the caller still waits, so consumers make progress even if the
// store is slower than their fetches. Objects are immutable and their names are never reused, so nothing in the cache
// can become stale.
//
// Blocks are reference-counted, and their buffers are reused. The records of a read are valid only until the read is
// released.
package object
