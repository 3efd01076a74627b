package adopt

import (
	"fmt"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

// readMetadata reads the source's metadata log, whether Kafka or kbroker wrote it. It returns nil if there is none.
func (s *source) readMetadata(fsys vfs.FS) (*kafkaMetadata, error) {
	own, err := dirs.HasOwnIdentity(fsys, s.dir)
	if err == nil && own {
		var kafkaDirs []cluster.KafkaDir
		kafkaDirs, err = cluster.FindKafkaDirs(fsys, nil, s.dir, s.NodeID)
		s.own = len(kafkaDirs) == 0
	}
	if err != nil {
		return nil, err
	}
	if !s.own {
		m, err := readMetadata(fsys, s.dir)
		if err != nil {
			return nil, fmt.Errorf("cannot read Kafka's metadata: %w", err)
		}
		return m, nil
	}
	identity, err := dirs.ReadIdentity(fsys, s.dir)
	if err != nil {
		return nil, err
	}
	s.id = identity.DirectoryID
	img, err := quorum.ReadImage(fsys, s.dir, s.NodeID)
	if err != nil {
		return nil, fmt.Errorf("the metadata log cannot be read: %w. To import only the records and group offsets, move "+
			"%s-0 out of the directory", err, quorum.MetadataTopic)
	}
	if img.ClusterID == "" {
		return nil, nil
	}
	return fromImage(img), nil
}

// fromImage converts kbroker's metadata into the form in which the plan reads Kafka's.
func fromImage(img *metadata.Image) *kafkaMetadata {
	m := &kafkaMetadata{own: img, topics: map[storage.TopicID]*kafkaTopic{},
		configs: map[metadata.ConfigResource]map[string]string{}, nextProducerID: img.NextProducerID,
		end: int64(img.Index), kafkaSecurity: newKafkaSecurity()}
	for t := range img.Topics() {
		converted := &kafkaTopic{name: t.Name, id: t.ID, partitions: map[int32]*kafkaPartition{}}
		for n, p := range t.Partitions {
			converted.partitions[int32(n)] = &kafkaPartition{leader: p.Leader, leaderEpoch: p.LeaderEpoch,
				replicas: p.Replicas, isr: p.ISR, eligible: p.ELR}
		}
		m.topics[t.ID] = converted
	}
	for _, kind := range []int8{metadata.ResourceTopic, metadata.ResourceBroker, metadata.ResourceGroup} {
		for _, name := range img.ConfigResources(kind) {
			resource := metadata.ConfigResource{Type: kind, Name: name}
			m.configs[resource] = img.Configs(resource)
		}
	}
	return m
}

// ownImage returns the sources' metadata if kbroker wrote it, and nil otherwise.
func (r *run) ownImage() *metadata.Image {
	if r.metadata == nil {
		return nil
	}
	return r.metadata.own
}

// remoteLog returns the part of a partition that kbroker has copied to tiered storage, or nil if it isn't tiered.
func (r *run) remoteLog(p *partition) *metadata.RemoteLog {
	if img := r.ownImage(); img != nil {
		if remote := img.Partition(p.tp.Topic, p.tp.Partition).Remote; remote.Active() {
			return remote
		}
	}
	return nil
}
