package handlers

import (
	"fmt"
	"strings"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
	"github.com/twmb/franz-go/pkg/kerr"
)

// Fetch v0 to v3 are served only if --kafka-version is older than 4.0. Records are down-converted to message sets:
// magic 0 for Fetch v0 and v1, and magic 1 for Fetch v2 and v3.

const (
	fetchTimestampsSince = 2
	// fetchProgressSince is the first version whose response includes the first batch in full even if it exceeds the size
	// limit (KIP-74).
	fetchProgressSince = 3
	fetchBatchesSince  = 4
	fetchZstdSince     = 10

	// maxLegacyFetchBytes limits the size of a down-converted response. Unlike record batches, message sets have to be
	// built in memory.
	maxLegacyFetchBytes = 8 << 20
	// maxSkippedReads is how many times a fetch retries at a later offset when a read finds only transaction markers.
	maxSkippedReads = 100
)

// rejectsZstdTopic reports whether a fetch must be rejected because the topic uses zstd and the client doesn't support
// that codec. Kafka releases before 4.0 reject such fetches (KIP-110).
func (f *fetchCall) rejectsZstdTopic(topic string) bool {
	return f.h.release(f.r) < config.Kafka40 &&
		f.h.layers(f.h.Metadata.Image(), topic).Effective(config.Topic, "compression.type") == "zstd"
}

// readLegacy is like Partition.Read, for clients that need message sets.
func (f *fetchCall) readLegacy(row *fetchRow, readReq replica.ReadRequest) (replica.ReadResult, error) {
	enabled := f.h.layers(f.h.Metadata.Image(), row.request.topic).Topic[config.DownConversionEnable]
	if strings.EqualFold(strings.TrimSpace(enabled), "false") {
		return replica.ReadResult{}, kerr.UnsupportedVersion
	}

	magic := int8(0)
	if f.r.Version >= fetchTimestampsSince {
		magic = 1
	}
	// Before v3, an oversized message is truncated to the fetch size. The partial message tells the client that its fetch
	// size is too small.
	truncate := f.r.Version < fetchProgressSince
	if truncate {
		readReq.AtLeastOne = readReq.MaxBytes > 0
	}

	for skipped := 0; ; skipped++ {
		read, err := readSkippingEmptyBatches(row.part, readReq)
		stored := read.Records
		if err != nil || stored.Bytes == 0 {
			return read, err
		}

		allowed, admitted := f.memory.Allow(readReq.MaxBytes)
		if !admitted || (allowed == 0 && !readReq.AtLeastOne) {
			stored.Release()
			return withoutRecords(read), replica.ErrMemoryPending
		}
		set, next, err := f.h.toLegacy(stored, magic, readReq.Offset, allowed)
		if err != nil {
			return replica.ReadResult{}, err
		}
		oversized := stored.Bytes > readReq.MaxBytes && int64(len(set)) > int64(row.request.maxBytes)
		if truncate && oversized {
			set = set[:row.request.maxBytes]
		}

		// The batches contained no messages. A client advances its position only when it receives a message, so the broker
		// must skip these batches. Otherwise the client would fetch the same transaction markers forever.
		if len(set) == 0 && skipped < maxSkippedReads {
			readReq.Offset = next
			continue
		}

		read.Records = storage.Records{Bytes: int64(len(set)), Next: next, Release: func() {}}
		if len(set) == 0 {
			return read, nil
		}
		read.Records.Chunks = []vfs.Chunk{{Bytes: set}}
		read.Records.Release, _ = f.memory.Hold(read.Records.Chunks)
		if read.Records.Release == nil {
			return withoutRecords(read), replica.ErrMemoryPending
		}
		return read, nil
	}
}

// withoutRecords returns the result of a read that has to wait: the offsets, and nothing that ends the fetch's wait.
func withoutRecords(read replica.ReadResult) replica.ReadResult {
	read.Records, read.OlderSegment = storage.Records{}, false
	return read
}

// toLegacy down-converts records to a message set, and releases the records. It stops before the batch that would make
// the set exceed maxBytes, unless the set is still empty. next is the offset after the last converted batch.
func (h *Handlers) toLegacy(records storage.Records, magic int8, offset, maxBytes int64) (set []byte, next int64,
	err error) {
	defer records.Release()
	releaseSlot := h.settings.conversions.acquire()
	defer releaseSlot()
	batches, err := readChunks(records)
	if err != nil {
		return nil, 0, err
	}

	next = offset
	for header := range batch.EachHeader(batches) {
		longer, err := batch.AppendLegacy(set, batches[:header.Size()], magic, offset)
		if len(set) > 0 && (err != nil || int64(len(longer)) > maxBytes) {
			break // the next fetch starts with this batch
		}
		if err != nil {
			return nil, 0, err
		}
		set = longer
		next = header.NextOffset()
		batches = batches[header.Size():]
	}
	return set, next, nil
}

// readChunks returns the bytes of records as one slice.
func readChunks(records storage.Records) ([]byte, error) {
	all, err := records.Copy()
	if err != nil {
		return nil, fmt.Errorf("%w: %w", kerr.KafkaStorageError, err)
	}
	return all, nil
}

// maxConversions is the maximum number of concurrent message set conversions on a broker. Each down-conversion can use
// tens of megabytes of memory.
const maxConversions = 4

// conversionSlots is a semaphore that limits concurrent message set conversions.
type conversionSlots chan struct{}

// acquire waits for a slot, and returns the function that releases it.
func (s conversionSlots) acquire() (release func()) {
	s <- struct{}{}
	return func() { <-s }
}
