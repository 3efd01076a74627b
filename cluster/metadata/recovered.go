package metadata

import (
	"strconv"
	"strings"

	"github.com/kbroker/kbroker/internal/base/mapkeys"
)

// recoveryEpochGap is added to the leader and partition epochs of a recovered cluster. The lost brokers may have
// reached higher epochs than the survivor knows, and running clients ignore metadata with lower epochs.
const recoveryEpochGap = 1000

// Recovery describes how to turn the metadata of a cluster that has lost its quorum into that of a standalone broker.
type Recovery struct {
	// ClusterID and NodeID identify the new broker.
	ClusterID string
	NodeID    int32
	// Survivor is the former broker whose log configs the new one gets, if no broker had its ID.
	Survivor int32
	// Formation tells the recovered cluster apart from the lost one; see Image.Formation.
	Formation string
	// Topics holds the configs and the lowest new leader epochs of every topic in the image.
	Topics []AdoptedTopic
	// NextProducerID is higher than every producer ID that the lost cluster may have allocated.
	NextProducerID int64
}

// Recovered returns the initial image of a recovered broker's metadata log. The broker has the only replica of every
// partition. Unlike a broker that is restored from a backup, it takes over the cluster's objects in tiered storage,
// because they may be the only copy of their records.
func (i *Image) Recovered(r Recovery) (*Image, error) {
	index := max(i.Index, 1)
	records := []Record{ClusterRecord{ClusterID: r.ClusterID}, FormationRecord(r.Formation),
		BrokerRecord{BrokerInfo{ID: r.NodeID, Epoch: int64(index)}},
		ProducerIDsRecord{Next: max(i.NextProducerID, r.NextProducerID)}}
	if i.Broker(r.NodeID) == nil {
		records = append(records, i.inheritedLogConfigs(r)...)
	}
	epochs := map[TopicID][]int32{}
	for _, t := range r.Topics {
		epochs[t.ID] = t.LeaderEpochs
	}
	for _, record := range i.Records() {
		switch old := record.(type) {
		case ClusterRecord, BrokerRecord, ProducerIDsRecord:
		case PartitionRecord:
			old.PartitionInfo = PartitionInfo{Replicas: []int32{r.NodeID}, ISR: []int32{r.NodeID}, Leader: r.NodeID,
				LeaderEpoch:    epochs[old.TopicID][old.Partition] + recoveryEpochGap,
				PartitionEpoch: old.PartitionEpoch + recoveryEpochGap}
			records = append(records, old)
		case ConfigRecord:
			records = append(records, old.forRecovery(r.NodeID)...)
		default:
			records = append(records, record)
		}
	}
	for _, t := range r.Topics {
		resource := ConfigResource{Type: ResourceTopic, Name: t.Name}
		for _, key := range mapkeys.Sorted(t.Configs) {
			if value, set := i.Configs(resource)[key]; !set || value != t.Configs[key] {
				records = append(records, ConfigRecord{Resource: resource, Key: key, Value: new(t.Configs[key])})
			}
		}
	}
	recovered, _, err := (&Image{}).Apply(index, records)
	return recovered, err
}

// inheritedLogConfigs keeps a survivor that changes its ID from falling back to a shorter retention.
func (i *Image) inheritedLogConfigs(r Recovery) (records []Record) {
	own := ConfigResource{Type: ResourceBroker, Name: strconv.Itoa(int(r.NodeID))}
	former := i.Configs(ConfigResource{Type: ResourceBroker, Name: strconv.Itoa(int(r.Survivor))})
	for _, key := range mapkeys.Sorted(former) {
		if isLogConfig(key) {
			records = append(records, ConfigRecord{Resource: own, Key: key, Value: new(former[key])})
		}
	}
	return records
}

func isLogConfig(key string) bool { return strings.HasPrefix(key, "log.") }

// forRecovery returns the records that replace a config record in the metadata of a recovered broker.
func (r ConfigRecord) forRecovery(nodeID int32) []Record {
	switch resource := r.Resource; {
	case resource.is(resourceTieredStorage) && resource != tieringNodes:
		return []Record{r}
	case resource.is(resourceBackup): // the backups still exist, and monitoring has to notice if no newer one follows
		return []Record{r}
	case resource.Type == ResourceBroker && isLogConfig(r.Key):
		// A broker that takes a lost one's ID must not fall back to a shorter retention.
	case resource.Type == ResourceBroker && resource.Name != "" &&
		(resource.Name != strconv.Itoa(int(nodeID)) || r.Key == cordonedLogDirs):
		return nil
	}
	return r.ForRestore(func(string) bool { return true })
}
