package service

import (
	"bytes"
	"encoding/json"
	"fmt"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/storage"
)

const (
	// RequestTimeout limits how long a broker works on one HTTP request.
	RequestTimeout = 40 * time.Second
	// PauseLease is how long compaction stays paused unless the client renews the pause.
	PauseLease = 30 * time.Second
	// MaxPartBytes is the maximum number of batch bytes in one response. A larger batch is split across responses.
	MaxPartBytes = 16 << 20
)

// PartitionID identifies a partition. A topic that is re-created gets a different ID.
type PartitionID struct {
	Topic     string `json:"topic"`
	TopicID   string `json:"topic_id"`
	Partition int32  `json:"partition"`
}

// IDOf returns the ID of one of a topic's partitions.
func IDOf(t *metadata.TopicInfo, partition int) PartitionID {
	return PartitionID{Topic: t.Name, TopicID: storage.FormatID(storage.TopicID(t.ID)), Partition: int32(partition)}
}

func (p PartitionID) String() string { return fmt.Sprintf("%s-%d", p.Topic, p.Partition) }

// TopicPartition returns the partition's name without the topic ID.
func (p PartitionID) TopicPartition() storage.TopicPartition {
	return storage.TopicPartition{Topic: p.Topic, Partition: p.Partition}
}

// Extent holds a partition's offset range, size and cleanup settings at the backup's consistent point. It is stored in
// the backup's manifest.
type Extent struct {
	PartitionID
	// Start is the log start offset, and End the high watermark.
	Start int64 `json:"start"`
	End   int64 `json:"end"`
	// Unstable is End minus the last stable offset. Older brokers don't set it.
	Unstable int64 `json:"unstable,omitempty"`
	// Bytes is the size of the log, including tiered storage.
	Bytes int64 `json:"bytes"`
	// Cleaned is the offset up to which the log is compacted.
	Cleaned int64 `json:"cleaned,omitempty"`
	// Compact reports whether the cleanup policy includes compaction. Older brokers don't set it.
	Compact bool `json:"compact,omitempty"`
	// RetentionMillis is the effective retention.ms, or -1 if records don't expire. Older brokers don't set it.
	RetentionMillis *int64 `json:"retention_ms,omitempty"`
	// Unavailable is the reason why the partition's offsets are unknown. It is set only if the request had
	// PointRequest.SkipUnavailable set.
	Unavailable string `json:"unavailable,omitempty"`
}

// LastStable returns the last stable offset.
func (e Extent) LastStable() int64 { return e.End - e.Unstable }

// PointRequest requests a consistent point.
type PointRequest struct {
	// SkipUnavailable makes the broker mark unavailable partitions in their extents, instead of failing the request.
	SkipUnavailable bool `json:"skip_unavailable,omitempty"`
}

// ReadRequest requests the batches of a partition from Offset up to End.
type ReadRequest struct {
	PartitionID
	Offset int64 `json:"offset"`
	End    int64 `json:"end"`
	// One requests a single batch. Skip is the number of bytes of that batch that earlier responses have already returned.
	One  bool `json:"one,omitempty"`
	Skip int  `json:"skip,omitempty"`
}

// PauseRequest pauses compaction on all brokers for PauseLease, or resumes it.
type PauseRequest struct {
	// Holder identifies the backup that requests the pause.
	Holder string `json:"holder"`
	Resume bool   `json:"resume,omitempty"`
}

// DoneRequest reports that a complete backup has been stored. Millis is the time of its consistent point.
type DoneRequest struct {
	Millis int64 `json:"millis"`
}

// Response is the response type of all requests.
type Response struct {
	Error string `json:"error,omitempty"`

	// Millis, Metadata and Extents describe a consistent point: its time, the cluster metadata as an encoded
	// metadata.Image, and the offsets of each partition.
	Millis   int64    `json:"millis,omitempty"`
	Metadata []byte   `json:"metadata,omitempty"`
	Extents  []Extent `json:"extents,omitempty"`
	// Unexplained means that tiered storage has objects that the metadata can't explain. Older brokers don't set it.
	Unexplained bool `json:"unexplained,omitempty"`
	// TopicDefaults are the values that topics inherit on the responding broker. Brokers before format version 18 don't
	// set it.
	TopicDefaults map[string]string `json:"topic_defaults,omitempty"`

	// The remaining fields are set only for reads. Gone means that the topic was deleted.
	Gone bool `json:"gone,omitempty"`
	// Start is the log start offset. If it is beyond the requested offset, nothing was read.
	Start int64 `json:"start,omitempty"`
	CleanerState
	// Gap means that offsets are missing before or between the batches.
	Gap bool `json:"gap,omitempty"`
	// Hole is set if offsets are missing before the batches, and tiered storage has earlier records.
	Hole *Hole `json:"hole,omitempty"`
	// Corrupt describes the corruption that follows the returned batches. It is set only if no replica has an intact copy
	// of that data.
	Corrupt string `json:"corrupt,omitempty"`
	// CorruptReplicas are the brokers whose corrupt replica was skipped in favor of an intact one.
	CorruptReplicas []int32 `json:"corrupt_replicas,omitempty"`
	// BadObject means that a replica couldn't read the records because their object in tiered storage is missing or
	// corrupt. That replica is not in CorruptReplicas.
	BadObject bool `json:"bad_object,omitempty"`
	// More means that the batch continues in the next response.
	More    bool   `json:"more,omitempty"`
	Batches []byte `json:"-"`
}

// Hole is a range of offsets that a tiered log has lost, possibly with transaction markers. It is stored in the
// backup's manifest.
type Hole struct {
	Start int64 `json:"start"`
	End   int64 `json:"end"`
	// Tiered storage has the outcomes of the transactions that are open at Start and began below DecidedBelow. Aborted
	// has the producer IDs of the aborted ones; the others were committed.
	DecidedBelow int64   `json:"decided_below"`
	Aborted      []int64 `json:"aborted,omitempty"`
}

// CleanerState describes how far a replica's log is compacted. If two reads return the same state, no new compaction
// has modified the log between them.
type CleanerState struct {
	// Broker is the broker that hosts the replica. Older brokers don't set it.
	Broker int32 `json:"broker,omitempty"`
	// Cleaned is the offset up to which the log is compacted. Cleanable is the offset up to which a compaction in progress
	// may compact it.
	Cleaned   int64 `json:"cleaned,omitempty"`
	Cleanable int64 `json:"cleanable,omitempty"`
}

// Reach returns the highest offset that compaction may have reached. No record at or after it can have caused the
// removal of an earlier record.
func (c CleanerState) Reach() int64 { return max(c.Cleaned, c.Cleanable) }

// header returns the first line of the encoded response.
func (r Response) header() []byte {
	line, _ := json.Marshal(r) // cannot fail for numbers and strings
	return append(line, '\n')
}

// DecodeResponse decodes a response. The result's batches share memory with b.
func DecodeResponse(b []byte) (r Response, err error) {
	line, batches, _ := bytes.Cut(b, []byte{'\n'})
	if err := json.Unmarshal(line, &r); err != nil {
		return r, fmt.Errorf("malformed response: %w", err)
	}
	r.Batches = batches
	return r, nil
}
