package metadata

import (
	"encoding/base64"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/storage"
)

// initialFeatures are the features of a new cluster, each at its highest level (rule AV-10 in
// docs/contributing/kafka-rules.md). kraft.version is omitted, because it isn't stored in the metadata.
func initialFeatures() []Feature {
	return slices.DeleteFunc(SupportedFeatures(), func(f Feature) bool { return f.Name == featureKRaftVersion })
}

// FormatCluster writes the first records of a new cluster. The first active controller submits this operation. If the
// cluster already has a cluster ID, that ID is kept. The result is the cluster ID.
type FormatCluster struct {
	// ClusterID is the ID of a new cluster, or the expected ID of an existing one. If it is empty, a new cluster gets a
	// random ID, and any existing ID is accepted.
	ClusterID string
	// MinInSyncReplicas is the initial value of the cluster-wide dynamic min.insync.replicas, which Kafka also sets when
	// it formats a cluster. It is the static config if that is set, and otherwise the default for the number of brokers.
	MinInSyncReplicas string
	// MinISRChosen records MinInSyncReplicas like an operator's choice, so that it isn't raised as brokers join.
	MinISRChosen bool `json:",omitempty"`
	// Formation is an ID that distinguishes this cluster from others with the same cluster ID (see Image.Formation).
	Formation string
}

// NeedsSync returns true: clients must not see a cluster that a power loss would erase.
func (op FormatCluster) NeedsSync() bool { return true }

// Decide returns the cluster's first records, or none if the cluster already has an ID.
func (op FormatCluster) Decide(img *Image, env Env) (Decision, error) {
	if img.ClusterID != "" {
		if op.ClusterID != "" && op.ClusterID != img.ClusterID {
			return Decision{}, NewAPIError(kerr.InconsistentClusterID,
				"The metadata belongs to cluster %s, but cluster %s is configured.", img.ClusterID, op.ClusterID)
		}
		return Decision{Result: img.ClusterID}, nil
	}

	id := op.ClusterID
	if id == "" {
		uuid := env.NewUUID()
		id = base64.RawURLEncoding.EncodeToString(uuid[:])
	}

	d := Decision{Result: id, Records: []Record{ClusterRecord{id}}}
	for _, f := range initialFeatures() {
		d.Records = append(d.Records, FeatureRecord{Name: f.Name, Level: f.Max})
	}
	d.Records = append(d.Records, ConfigRecord{Resource: ConfigResource{Type: ResourceBroker}, Key: MinInsyncReplicas,
		Value: &op.MinInSyncReplicas})
	if op.MinISRChosen {
		d.Records = append(d.Records, ConfigRecord{Resource: clusterChoices, Key: MinInsyncReplicas,
			Value: &op.MinInSyncReplicas})
	}
	if op.Formation != "" {
		d.Records = append(d.Records, ConfigRecord{Resource: resourceFormation.single(), Key: formationKey,
			Value: &op.Formation})
	}
	return d, nil
}

// StartNode is the first operation after each start of a standalone node. It formats the cluster if it is new, and
// registers the node, unfenced and with a higher broker epoch than any before.
//
// After a clean shutdown, the node continues in the same leader epochs: nothing was lost and no other node led
// meanwhile. After an unclean shutdown, every partition that the node leads gets the next leader epoch. The reason is
// that acknowledged records may be gone (after a power loss with --durability os), and new records at the same offsets
// must not be mistaken for them. The new epoch lets clients that have read beyond the end of the old epoch detect the
// loss (KIP-320). The node also becomes leader again of the partitions that lost their leader when it was unregistered,
// or while their data directory was missing.
type StartNode struct {
	Format  FormatCluster
	Broker  BrokerInfo
	Unclean bool
	// Lost are the partitions whose data directory can't be read. Missing are those whose directory is gone. Returned are
	// those whose directory was missing and has been restored.
	Lost, Missing, Returned []storage.TopicPartition
	// NewDirs is set if the data directories have changed. The change must be recorded durably, because the next startup
	// compares the directories with the metadata.
	NewDirs bool
}

// NeedsSync returns true after an unclean shutdown, because a leader epoch that may have been written to a log must not
// be reused, even after a power loss with --durability os. It also returns true if there are new directories, which
// must be in the metadata before any data is written to them.
func (s StartNode) NeedsSync() bool { return s.Unclean || s.NewDirs }

// Decide returns the records of the registration and of the partitions that change.
func (s StartNode) Decide(img *Image, env Env) (Decision, error) {
	d, err := s.Format.Decide(img, env)
	if err != nil {
		return Decision{}, err
	}

	b := s.Broker
	b.Epoch = int64(img.Index) + 1
	if old := img.Broker(b.ID); old != nil {
		b.Epoch = max(b.Epoch, old.Epoch+1)
		// Keep the IDs of the old directories, because an unreadable directory may become readable again.
		if len(s.Lost) > 0 {
			b.LogDirs = unionIDs(b.LogDirs, old.LogDirs)
		}
	}
	d.Records = append(d.Records, BrokerRecord{b})

	e := newElections(img, env)
	e.joins = b.ID
	unreadable, missing, returned := partitionSet(s.Lost), partitionSet(s.Missing), partitionSet(s.Returned)
	for t, n := range img.partitionsWhere(s.mayAffect) {
		tp, old := storage.TopicPartition{Topic: t.Name, Partition: n}, t.Partitions[n]

		next, restarts := *old, noRestarts()
		next.Offline = withoutID(old.Offline, b.ID)
		switch {
		case returned[tp] && old.recoversFromReturnedDir(b.ID):
			next.ISR = []int32{b.ID}
		case unreadable[tp]:
			next.ISR = withoutID(old.ISR, b.ID)
			next.Offline = append(next.Offline, b.ID)
		case missing[tp]:
			next.ISR = withoutID(old.ISR, b.ID)
			restarts.wiped = b.ID
		}

		if settled, changed := s.partitionAfterStart(e, t, n, next, restarts); changed {
			d.Records = append(d.Records, PartitionRecord{TopicID: t.ID, Partition: n, PartitionInfo: settled})
		}
	}
	return d, nil
}

// mayAffect reports whether this broker's startup may change the partition.
func (s StartNode) mayAffect(p *PartitionInfo) bool {
	return len(s.Lost)+len(s.Missing) > 0 || s.Unclean || p.Leader < 0 || len(p.Offline) > 0
}

// partitionAfterStart returns the state of a partition after this broker's startup.
func (s StartNode) partitionAfterStart(e *elections, t *TopicInfo, partition int32, next PartitionInfo,
	restarts restartedBrokers) (_ PartitionInfo, changed bool) {
	id, old := s.Broker.ID, t.Partitions[partition]
	next, changed = e.resolve(t, partition, next, electAny, restarts)

	// resolve starts a new leader epoch only for another leader, but a leader that may have lost records needs one too.
	wiped := restarts.wiped == id
	mayHaveLostRecords := s.Unclean || wiped
	staysLeader := old.Leader == id && next.Leader == id
	if !mayHaveLostRecords || !staysLeader {
		return next, changed
	}
	next.LeaderEpoch++
	if !changed {
		next.PartitionEpoch++
	}

	// The broker has lost the partition's data but is still its leader, which only an unclean election allows. So the
	// partition is re-created immediately, with this broker as the only in-sync replica.
	if wiped {
		next.ISR = []int32{id}
		next.ELR = nil
	}
	return next, true
}
