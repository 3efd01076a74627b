package adopt

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strconv"
	"strings"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

// kafkaMetadata is the state that is read from a Kafka cluster's metadata log.
type kafkaMetadata struct {
	// own is the image from which the other fields were derived if kbroker wrote the log, and nil if Kafka did.
	own *metadata.Image

	topics  map[storage.TopicID]*kafkaTopic
	configs map[metadata.ConfigResource]map[string]string
	// nextProducerID is the lowest producer ID that Kafka hasn't allocated yet.
	nextProducerID int64
	// epoch is the controller epoch of the latest entry.
	epoch int32
	// end is the offset after the latest entry.
	end int64
	kafkaSecurity
}

// kafkaTopic is a topic of a Kafka cluster.
type kafkaTopic struct {
	name       string
	id         storage.TopicID
	partitions map[int32]*kafkaPartition
}

type kafkaPartition struct {
	leader, leaderEpoch int32
	replicas, isr       []int32
	// eligible are the eligible leader replicas (KIP-966). Like the ISR, they have all committed records.
	eligible []int32
}

// hasCommittedRecords reports whether a node's replica has all committed records.
func (p *kafkaPartition) hasCommittedRecords(node int32) bool {
	return slices.Contains(p.isr, node) || slices.Contains(p.eligible, node) || slices.Equal(p.replicas, []int32{node})
}

const checkpointSuffix = ".checkpoint"

// readMetadata reads Kafka's metadata log in a data directory: the latest snapshot and the entries after it. It returns
// nil if the directory has no metadata log. Like Kafka, it ignores an incomplete batch that a crash has left at the end
// of the log.
func readMetadata(fsys vfs.FS, dir string) (*kafkaMetadata, error) {
	logDir := dir + "/" + quorum.MetadataTopic + "-0"
	entries, err := fsys.ReadDir(logDir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var snapshots, logs []string
	for _, e := range entries {
		switch name := e.Name(); {
		case strings.HasSuffix(name, checkpointSuffix) && len(name) > offsetDigits && name[offsetDigits] == '-':
			snapshots = append(snapshots, name)
		case strings.HasSuffix(name, suffixLog) && len(name) == offsetDigits+len(suffixLog):
			logs = append(logs, name)
		}
	}
	slices.Sort(snapshots)
	slices.Sort(logs)
	if len(logs)+len(snapshots) == 0 {
		return nil, nil
	}
	for _, name := range slices.Backward(snapshots) {
		m, err := readMetadataFrom(fsys, logDir, name, logs)
		if err == nil {
			return m, nil
		}
		if !errors.Is(err, errIncompleteBatch) {
			return nil, err
		}
	}
	return readMetadataFrom(fsys, logDir, "", logs)
}

// readMetadataFrom reads a snapshot, if one is given, and the log entries after it.
func readMetadataFrom(fsys vfs.FS, logDir, snapshot string, logs []string) (*kafkaMetadata, error) {
	m := &kafkaMetadata{topics: map[storage.TopicID]*kafkaTopic{},
		configs: map[metadata.ConfigResource]map[string]string{}, kafkaSecurity: newKafkaSecurity()}
	next := int64(0)
	if snapshot != "" {
		var err error
		if next, err = strconv.ParseInt(snapshot[:offsetDigits], 10, 64); err != nil {
			return nil, fmt.Errorf("%s/%s: %w", logDir, snapshot, err)
		}
		r := metadataReplay{m: m}
		err = eachBatch(fsys, logDir+"/"+snapshot, func(h batch.Header, b []byte) error { return r.batch(h, b, 0) })
		if err != nil {
			return nil, err
		}
		epoch, err := strconv.ParseInt(strings.TrimSuffix(snapshot[offsetDigits+1:], checkpointSuffix), 10, 32)
		if err != nil {
			return nil, fmt.Errorf("%s/%s: %w", logDir, snapshot, err)
		}
		m.epoch = int32(epoch)
		if !r.footer {
			return nil, fmt.Errorf("%w: metadata snapshot %s/%s has no SnapshotFooterRecord",
				errIncompleteBatch, logDir, snapshot)
		}
	}
	r := metadataReplay{m: m}
	for i, name := range logs {
		base, err := strconv.ParseInt(name[:offsetDigits], 10, 64)
		if err != nil {
			return nil, fmt.Errorf("%s/%s: %w", logDir, name, err)
		}
		if base > next {
			return nil, fmt.Errorf("%s: offsets %d to %d are missing from Kafka's metadata log", logDir, next, base-1)
		}
		if i+1 < len(logs) {
			if after, err := strconv.ParseInt(logs[i+1][:offsetDigits], 10, 64); err == nil && after <= next {
				continue
			}
		}
		err = eachBatch(fsys, logDir+"/"+name, func(h batch.Header, b []byte) error {
			if h.LastOffset() < next {
				return nil
			}
			from := next
			next, m.epoch = h.NextOffset(), h.LeaderEpoch
			return r.batch(h, b, from)
		})
		if errors.Is(err, errIncompleteBatch) && i == len(logs)-1 {
			break
		}
		if err != nil {
			return nil, err
		}
	}
	m.end = next
	return m, nil
}

// newer reports whether m is more recent than other, which was read from another node of the same cluster.
func (m *kafkaMetadata) newer(other *kafkaMetadata) bool {
	if other == nil {
		return true
	}
	if m.epoch != other.epoch {
		return m.epoch > other.epoch
	}
	return m.end > other.end
}

// metadataReplay applies the batches of the metadata log.
type metadataReplay struct {
	m *kafkaMetadata
	// pending holds the records of the controller's open transaction (KIP-868). They take effect when it commits.
	pending []metadataRecord
	inTxn   bool
	footer  bool
}

// controlSnapshotFooter is the type of the control record that ends a snapshot.
const controlSnapshotFooter = 4

// batch applies a batch's records, skipping those whose offset is less than from.
func (r *metadataReplay) batch(h batch.Header, b []byte, from int64) error {
	return batch.EachRecord(b, maxRecordBytes, func(i int, record batch.Record) error {
		if h.IsControl() {
			if kind, err := batch.ParseControl(record.Key); err == nil && int(kind) == controlSnapshotFooter {
				r.footer = true
			}
			return nil
		}
		if h.BaseOffset+int64(record.OffsetDelta) < from {
			return nil
		}
		decoded, err := decodeMetadataRecord(record.Value)
		if err != nil {
			return fmt.Errorf("metadata record at offset %d: %w", h.BaseOffset+int64(i), err)
		}
		switch decoded.kind {
		case kindBeginTxn:
			r.inTxn, r.pending = true, nil
		case kindEndTxn:
			for _, p := range r.pending {
				r.m.apply(p)
			}
			r.inTxn, r.pending = false, nil
		case kindAbortTxn:
			r.inTxn, r.pending = false, nil
		default:
			if r.inTxn {
				r.pending = append(r.pending, decoded)
			} else {
				r.m.apply(decoded)
			}
		}
		return nil
	})
}

// apply applies one record. It ignores records about topics that don't exist.
func (m *kafkaMetadata) apply(r metadataRecord) {
	switch r.kind {
	case kindTopic:
		m.topics[r.id] = &kafkaTopic{name: r.name, id: r.id, partitions: map[int32]*kafkaPartition{}}
	case kindPartition:
		if t := m.topics[r.id]; t != nil {
			t.partitions[r.partition] = &kafkaPartition{leader: r.leader, leaderEpoch: r.leaderEpoch, replicas: r.replicas,
				isr: r.isr, eligible: r.elr}
		}
	case kindPartitionChange:
		t := m.topics[r.id]
		if t == nil || t.partitions[r.partition] == nil {
			return
		}
		p := t.partitions[r.partition]
		if r.leader != noLeaderChange {
			p.leader = r.leader
			p.leaderEpoch++
		}
		if r.isrSet {
			p.isr = r.isr
		}
		if r.elrSet {
			p.eligible = r.elr
		}
		if r.replicasSet {
			p.replicas = r.replicas
		}
	case kindRemoveTopic:
		if t := m.topics[r.id]; t != nil {
			delete(m.topics, r.id)
			delete(m.configs, metadata.ConfigResource{Type: metadata.ResourceTopic, Name: t.name})
		}
	case kindConfig:
		resource := metadata.ConfigResource{Type: r.resourceType, Name: r.name}
		if r.value == nil {
			delete(m.configs[resource], r.key)
			return
		}
		if m.configs[resource] == nil {
			m.configs[resource] = map[string]string{}
		}
		m.configs[resource][r.key] = *r.value
	case kindProducerIDs:
		m.nextProducerID = max(m.nextProducerID, r.nextProducer)
	default:
		m.kafkaSecurity.apply(r)
	}
}
