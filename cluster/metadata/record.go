package metadata

import "github.com/kbroker/kbroker/internal/config"

// Record is a metadata record. Every node applies the records in the same order. The kinds follow Kafka's metadata
// records. Records that belong together form a batch, which is one Raft entry and is applied as a whole.
type Record interface{ recordKind() recordKind }

// recordKind is a record's number in the metadata log; numbers are never reused.
type recordKind uint8

const (
	kindCluster recordKind = 1 + iota
	kindTopic
	kindPartition
	kindRemoveTopic
	kindConfig
	kindProducerIDs
	kindBroker
	kindFeature
	kindRemoveBroker
	kindRemoteLog
)

type (
	// ClusterRecord holds the cluster ID. It is the first record in the log.
	ClusterRecord struct{ ClusterID string }
	// TopicRecord adds a topic; its partitions follow.
	TopicRecord struct {
		Name string
		ID   TopicID
	}
	// PartitionRecord adds a partition or replaces its state.
	PartitionRecord struct {
		TopicID   TopicID
		Partition int32
		PartitionInfo
	}
	// RemoveTopicRecord deletes a topic, its partitions and its configs.
	RemoveTopicRecord struct{ ID TopicID }
	// ConfigRecord sets a dynamic config, or removes it if Value is nil.
	ConfigRecord struct {
		Resource ConfigResource
		Key      string
		Value    *string
	}
	// ProducerIDsRecord records that all producer IDs below Next are allocated.
	ProducerIDsRecord struct{ Next int64 }
	// BrokerRecord registers a broker or replaces its registration.
	BrokerRecord struct{ BrokerInfo }
	// RemoveBrokerRecord removes a broker's registration.
	RemoveBrokerRecord struct{ BrokerID int32 }
	// FeatureRecord finalizes a feature at a level; 0 removes it.
	FeatureRecord struct {
		Name  string
		Level int16
	}
)

func (ClusterRecord) recordKind() recordKind      { return kindCluster }
func (TopicRecord) recordKind() recordKind        { return kindTopic }
func (PartitionRecord) recordKind() recordKind    { return kindPartition }
func (RemoveTopicRecord) recordKind() recordKind  { return kindRemoveTopic }
func (ConfigRecord) recordKind() recordKind       { return kindConfig }
func (ProducerIDsRecord) recordKind() recordKind  { return kindProducerIDs }
func (BrokerRecord) recordKind() recordKind       { return kindBroker }
func (FeatureRecord) recordKind() recordKind      { return kindFeature }
func (RemoveBrokerRecord) recordKind() recordKind { return kindRemoveBroker }

// Decision is the outcome of an operation: the records to commit, which are empty if nothing changes, and the result to
// return once they are applied.
type Decision struct {
	Records []Record
	Result  any
}

// Operation is a change requested from the controller. Decide validates the operation and returns the records that
// implement it. It is a pure function of its arguments. The active controller calls it with the latest image, and
// commits one operation's records before it calls Decide for the next.
type Operation interface {
	Decide(img *Image, env Env) (Decision, error)
}

// Env holds the inputs that a decision may depend on, besides the image and the operation.
type Env struct {
	NowMillis int64
	// NewUUID returns a random UUID that is neither zero nor reserved, and whose text form doesn't begin with '-'.
	NewUUID func() TopicID
	// Applied is the index of the latest entry. It exceeds the image's if entries without records have followed.
	Applied uint64
	// NodeID is the controller's node ID.
	NodeID int32
	// Static is the configuration that this node was started with.
	Static *config.Static
	// Former is the metadata that clients may still have cached from before a test cluster was reset, or nil.
	Former *Former
	// FoldsCase is set if the controller's file system ignores case in names.
	FoldsCase bool
	// Observed is what the active controller knows about the brokers besides the image. It is nil on a standalone node.
	Observed *Observations
}
