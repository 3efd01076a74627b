package metadata

import (
	"iter"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
)

// ConfigResource is a resource with dynamic configs. Type uses Kafka's codes (2 topic, 4 broker, 8 broker logger, 16
// client metrics, 32 group). Type 4 with an empty Name is the cluster-wide default.
type ConfigResource struct {
	Type int8
	Name string
}

// Kafka's config resource types.
const (
	ResourceTopic         int8 = 2
	ResourceBroker        int8 = 4
	ResourceBrokerLogger  int8 = 8
	ResourceClientMetrics int8 = 16
	ResourceGroup         int8 = 32
)

// Endpoint is the address of a broker's listener.
type Endpoint struct {
	Listener string
	Host     string
	Port     int32
}

// BrokerInfo is a registered broker.
type BrokerInfo struct {
	ID        int32
	Epoch     int64
	Rack      *string
	Fenced    bool
	Endpoints []Endpoint
	// Internal is the address at which other brokers reach this one, HOST:PORT. It is empty for a standalone node.
	Internal string
	// Directory is the ID of the broker's metadata directory. If a broker registers with a different directory ID, it has
	// lost its data or is a different broker. The ID must not be exposed to clients, because SCRAM salts are derived from
	// it.
	Directory DirectoryID
	// Incarnation is a random ID that changes with each restart.
	Incarnation IncarnationID
	// Draining is set during a controlled shutdown: the broker is not elected leader, and is removed from the ISRs.
	Draining bool
	// Full is set while the broker's disk is full. The broker then leads a partition only if no other in-sync replica has
	// free space.
	Full bool
	// LogDirs are the IDs of the broker's data directories (KIP-858). If a directory is missing at the next registration,
	// the replicas in it are considered lost.
	LogDirs []DirectoryID
}

// PartitionInfo is the metadata of a partition. Values are shared and immutable.
type PartitionInfo struct {
	Replicas []int32
	ISR      []int32
	Leader   int32 // -1 if there is no leader
	// Offline are the replicas whose data directory has failed (KIP-112).
	Offline        []int32
	LeaderEpoch    int32
	PartitionEpoch int32
	// Adding and Removing are the replicas that the current reassignment adds and removes (KIP-455). During the
	// reassignment, Replicas contains both the old and the new replicas.
	Adding, Removing []int32
	// ELR are the eligible leader replicas, which are not in the ISR but have every record below the high watermark.
	// LastKnownELR are the replicas that had all those records when their brokers stopped, but have restarted since. If
	// the ISR is empty, it begins with the last leader (KIP-966).
	ELR, LastKnownELR []int32
	// Recovering is set if the leader was elected from outside the ISR and has not confirmed its recovery yet (KIP-704).
	Recovering bool
	// Remote describes the partition's segments in the object store. It is nil if the partition was never tiered. A
	// PartitionRecord neither includes nor changes it.
	Remote *RemoteLog `json:"-"`
}

// TopicInfo is the metadata of a topic. Partitions is indexed by partition number. Values are shared and immutable.
type TopicInfo struct {
	Name       string
	ID         TopicID
	Partitions []*PartitionInfo
}

// Image is the cluster's metadata at one moment. It is immutable: every applied batch of records produces a new image,
// which shares its unchanged parts with the previous one. The zero Image is empty.
type Image struct {
	// Index is the Raft index of the last record applied.
	Index uint64
	// TopicsIndex is the Index of the last image in which a topic was created or deleted, or got more partitions.
	TopicsIndex uint64
	ClusterID   string

	topicsByName ShardMap[string, *TopicInfo]
	topicsByID   ShardMap[TopicID, *TopicInfo]
	// colliding maps a normalized name ('.' replaced by '_') to the topic names that share it.
	colliding  ShardMap[string, []string]
	configs    configStore
	brokers    map[int32]*BrokerInfo
	features   map[string]int16
	partitions int
	acls       int
	remote     remoteCounts

	// NextProducerID is the first producer ID of the next block (KIP-730).
	NextProducerID int64

	names *topicNames // nil in the zero Image
}

// topicNames caches the sorted names.
type topicNames struct{ sorted atomic.Pointer[[]string] }

// Topic returns a topic by name, or nil if it doesn't exist.
func (i *Image) Topic(name string) *TopicInfo {
	t, _ := i.topicsByName.Get(ShardOfString(name), name)
	return t
}

// Topics ranges over the topics in no particular order.
func (i *Image) Topics() iter.Seq[*TopicInfo] {
	return func(yield func(*TopicInfo) bool) {
		for _, t := range i.topicsByName.All() {
			if !yield(t) {
				return
			}
		}
	}
}

// TopicByID returns a topic by ID, or nil if it doesn't exist.
func (i *Image) TopicByID(id TopicID) *TopicInfo {
	t, _ := i.topicsByID.Get(shardOfID(id), id)
	return t
}

// TopicNames returns the sorted topic names. The slice must not be modified.
func (i *Image) TopicNames() []string {
	if i.names != nil {
		if p := i.names.sorted.Load(); p != nil {
			return *p
		}
	}
	names := make([]string, 0, i.topicsByName.n)
	for name := range i.topicsByName.All() {
		names = append(names, name)
	}
	slices.Sort(names)
	if i.names != nil {
		i.names.sorted.Store(&names)
	}
	return names
}

// NumTopics returns the number of topics.
func (i *Image) NumTopics() int { return i.topicsByName.n }

// NumPartitions returns the total number of partitions.
func (i *Image) NumPartitions() int { return i.partitions }

// PartitionCount returns the number of a topic's partitions, or 0 if the topic doesn't exist.
func (i *Image) PartitionCount(topic string) int32 {
	if t := i.Topic(topic); t != nil {
		return int32(len(t.Partitions))
	}
	return 0
}

// collidingTopic returns the name of a topic that differs from the given name only in its use of '.' and '_'. Such
// topics would have the same metric names. It returns "" if there is none.
func (i *Image) collidingTopic(name string) string {
	key, ok := collisionKey(name)
	if !ok {
		return ""
	}
	names, _ := i.colliding.Get(ShardOfString(key), key)
	for _, other := range names {
		if other != name {
			return other
		}
	}
	return ""
}

// collisionKey returns the normalized form of a name. ok is false if the name can't collide.
func collisionKey(name string) (string, bool) {
	if !strings.ContainsAny(name, "._") {
		return "", false
	}
	return strings.ReplaceAll(name, ".", "_"), true
}

// Partition returns a partition, or nil if it doesn't exist.
func (i *Image) Partition(topic string, partition int32) *PartitionInfo {
	t := i.Topic(topic)
	if t == nil || partition < 0 || int(partition) >= len(t.Partitions) {
		return nil
	}
	return t.Partitions[partition]
}

// Configs returns the dynamic configs of a resource. The map must not be changed.
func (i *Image) Configs(r ConfigResource) map[string]string { return i.configs.row(r).texts }

// ConfigResources lists the resources of a type that have dynamic configs, sorted by name.
func (i *Image) ConfigResources(resourceType int8) []string {
	var names []string
	for name := range i.configs.ofType(resourceType).All() {
		names = append(names, name)
	}
	slices.Sort(names)
	return names
}

// NumConfigResources returns how many resources have configs. That includes quotas, SCRAM users and delegation tokens.
func (i *Image) NumConfigResources() int { return i.configs.numResources() }

// Broker returns a registered broker, or nil if there is none with this ID.
func (i *Image) Broker(id int32) *BrokerInfo { return i.brokers[id] }

// Brokers returns the registered brokers, sorted by ID.
func (i *Image) Brokers() []*BrokerInfo {
	return slices.SortedFunc(maps.Values(i.brokers), func(a, b *BrokerInfo) int { return int(a.ID) - int(b.ID) })
}

// Features returns the finalized level of each feature. The map must not be changed.
func (i *Image) Features() map[string]int16 { return i.features }
