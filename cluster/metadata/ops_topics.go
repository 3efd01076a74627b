package metadata

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/internal/base/mapkeys"
	"github.com/kbroker/kbroker/internal/config"
)

// ConfigValue is a config entry of a request. A nil Value means null.
type ConfigValue struct {
	Key   string
	Value *string
}

// NewTopic describes a topic to create.
type NewTopic struct {
	Name string
	// Partitions and ReplicationFactor are -1 for the broker's default. With an Assignment, both have to be -1.
	Partitions        int32
	ReplicationFactor int16
	Assignment        []ReplicaAssignment
	Configs           []ConfigValue
	// ClampReplicas caps the replication factor at the number of brokers.
	ClampReplicas bool
}

// ReplicaAssignment lists the replicas of a partition, the preferred leader first.
type ReplicaAssignment struct {
	Partition int32
	Replicas  []int32
}

// CreateTopics creates topics, each independently of the others. The result is []CreatedTopic, in the order of the
// request; a name that appears twice gets one result.
type CreateTopics struct {
	Topics       []NewTopic
	ValidateOnly bool
}

// CreatedTopic is the result for one topic.
type CreatedTopic struct {
	Name string
	// Err is set if the topic wasn't created.
	Err        *APIError `json:"Refusal"`
	ID         TopicID
	Partitions int32
	Replicas   int16
	// Clamped is the requested replication factor if ClampReplicas lowered it, else 0.
	Clamped int16
	// Configs are the topic-level config overrides.
	Configs map[string]string
}

// Decide returns the records that create the topics.
func (op CreateTopics) Decide(img *Image, env Env) (Decision, error) {
	count := make(map[string]int, len(op.Topics))
	for _, t := range op.Topics {
		count[t.Name]++
	}
	env.Static = img.WithOverrides(env.Static)
	tooMany := op.partitions(env) > MaxPartitionsPerRequest
	c := topicCreation{img: img, env: env, total: img.NumPartitions(), validating: op.ValidateOnly,
		replicas: newReplicaBudget(img, env)}
	results := make([]CreatedTopic, 0, len(count))
	for _, t := range op.Topics {
		switch count[t.Name] {
		case 0: // a later occurrence of a duplicate name
			continue
		case 1:
			result := CreatedTopic{Name: t.Name}
			if tooMany {
				result.Err = NewAPIError(kerr.PolicyViolation, "Excessively large number of partitions per request.")
			} else {
				result.Err = c.create(t, &result)
			}
			results = append(results, result)
		default:
			results = append(results, CreatedTopic{Name: t.Name, Err: NewAPIError(kerr.InvalidRequest,
				"Duplicate topic name.")})
			count[t.Name] = 0
		}
	}
	if op.ValidateOnly {
		c.records = nil
	}
	return Decision{Records: c.records, Result: results}, nil
}

// partitions counts the partitions that the request asks for.
func (op CreateTopics) partitions(env Env) int {
	n := 0
	for _, t := range op.Topics {
		switch {
		case len(t.Assignment) > 0:
			n += len(t.Assignment)
		case t.Partitions > 0:
			n += int(t.Partitions)
		case t.Partitions == -1:
			n += env.Static.Int("num.partitions")
		}
	}
	return n
}

// topicCreation collects the records of one request.
type topicCreation struct {
	img     *Image
	env     Env
	records []Record
	total   int  // partitions in the cluster, including those of this request
	matched bool // set if the records already raise the cluster-wide min.insync.replicas
	// replicas counts the new partitions toward the memory budget.
	replicas *replicaBudget
	// validating is set for validate-only requests, which create nothing.
	validating bool
	// spellings maps topic names in lower case to the names. checkCase fills it on first use.
	spellings map[string]string
}

func (c *topicCreation) create(t NewTopic, result *CreatedTopic) *APIError {
	if t.Name == ClusterMetadataTopic {
		return NewAPIError(kerr.InvalidRequest, "Creation of internal topic %s is prohibited.", t.Name)
	}
	if r := CheckTopicName(t.Name); r != nil {
		return r
	}
	if c.img.Topic(t.Name) != nil {
		return NewAPIError(kerr.TopicAlreadyExists, "Topic '%s' already exists.", t.Name)
	}
	if other := c.img.collidingTopic(t.Name); other != "" {
		return NewAPIError(kerr.InvalidTopicException, "Topic '%s' collides with existing topic: %s", t.Name, other)
	}
	if r := c.checkCase(t.Name); r != nil {
		return r
	}
	configs, r := newTopicConfigs(c.env.Static.KafkaVersion(), t.Configs)
	if r != nil {
		return r
	}
	if r := checkTopicTiering(c.img, c.env, nil, configs); r != nil {
		return r
	}
	tierByDefault(c.img, c.env, t.Name, configs)
	former := c.env.Former.topic(t.Name)
	id := former.ID
	for id == (TopicID{}) || c.img.TopicByID(id) != nil {
		id = c.env.NewUUID()
	}
	partitions, r := c.partitions(t, id, result)
	if r != nil {
		return r
	}
	if len(partitions) > MaxPartitionsPerCluster-c.total {
		return NewAPIError(kerr.InvalidPartitions, "The cluster would have %d partitions; the limit is %d.",
			c.total+len(partitions), MaxPartitionsPerCluster)
	}
	if r := c.replicas.admit(t.Name, partitions); r != nil {
		return r
	}
	c.total += len(partitions)
	c.addSpelling(t.Name)
	c.matchMinISR(t.Name, configs, len(partitions[0].Replicas))

	result.ID, result.Configs = id, configs
	result.Partitions, result.Replicas = int32(len(partitions)), int16(len(partitions[0].Replicas))
	c.records = append(c.records, TopicRecord{Name: t.Name, ID: id})
	resource := ConfigResource{Type: ResourceTopic, Name: t.Name}
	for _, key := range mapkeys.Sorted(configs) {
		value := configs[key]
		c.records = append(c.records, ConfigRecord{Resource: resource, Key: key, Value: &value})
	}
	if result.Clamped > 0 && c.env.Static.GrowsTopics() && !IsInternalTopic(t.Name) {
		c.records = append(c.records, wantReplicas(id, result.Clamped))
	}
	for n, p := range partitions {
		p.LeaderEpoch += former.LeaderEpoch
		c.records = append(c.records, PartitionRecord{TopicID: id, Partition: int32(n), PartitionInfo: p})
	}
	return nil
}

// matchMinISR applies the default min.insync.replicas to a new topic with three or more replicas. It raises the
// cluster-wide value, or sets a topic-level override if existing topics prevent that.
func (c *topicCreation) matchMinISR(name string, configs map[string]string, replicas int) {
	want, unmatched := pendingClusterMinISR(c.img, c.env.Static)
	if _, own := configs[MinInsyncReplicas]; own || !unmatched || c.matched || replicas < maxDefaultReplicas ||
		IsInternalTopic(name) {
		return
	}
	if !c.validating {
		records := matchMinISR(c.img, c.env)
		c.matched = len(records) > 0
		if c.matched {
			c.records = append(c.records, records...)
			return
		}
	}
	configs[MinInsyncReplicas] = want
}

// newTopicConfigs checks the configs of a new topic. If a key appears twice, the last one counts.
func newTopicConfigs(release config.KafkaVersion, configs []ConfigValue) (map[string]string, *APIError) {
	set := make(map[string]string, len(configs))
	var nulls []string
	for _, c := range configs {
		if c.Value == nil {
			nulls = append(nulls, c.Key)
			continue
		}
		set[c.Key] = *c.Value
	}
	if len(nulls) > 0 {
		return nil, NewAPIError(kerr.InvalidConfig, "Null value not supported for topic configs: %s", joinTruncated(nulls,
			","))
	}
	for _, key := range mapkeys.Sorted(set) {
		if tooLong(set[key]) {
			return nil, errValueTooLong
		}
	}
	return set, checkReleaseTopicConfigs(release, nil, set)
}

// partitions assigns the replicas of the topic's partitions.
func (c *topicCreation) partitions(t NewTopic, id TopicID, result *CreatedTopic) ([]PartitionInfo, *APIError) {
	if len(t.Assignment) > 0 {
		return c.assigned(t)
	}
	if t.ReplicationFactor == 0 || t.ReplicationFactor < -1 {
		return nil, NewAPIError(kerr.InvalidReplicationFactor,
			"Replication factor must be larger than 0, or -1 to use the default value.")
	}
	if t.Partitions == 0 || t.Partitions < -1 {
		return nil, NewAPIError(kerr.InvalidPartitions, "Number of partitions was set to an invalid non-positive value.")
	}
	count, replicas := int(t.Partitions), int(t.ReplicationFactor)
	if count == -1 {
		count = c.env.Static.Int("num.partitions")
	}
	if replicas == -1 {
		replicas = DefaultReplicas(c.img, c.env.Static)
	}
	// Brokers that are down or cordoned count too. Those states are temporary, but a low replication factor would stay.
	most := c.img.NumBrokers()
	if t.ClampReplicas && replicas > most && most > 0 {
		result.Clamped = int16(replicas)
		replicas = most
	}
	p, r := newPlacement(c.img, replicas, cordonedBrokers(c.img, c.env))
	if r != nil {
		return nil, r
	}
	start := placementStart(id)
	partitions := make([]PartitionInfo, count)
	for n := range partitions {
		partitions[n], _ = newPartition(c.img, p.place(start+n, replicas))
	}
	return partitions, nil
}

// placementStart is the topic's random starting point in the round-robin order of brokers (placement.ring), so that
// topics with one partition don't all have the same leader.
func placementStart(id TopicID) int { return int(binary.BigEndian.Uint16(id[2:])) }

func usableBrokers(img *Image) int {
	n := 0
	for _, b := range img.Brokers() {
		if b.Active() {
			n++
		}
	}
	return n
}

func (c *topicCreation) assigned(t NewTopic) ([]PartitionInfo, *APIError) {
	if t.ReplicationFactor != -1 {
		return nil, NewAPIError(kerr.InvalidRequest,
			"A manual partition assignment was specified, but replication factor was not set to -1.")
	}
	if t.Partitions != -1 {
		return nil, NewAPIError(kerr.InvalidRequest,
			"A manual partition assignment was specified, but numPartitions was not set to -1.")
	}
	byPartition := make(map[int32]PartitionInfo, len(t.Assignment))
	replicas := 0
	for _, a := range t.Assignment {
		if _, twice := byPartition[a.Partition]; twice {
			return nil, NewAPIError(kerr.InvalidReplicaAssignment,
				"Found multiple manual partition assignments for partition %d",
				a.Partition)
		}
		if r := checkAssignment(c.img, a.Replicas, replicas); r != nil {
			return nil, r
		}
		replicas = len(a.Replicas)
		p, ok := newPartition(c.img, slices.Clone(a.Replicas))
		if !ok {
			return nil, allFenced(a.Partition)
		}
		byPartition[a.Partition] = p
	}
	partitions := make([]PartitionInfo, len(byPartition))
	for n := range partitions {
		p, ok := byPartition[int32(n)]
		if !ok {
			return nil, NewAPIError(kerr.InvalidReplicaAssignment, "partitions should be a consecutive 0-based integer sequence")
		}
		partitions[n] = p
	}
	return partitions, nil
}

func allFenced(partition int32) *APIError {
	return NewAPIError(kerr.InvalidReplicaAssignment,
		"All brokers specified in the manual partition assignment for partition %d are fenced or in controlled shutdown.",
		partition)
}

// checkAssignment checks the replicas that a client chose for a partition. If the parameter want is positive, there
// must be exactly that many replicas.
func checkAssignment(img *Image, replicas []int32, want int) *APIError {
	if len(replicas) == 0 {
		return NewAPIError(kerr.InvalidReplicaAssignment, "The manual partition assignment includes an empty replica list.")
	}
	sorted := slices.Sorted(slices.Values(replicas))
	for i, id := range sorted {
		if img.Broker(id) == nil {
			return NewAPIError(kerr.InvalidReplicaAssignment,
				"The manual partition assignment includes broker %d, but no such broker is registered.", id)
		}
		if i > 0 && sorted[i-1] == id {
			return NewAPIError(kerr.InvalidReplicaAssignment,
				"The manual partition assignment includes the broker %d more than once.", id)
		}
	}
	if want > 0 && len(replicas) != want {
		return NewAPIError(kerr.InvalidReplicaAssignment,
			"The manual partition assignment includes a partition with %d replica(s), but this is not consistent with "+
				"previous partitions, which have %d replica(s).",
			len(replicas), want)
	}
	return nil
}

// TopicRef identifies a topic by name or by ID.
type TopicRef struct {
	Name *string
	ID   TopicID
}

// DeleteTopics removes topics. Its result is []DeletedTopic: one entry per name and per ID.
type DeleteTopics struct{ Topics []TopicRef }

// DeletedTopic is the result for one topic.
type DeletedTopic struct {
	Name *string
	ID   TopicID
	Err  *APIError `json:"Refusal"`
}

// Decide returns the records that delete the topics.
func (op DeleteTopics) Decide(img *Image, _ Env) (Decision, error) {
	names, ids := map[string]int{}, map[TopicID]int{}
	for _, t := range op.Topics {
		switch {
		case t.Name != nil && t.ID == TopicID{}:
			names[*t.Name]++
		case t.Name == nil && t.ID != TopicID{}:
			ids[t.ID]++
		}
	}
	var d Decision
	var results []DeletedTopic
	remove := func(t *TopicInfo) {
		name := t.Name
		// An active mirror topic can't be deleted, because its cluster link would re-create it.
		if state, link := img.MirrorState(name); state.IsMirror() && state != Stopped {
			results = append(results, DeletedTopic{Name: &name, ID: t.ID, Err: ReadOnlyMirrorError(name, link)})
			return
		}
		d.Records = append(append(d.Records, RemoveTopicRecord{ID: t.ID}), unlinkTopicRecords(img, name)...)
		results = append(results, DeletedTopic{Name: &name, ID: t.ID})
	}
	reject := func(t TopicRef, kafka *kerr.Error, message string) {
		results = append(results, DeletedTopic{Name: t.Name, ID: t.ID, Err: &APIError{Kafka: kafka, Message: message}})
	}
	for _, t := range op.Topics {
		switch {
		case t.Name == nil && t.ID == TopicID{}:
			reject(t, kerr.InvalidRequest, "Neither topic name nor id were specified.")
		case t.Name != nil && t.ID != TopicID{}:
			reject(t, kerr.InvalidRequest, "You may not specify both topic name and topic id.")
		case t.Name == nil:
			n, topic := ids[t.ID], img.TopicByID(t.ID)
			ids[t.ID] = 0
			switch {
			case n == 0: // an earlier entry has already reported this ID
			case n > 1:
				reject(t, kerr.InvalidRequest, "Duplicate topic id.")
			case topic == nil:
				reject(t, kerr.UnknownTopicID, "This server does not host this topic ID.")
			case names[topic.Name] == 1:
				// The request also lists this topic by name, and that entry reports the error.
			default:
				remove(topic)
			}
		default:
			n, topic := names[*t.Name], img.Topic(*t.Name)
			switch {
			case n == 0: // an earlier entry has already reported this name
			case n > 1:
				names[*t.Name] = 0
				reject(t, kerr.InvalidRequest, "Duplicate topic name.")
			case topic == nil:
				reject(t, kerr.UnknownTopicOrPartition, "This server does not host this topic-partition.")
			default:
				if _, byID := ids[topic.ID]; byID {
					t.ID = topic.ID
					reject(t, kerr.InvalidRequest, "The provided topic name maps to an ID that was already supplied.")
					continue
				}
				remove(topic)
			}
		}
	}
	d.Result = results
	return d, nil
}

// MorePartitions is a request to increase a topic's partition count.
type MorePartitions struct {
	Topic string
	// Total is the new number of partitions.
	Total int32
	// Assignment has the replicas of each additional partition. If it is nil, the controller assigns them.
	Assignment [][]int32
}

// CreatePartitions adds partitions to topics. The result is []GrownTopic; a topic that appears twice gets one result.
type CreatePartitions struct {
	Topics       []MorePartitions
	ValidateOnly bool
}

// GrownTopic is the result for one topic.
type GrownTopic struct {
	Topic string
	Err   *APIError `json:"Refusal"`
}

// Decide returns the records that add the partitions.
func (op CreatePartitions) Decide(img *Image, env Env) (Decision, error) {
	cordoned := cordonedBrokers(img, env)
	budget := newReplicaBudget(img, env)
	count := make(map[string]int, len(op.Topics))
	for _, t := range op.Topics {
		count[t.Topic]++
	}
	var d Decision
	results := make([]GrownTopic, 0, len(count))
	additional := 0
	for _, t := range op.Topics {
		switch count[t.Topic] {
		case 0: // an earlier entry has already reported this topic
		case 1:
			records, r := growTopic(img, t, additional, cordoned, budget)
			if r = cmp.Or(img.checkNotMirror(t.Topic), r); r == nil {
				d.Records = append(d.Records, records...)
				additional += len(records)
			}
			results = append(results, GrownTopic{Topic: t.Topic, Err: r})
		default:
			count[t.Topic] = 0
			results = append(results, GrownTopic{Topic: t.Topic, Err: NewAPIError(kerr.InvalidRequest,
				"Duplicate topic name.")})
		}
	}
	if op.ValidateOnly {
		d.Records = nil
	}
	d.Result = results
	return d, nil
}

func growTopic(img *Image, t MorePartitions, before int, cordoned func(int32) bool, budget *replicaBudget,
) ([]Record, *APIError) {
	topic := img.Topic(t.Topic)
	if topic == nil {
		return nil, &APIError{Kafka: kerr.UnknownTopicOrPartition}
	}
	existing := len(topic.Partitions)
	switch total := int(t.Total); {
	case total == existing:
		return nil, NewAPIError(kerr.InvalidPartitions, "Topic already has %d partition(s).", existing)
	case total < existing:
		return nil, NewAPIError(kerr.InvalidPartitions,
			"The topic %s currently has %d partition(s); %d would not be an increase.", t.Topic, existing, total)
	case IsInternalTopic(t.Topic):
		return nil, NewAPIError(kerr.InvalidRequest,
			"The number of partitions of %s can't change: groups and transactions are mapped to partitions by the partition "+
				"count, so their stored state would no longer be found.", t.Topic)
	case total-existing > MaxPartitionsPerRequest-before:
		return nil, NewAPIError(kerr.PolicyViolation, "Excessively large number of additional partitions per request.")
	case total-existing > MaxPartitionsPerCluster-img.NumPartitions()-before:
		return nil, NewAPIError(kerr.InvalidPartitions, "The cluster would have %d partitions; the limit is %d.",
			img.NumPartitions()+before+total-existing, MaxPartitionsPerCluster)
	}
	additional := int(t.Total) - existing
	if t.Assignment != nil && len(t.Assignment) != additional {
		return nil, NewAPIError(kerr.InvalidReplicaAssignment,
			"Attempted to add %d additional partition(s), but only %d assignment(s) were specified.", additional,
			len(t.Assignment))
	}
	replicas := len(topic.Partitions[0].Replicas)
	var place *placement
	if t.Assignment == nil {
		var r *APIError
		if place, r = newPlacement(img, replicas, cordoned); r != nil {
			return nil, r
		}
	}
	records := make([]Record, 0, additional)
	partitions := make([]PartitionInfo, 0, additional)
	for n := range additional {
		partition := int32(existing + n)
		var chosen []int32
		if place != nil {
			chosen = place.place(placementStart(topic.ID)+existing+n, replicas)
		} else {
			if r := checkAssignment(img, t.Assignment[n], replicas); r != nil {
				return nil, r
			}
			chosen = slices.Clone(t.Assignment[n])
		}
		p, ok := newPartition(img, chosen)
		if !ok {
			return nil, allFenced(partition)
		}
		records = append(records, PartitionRecord{TopicID: topic.ID, Partition: partition, PartitionInfo: p})
		partitions = append(partitions, p)
	}
	if r := budget.admit(t.Topic, partitions); r != nil {
		return nil, r
	}
	return records, nil
}
