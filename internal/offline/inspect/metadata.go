package inspect

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"path"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/progress"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

// metadataRecord converts a record of the metadata log for display.
func metadataRecord(r metadata.Record) object {
	id := func(id metadata.TopicID) string { return storage.FormatID(id) }
	switch r := r.(type) {
	case metadata.ClusterRecord:
		return object{{"record", "cluster"}, {"cluster_id", r.ClusterID}}
	case metadata.TopicRecord:
		return object{{"record", "topic"}, {"topic", r.Name}, {"topic_id", id(r.ID)}}
	case metadata.PartitionRecord:
		return object{{"record", "partition"}, {"topic_id", id(r.TopicID)}, {"partition", r.Partition},
			{"replicas", r.Replicas}, {"isr", r.ISR},
			{"leader", r.Leader}, {"leader_epoch", r.LeaderEpoch}, {"partition_epoch", r.PartitionEpoch}}
	case metadata.RemoveTopicRecord:
		return object{{"record", "remove-topic"}, {"topic_id", id(r.ID)}}
	case metadata.ConfigRecord:
		o := object{{"record", "config"}, {"resource_type", r.Resource.Type}, {"resource", r.Resource.Name}, {"key", r.Key}}
		if r.Value == nil {
			return o.and("removed", true)
		}
		return o.and("value", *r.Value)
	case metadata.ProducerIDsRecord:
		return object{{"record", "producer-ids"}, {"next", r.Next}}
	case metadata.BrokerRecord:
		endpoints := []string{}
		for _, e := range r.Endpoints {
			endpoints = append(endpoints, fmt.Sprintf("%s://%s:%d", e.Listener, e.Host, e.Port))
		}
		o := object{{"record", "broker"}, {"node", r.ID}, {"epoch", r.Epoch}, {"fenced", r.Fenced}, {"endpoints", endpoints}}
		if r.Rack != nil {
			o = o.and("rack", *r.Rack)
		}
		return o
	case metadata.FeatureRecord:
		return object{{"record", "feature"}, {"feature", r.Name}, {"level", r.Level}}
	case metadata.RemoteLogRecord:
		added := []object{}
		for _, s := range r.Added {
			added = append(added, object{{"base_offset", s.Base}, {"end_offset", s.End}, {"bytes", s.Bytes}})
		}
		return object{{"record", "remote-log"}, {"topic_id", id(r.TopicID)}, {"partition", r.Partition},
			{"version", r.Version}, {"log_start_offset", r.Start}, {"end_offset", r.End}, {"added", added}}
	}
	return object{{"record", fmt.Sprintf("%T", r)}}
}

func metadataRecords(records []metadata.Record) []object {
	list := make([]object, len(records))
	for i, r := range records {
		list[i] = metadataRecord(r)
	}
	return list
}

// entryNormal is the type of a Raft entry that holds records.
const entryNormal = 0

// decodeMetadata decodes the value of a record in the metadata log: the type and data of a Raft entry.
func decodeMetadata(value []byte) *decoded {
	d := &decoded{kind: "metadata", value: object{}}
	switch {
	case len(value) == 0:
		d.err = errors.New("the metadata record has an empty value")
	case len(value) > maxMetadataValue:
		d.err = fmt.Errorf("the metadata record is larger than the decoding limit of %s", progress.Bytes(maxMetadataValue))
	case value[0] != entryNormal:
		d.value = object{{"entry_type", value[0]}, {"bytes", len(value) - 1}}
	case len(value) == 1:
		d.value = object{{"records", []object{}}}
	default:
		var records []metadata.Record
		if records, d.err = metadata.DecodeRecords(value[1:]); d.err == nil {
			d.value = object{{"records", metadataRecords(records)}}
			for _, r := range records {
				switch r := r.(type) {
				case metadata.TopicRecord:
					d.names = append(d.names, r.Name)
				case metadata.ConfigRecord:
					d.names = append(d.names, r.Resource.Name, r.Key)
				}
			}
		}
	}
	return d
}

const metadataCheckpointSuffix = ".checkpoint"

// parseMetadataCheckpoint parses the file name of a metadata snapshot, and returns the Raft index in that name.
func parseMetadataCheckpoint(name string) (index uint64, ok bool) {
	var term uint64
	if !strings.HasSuffix(name, metadataCheckpointSuffix) {
		return 0, false
	}
	n, err := fmt.Sscanf(name, "%020d-%010d", &index, &term)
	return index, err == nil && n == 2 && name == fmt.Sprintf("%020d-%010d%s", index, term, metadataCheckpointSuffix)
}

// castagnoli is the CRC-32C table for the checksums of metadata snapshots.
var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// decodeMetadataCheckpoint decodes a metadata snapshot: checksum, voters and image.
func decodeMetadataCheckpoint(b []byte) (voters []uint64, img *metadata.Image, err error) {
	if len(b) < 4 || crc32.Checksum(b[4:], castagnoli) != binary.BigEndian.Uint32(b) {
		return nil, nil, errors.New("the metadata snapshot has a wrong checksum")
	}
	b = b[4:]
	count, n := binary.Uvarint(b)
	if n <= 0 || count > uint64(len(b)) {
		return nil, nil, errors.New("the metadata snapshot has a malformed list of voters")
	}
	b = b[n:]
	for range count {
		v, n := binary.Uvarint(b)
		if n <= 0 {
			return nil, nil, errors.New("the metadata snapshot has a malformed list of voters")
		}
		voters, b = append(voters, v), b[n:]
	}
	img, err = metadata.DecodeSnapshot(b)
	return voters, img, err
}

// readMetadata replays the metadata log in a directory and returns the resulting image. If the log can't be read to its
// end, it returns the image so far together with the error. Without the other voters it can't tell which entries are
// committed, so it also applies uncommitted ones.
func readMetadata(fsys vfs.FS, dir string, limits Limits) (*metadata.Image, error) {
	entries, err := fsys.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	img := &metadata.Image{}
	var bases []int64
	for _, e := range slices.Backward(entries) {
		if name, ok := storage.ParseFileName(e.Name()); ok && name.Kind == storage.FileLog && name.Leftover == "" {
			bases = append(bases, name.Base)
		}
		if _, ok := parseMetadataCheckpoint(e.Name()); ok && img.Index == 0 {
			b, err := readSmall(fsys, path.Join(dir, e.Name()), maxSmallFile)
			if err != nil {
				continue
			}
			if _, at, err := decodeMetadataCheckpoint(b); err == nil {
				img = at
			}
		}
	}
	slices.Sort(bases)
	for _, base := range bases {
		if img, err = applyMetadata(fsys, path.Join(dir, storage.SegmentFileName(base, storage.FileLog)), img,
			limits); err != nil {
			return img, err
		}
	}
	return img, nil
}

// applyMetadata applies the entries of a segment that are newer than the image.
func applyMetadata(fsys vfs.FS, file string, img *metadata.Image, limits Limits) (*metadata.Image, error) {
	f, size, err := openFile(fsys, file)
	if err != nil {
		return img, err
	}
	defer f.Close()
	walk := storage.NewBatches(f, 0, size)
	defer walk.Close()
	for walk.Next() {
		h := walk.Header()
		index := uint64(h.BaseOffset) + 1
		if index <= img.Index {
			continue
		}
		if index != img.Index+1 {
			return img, fmt.Errorf("metadata log entries are not consecutive: entry %d follows entry %d", index, img.Index)
		}
		b, err := readBatch(f, &scanned{pos: walk.Position(), header: h}, limits.MaxBatchBytes)
		if err != nil {
			return img, err
		}
		if !batch.ValidCRC(b) {
			return img, fmt.Errorf("metadata log entry %d has a wrong checksum", index)
		}
		next := *img
		next.Index = index
		applied := &next
		err = batch.ScanRecords(b, limits.MaxDecompressedBytes, func(_ int, r batch.Record, _ batch.Headers) error {
			if len(r.Value) < 2 || r.Value[0] != entryNormal || len(r.Value) > maxMetadataValue {
				return nil
			}
			records, err := metadata.DecodeRecords(r.Value[1:])
			if err != nil {
				return err
			}
			if to, _, err := img.Apply(index, records); err == nil {
				applied = to
			} else {
				return err
			}
			return nil
		})
		if err != nil {
			return img, err
		}
		img = applied
	}
	err = walk.Err()
	if errors.Is(err, storage.ErrZeroedBatch) {
		if ahead, _ := storage.EndsWithZeroPadding(f, walk.Position(), size); ahead {
			err = nil
		}
	}
	return img, err
}
