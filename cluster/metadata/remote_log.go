package metadata

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"sort"
	"strings"

	"github.com/kbroker/kbroker/storage"
)

// RemoteStorageEnable is the topic config that enables tiered storage.
const RemoteStorageEnable = "remote.storage.enable"

// RemoteLog describes the part of a partition that is in the object store (KIP-405). It is the single source of truth
// for which records have been copied. Values are shared and immutable. All methods accept a nil receiver, which means
// that the partition was never tiered.
type RemoteLog struct {
	// Enabled reflects the topic-level remote.storage.enable. Disabling it resets all fields except Version.
	Enabled bool
	// Version increases with each append, and each time tiering is disabled. An uploaded segment can be added to Segments
	// only if Version hasn't changed since its upload began.
	Version int64
	// Start is the log start offset. It may lie inside the first segment, or beyond End.
	Start int64
	// End is the offset after the last copied record, or 0. It is unchanged when retention deletes all segments.
	End int64
	// Bytes is the sum of the segments' Bytes.
	Bytes int64
	// Segments are in ascending order, don't overlap, and end above Start. AppendRemoteSegments allows no gap between
	// them, but earlier versions did, and so does a restore with --accept-loss.
	Segments []RemoteSegment
}

// RemoteSegment describes an immutable object that contains complete record batches of a partition.
type RemoteSegment struct {
	// Base is the first offset, and End is the last offset plus one. The first batch may begin below Base.
	Base int64 `json:"Base"`
	End  int64 `json:"End"`
	// Bytes is the size of the batches, which come first in the object. ObjectBytes includes the footer.
	Bytes       int64 `json:"Bytes"`
	ObjectBytes int64 `json:"ObjectBytes"`
	// MaxTimestamp is the largest timestamp, or -1 if no batch has one. In that case, retention uses CopiedMillis.
	MaxTimestamp int64 `json:"MaxTimestamp"`
	CopiedMillis int64 `json:"CopiedMillis"`
	// LastEpoch is the leader epoch of the last record.
	LastEpoch int32 `json:"LastEpoch"`
	// LeaderEpoch and Version are the partition's leader epoch and RemoteLog.Version at the time of the upload. Together
	// with the random Nonce, they make the object's name unique.
	LeaderEpoch int32  `json:"LeaderEpoch"`
	Version     int64  `json:"Version"`
	Nonce       uint64 `json:"Nonce"`
	// Origin is empty, unless the cluster was restored from tiered storage and the object is still in the directory of the
	// cluster that wrote it. Origin is then that cluster's Image.RemoteStoreID.
	Origin string `json:"Origin,omitempty"`
}

// Offsets returns the range from Base up to End.
func (s RemoteSegment) Offsets() storage.OffsetRange {
	return storage.OffsetRange{Start: s.Base, End: s.End}
}

// Active reports whether the partition is tiered.
func (r *RemoteLog) Active() bool { return r != nil && r.Enabled }

// Empty reports whether no segment is in the object store.
func (r *RemoteLog) Empty() bool { return r == nil || len(r.Segments) == 0 }

// Next returns the first offset that may still have to be copied.
func (r *RemoteLog) Next() int64 {
	if r == nil {
		return 0
	}
	return max(r.Start, r.End)
}

// From returns the segments that end above offset.
func (r *RemoteLog) From(offset int64) []RemoteSegment {
	if r == nil {
		return nil
	}
	return r.Segments[sort.Search(len(r.Segments), func(i int) bool { return r.Segments[i].End > offset }):]
}

// LogStart returns the log start offset across both tiers, for a replica whose local log starts at localStart.
func (r *RemoteLog) LogStart(localStart int64) int64 {
	switch {
	case r == nil:
		return localStart
	case len(r.Segments) > 0:
		return r.Start
	}
	return max(r.Start, localStart)
}

// RemoteDir returns the directory of a partition's objects. store is Image.RemoteStoreID.
func RemoteDir(store string, topic TopicID, partition int32) string {
	return fmt.Sprintf("%s/%x/%d", store, topic[:], partition)
}

const remoteKeyFormat = "%020d-%d-%d-%d-%016x.segment"

// Key returns the name of the segment's object. store is Image.RemoteStoreID.
func (s RemoteSegment) Key(store string, topic TopicID, partition int32) string {
	return RemoteDir(cmp.Or(s.Origin, store), topic, partition) + "/" +
		fmt.Sprintf(remoteKeyFormat, s.Base, s.End, s.LeaderEpoch, s.Version, s.Nonce)
}

// RemoteKey is a parsed object name. Segment has only the fields that are part of the name.
type RemoteKey struct {
	Topic     TopicID
	Partition int32
	Segment   RemoteSegment
}

// ParseRemoteKey is the inverse of RemoteSegment.Key. It returns false for any other name.
func ParseRemoteKey(store, key string) (RemoteKey, bool) {
	var k RemoteKey
	var id []byte
	s := &k.Segment
	_, err := fmt.Sscanf(strings.TrimPrefix(key, store+"/"), "%x/%d/"+remoteKeyFormat, &id, &k.Partition, &s.Base, &s.End,
		&s.LeaderEpoch, &s.Version, &s.Nonce)
	copy(k.Topic[:], id)
	return k, err == nil && k.Partition >= 0 && s.Key(store, k.Topic, k.Partition) == key
}

// RemoteLogRecord changes a partition's RemoteLog: it sets Version, Start and End, appends Added, and drops the
// segments that end at or below Start. Older brokers can't decode it; see Image.CheckTieringAvailable.
type RemoteLogRecord struct {
	TopicID             TopicID
	Partition           int32
	Version, Start, End int64
	Added               []RemoteSegment
}

func (RemoteLogRecord) recordKind() recordKind { return kindRemoteLog }

func (r RemoteLogRecord) appendTo(b []byte) []byte {
	b = append(b, r.TopicID[:]...)
	for _, n := range [...]int64{int64(r.Partition), r.Version, r.Start, r.End} {
		b = binary.AppendVarint(b, n)
	}
	b = binary.AppendUvarint(b, uint64(len(r.Added)))
	for _, s := range r.Added {
		for _, n := range [...]int64{s.Base, s.End, s.Bytes, s.ObjectBytes, s.MaxTimestamp, s.CopiedMillis,
			int64(s.LastEpoch), int64(s.LeaderEpoch), s.Version} {
			b = binary.AppendVarint(b, n)
		}
		b = binary.AppendUvarint(b, s.Nonce)
	}
	return appendOrigins(b, r.Added)
}

// appendOrigins appends a count and an Origin for each run of segments that have one. These segments come first in a
// remote log. Only a cluster that this version has restored has any, so older brokers never receive these fields.
func appendOrigins(b []byte, segments []RemoteSegment) []byte {
	for len(segments) > 0 && segments[0].Origin != "" {
		n := 1
		for n < len(segments) && segments[n].Origin == segments[0].Origin {
			n++
		}
		b = appendString(binary.AppendVarint(b, int64(n)), segments[0].Origin)
		segments = segments[n:]
	}
	return b
}

func (d *RecordDecoder) remoteLogRecord() RemoteLogRecord {
	count := func() int64 { return d.varint(0, math.MaxInt64) }
	millis := func() int64 { return d.varint(math.MinInt64, math.MaxInt64) }
	r := RemoteLogRecord{TopicID: d.id(), Partition: d.int32(), Version: count(), Start: count(), End: count()}
	for range d.length() {
		if d.Err != nil {
			break
		}
		r.Added = append(r.Added, RemoteSegment{Base: count(), End: count(), Bytes: count(), ObjectBytes: count(),
			MaxTimestamp: millis(), CopiedMillis: millis(), LastEpoch: d.int32(), LeaderEpoch: d.int32(), Version: count(),
			Nonce: d.uvarint()})
	}
	for rest := r.Added; len(rest) > 0 && len(d.B) > 0 && d.Err == nil; {
		n := d.varint(1, int64(len(rest)))
		origin := d.string()
		if origin == "" {
			d.fail("remote segments have an empty origin")
		}
		for i := range n {
			rest[i].Origin = origin
		}
		rest = rest[n:]
	}
	return r
}

// remoteCounts are totals over all partitions.
type remoteCounts struct{ partitions, segments int }

func (c *remoteCounts) add(r *RemoteLog, sign int) {
	if r.Active() {
		c.partitions += sign
		c.segments += sign * len(r.Segments)
	}
}

// NumTieredPartitions returns the number of partitions that have tiered storage enabled.
func (i *Image) NumTieredPartitions() int { return i.remote.partitions }

// NumRemoteSegments returns the total number of segments in the object store.
func (i *Image) NumRemoteSegments() int { return i.remote.segments }

func (e *imageEdit) applyRemoteLog(r RemoteLogRecord) error {
	t, err := e.ownTopic(r.TopicID)
	if err != nil {
		return err
	}
	if r.Partition < 0 || int(r.Partition) >= len(t.Partitions) {
		return fmt.Errorf("topic %s has no partition %d", t.Name, r.Partition)
	}

	var next RemoteLog
	if old := t.Partitions[r.Partition].Remote; old != nil {
		next = *old
	}
	decreases := r.Version < next.Version || r.Start < next.Start || r.End < next.End
	addsWhileDisabled := !next.Enabled && len(r.Added) > 0
	if decreases || addsWhileDisabled {
		return fmt.Errorf("cannot update the remote log of %s-%d: tiered storage is disabled for the topic, "+
			"or the update would decrease the log's version or offsets",
			t.Name, r.Partition)
	}

	next.Version, next.Start, next.End = r.Version, r.Start, r.End
	if len(r.Added) > 0 {
		next.Segments = slices.Concat(next.Segments, r.Added)
	}

	next.Bytes = 0
	end := int64(0)
	for _, s := range next.Segments {
		if s.Base < end || s.End <= s.Base || s.End > r.End {
			return fmt.Errorf("remote segment [%d, %d) of %s-%d is out of order", s.Base, s.End, t.Name, r.Partition)
		}
		end = s.End
		if s.End > r.Start {
			next.Bytes += s.Bytes
		}
	}

	next.Segments = next.From(r.Start)
	if len(next.Segments) == 0 {
		next.Segments = nil
	}
	e.setRemoteLog(t, r.Partition, &next)
	return nil
}

// setRemoteLog replaces a partition's remote log. The topic must come from ownTopic.
func (e *imageEdit) setRemoteLog(t *TopicInfo, partition int32, r *RemoteLog) {
	p := *t.Partitions[partition]
	e.remote.add(p.Remote, -1)
	e.remote.add(r, 1)
	p.Remote = r
	t.Partitions[partition] = &p
	e.changed = append(e.changed, changedPartition{t.ID, partition})
}

// tiered reports whether tiered storage is enabled by a topic-level config.
func (e *imageEdit) tiered(topic string) bool {
	settings := e.configs.texts(ConfigResource{Type: ResourceTopic, Name: topic})
	return strings.EqualFold(strings.TrimSpace(settings[RemoteStorageEnable]), "true") && !IsInternalTopic(topic)
}

// applyTieringConfig enables or disables the remote logs of a topic after its remote.storage.enable has changed. It
// runs when the record is applied, rather than in each operation, so that the config and the remote logs are always
// consistent.
func (e *imageEdit) applyTieringConfig(topic string) error {
	t, ok := e.byName.Get(ShardOfString(topic), topic)
	enabled := e.tiered(topic)
	if !ok || len(t.Partitions) == 0 || t.Partitions[0].Remote.Active() == enabled {
		return nil
	}
	t, err := e.ownTopic(t.ID)
	if err != nil {
		return err
	}
	for n, p := range t.Partitions {
		next := &RemoteLog{Enabled: enabled}
		if p.Remote != nil {
			next.Version = p.Remote.Version
		}
		if !enabled {
			next.Version++
		}
		e.setRemoteLog(t, int32(n), next)
	}
	return nil
}

// appendRemoteLogRecords appends the records that rebuild the remote logs. They must come after the topics' config
// records.
func (i *Image) appendRemoteLogRecords(records []Record) []Record {
	for _, name := range i.TopicNames() {
		t := i.Topic(name)
		for n, p := range t.Partitions {
			if r := p.Remote; r != nil && (r.Version > 0 || r.Start > 0) {
				records = append(records, RemoteLogRecord{TopicID: t.ID, Partition: int32(n), Version: r.Version,
					Start: r.Start, End: r.End, Added: r.Segments})
			}
		}
	}
	return records
}
