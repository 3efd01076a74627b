package metadata

import (
	"maps"
	"reflect"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/internal/base/mapkeys"
)

const (
	// maxLinks is how many links a cluster may have.
	maxLinks = 32
	// maxLinkBytes limits the encoded size of a link, whose properties may include certificates.
	maxLinkBytes = 256 << 10
	// maxLinkNotes limits the total number of notes (see link_notes.go). A link stores a few notes for each ACL, quota,
	// group and topic that it mirrors.
	maxLinkNotes = 500_000
)

// SetLink creates or changes a link. It has no result.
type SetLink struct {
	Link Link
	// If New is set, the link must not exist yet. Otherwise it must exist.
	New bool
	// If Previous isn't nil, the operation fails unless the stored link equals it. This prevents concurrent changes from
	// overwriting each other.
	Previous *Link `json:",omitempty"`
}

// NeedsSync returns true: if the link were lost in a power failure, its mirror topics would accept writes.
func (SetLink) NeedsSync() bool { return true }

// Decide returns the link's record.
func (op SetLink) Decide(img *Image, _ Env) (Decision, error) {
	is, exists := img.Link(op.Link.Name)
	record := linkTable.set("", op.Link.Name, op.Link)
	switch {
	case exists && is.Ending && !op.Link.Ending:
		return Decision{}, NewAPIError(kerr.InvalidRequest, "link %s is being stopped and cannot be changed", is.Name)
	case exists && op.New:
		return Decision{}, NewAPIError(kerr.InvalidRequest, "link %s already exists", is.Name)
	case !exists && !op.New:
		return Decision{}, noLink(op.Link.Name)
	case op.Previous != nil && !reflect.DeepEqual(*op.Previous, is):
		return Decision{}, NewAPIError(kerr.InvalidUpdateVersion, "link %s was changed concurrently. Try again", is.Name)
	case !exists && len(img.Configs(allLinks)) >= maxLinks:
		return Decision{}, NewAPIError(kerr.PolicyViolation, "a cluster can have at most %d links", maxLinks)
	case len(*record.Value) > maxLinkBytes:
		return Decision{}, NewAPIError(kerr.PolicyViolation, "the link's settings are larger than %d KiB", maxLinkBytes>>10)
	}
	return Decision{Records: []Record{record}}, nil
}

func noLink(name string) *APIError {
	return NewAPIError(kerr.InvalidRequest, "there is no link named %s", name)
}

// RemoveLink removes a link whose topics are all promoted. It has no result.
type RemoveLink struct{ Name string }

// Decide returns the records that remove the link, its notes and its topics' states.
func (op RemoveLink) Decide(img *Image, _ Env) (Decision, error) {
	d := Decision{Records: []Record{ConfigRecord{Resource: allLinks, Key: op.Name}}}
	for _, topic := range img.MirrorTopics(op.Name) {
		if state, _ := img.MirrorState(topic); state != Promoted {
			return Decision{}, NewAPIError(kerr.InvalidRequest, "cannot remove the link: topic %s is still in state %s",
				topic, state)
		}
		d.Records = append(d.Records, unlinkTopicRecords(img, topic)...)
	}
	for _, name := range mapkeys.Sorted(img.LinkNotes(op.Name, "")) {
		d.Records = append(d.Records, ConfigRecord{Resource: noteResource(op.Name, name), Key: noteKey})
	}
	return d, nil
}

// SetLinkNotes writes notes of a link (see LinkChange). An empty value removes a note. The operation has no result.
type SetLinkNotes struct {
	Link  string
	Notes map[string]string
	// The If field is a precondition: nothing is written unless these notes currently have these values. An empty value
	// means that the note must not exist.
	If map[string]string `json:",omitempty"`
}

// Decide returns the records of the notes that change.
func (op SetLinkNotes) Decide(img *Image, _ Env) (d Decision, _ error) {
	if _, ok := img.Link(op.Link); !ok {
		return d, noLink(op.Link)
	}
	for _, name := range mapkeys.Sorted(op.If) {
		if is, _ := img.LinkNote(op.Link, name); is != op.If[name] {
			return d, NewAPIError(kerr.InvalidUpdateVersion, "link %s was changed concurrently. Try again", op.Link)
		}
	}
	added := 0
	for _, name := range mapkeys.Sorted(op.Notes) {
		text := op.Notes[name]
		is, exists := img.LinkNote(op.Link, name)
		if is == text {
			continue
		}
		r := ConfigRecord{Resource: noteResource(op.Link, name), Key: noteKey}
		if text != "" {
			r.Value = &text
		}
		if !exists {
			added++
		}
		d.Records = append(d.Records, r)
	}
	if added > 0 && img.numOf(resourceLinkNote)+added > maxLinkNotes {
		return Decision{}, NewAPIError(kerr.PolicyViolation,
			"the cluster links would exceed their limit of %d metadata entries. Mirror fewer topics, groups, ACLs or quotas",
			maxLinkNotes)
	}
	return d, nil
}

// SourceTopic describes a topic in a link's source cluster.
type SourceTopic struct {
	Name string
	// ID is zero if the source has no topic IDs.
	ID TopicID
	// LeaderEpochs holds the source's leader epoch for each partition. The mirror's leader epoch must not be lower,
	// because clients hang on a record whose epoch is higher than the one in the metadata.
	LeaderEpochs []int32
	// Configs are the desired configs of the mirror topic. If nil, they are left unchanged.
	Configs map[string]string
}

// FollowTopics creates mirror topics, or updates existing ones with the source's current partitions, epochs and
// configs. The result is []*APIError, one for each topic.
type FollowTopics struct {
	Link   string
	Topics []SourceTopic
}

// NeedsSync returns true: the leader epochs must be durable before records with those epochs are appended.
func (FollowTopics) NeedsSync() bool { return true }

// Decide returns the records that make the mirror topics match the source.
func (op FollowTopics) Decide(img *Image, env Env) (Decision, error) {
	if l, ok := img.Link(op.Link); !ok || l.Ending {
		return Decision{}, noLink(op.Link)
	}
	// Every unfenced broker must support cluster links. Fenced brokers are checked when they register again.
	for _, b := range img.Brokers() {
		if !img.LinkState(op.Link).IsConfirmedBy(b.ID) && !b.Fenced {
			return Decision{}, NewAPIError(kerr.UnsupportedVersion,
				"broker %d has not confirmed that it supports cluster links; "+
					"if it runs an older version, upgrade it", b.ID)
		}
	}
	c := topicCreation{img: img, env: env, total: img.NumPartitions(), replicas: newReplicaBudget(img, env)}
	rejections, keys := make([]*APIError, len(op.Topics)), map[string]string{}
	for i, t := range op.Topics {
		key, _ := collisionKey(t.Name)
		if other, taken := keys[key]; taken && key != "" {
			rejections[i] = NewAPIError(kerr.InvalidTopicException,
				"the topic's name collides with topic %s: the names differ only in '.' and '_'", other)
			continue
		}
		keys[key] = t.Name
		if img.Topic(t.Name) == nil {
			rejections[i] = c.createMirror(op.Link, t)
		} else {
			rejections[i] = c.updateMirror(op.Link, t)
		}
	}
	return Decision{Records: c.records, Result: rejections}, nil
}

func (c *topicCreation) createMirror(link string, t SourceTopic) *APIError {
	if other := c.img.TopicByID(t.ID); other != nil {
		return NewAPIError(kerr.TopicAlreadyExists, "local topic %s has the same topic ID as the source topic", other.Name)
	}
	if IsInternalTopic(t.Name) {
		return NewAPIError(kerr.InvalidTopicException, "internal topics cannot be mirrored")
	}
	wanted := NewTopic{Name: t.Name, Partitions: int32(len(t.LeaderEpochs)), ReplicationFactor: -1, ClampReplicas: true}
	for _, key := range mapkeys.Sorted(t.Configs) {
		wanted.Configs = append(wanted.Configs, ConfigValue{Key: key, Value: new(t.Configs[key])})
	}
	former := c.env.Former
	defer func() { c.env.Former = former }()
	known := former.topic(t.Name)
	known.ID = t.ID
	if c.img.HasTombstone(TopicDir(t.ID)) {
		known.ID = TopicID{} // a new ID, because tiered storage has yet to delete a former topic's objects under that one
	}
	c.env.Former = &Former{Topic: func(string) FormerTopic { return known }}
	first := len(c.records)
	if r := c.create(wanted, &CreatedTopic{}); r != nil {
		return r
	}
	raiseEpochs(c.records[first:], t.LeaderEpochs)
	c.records = append(c.records, MirrorTopic{Link: link, State: Following, SourceID: t.ID}.records(t.Name)...)
	return nil
}

// raiseEpochs raises the leader epochs of new partitions to those of the source.
func raiseEpochs(records []Record, epochs []int32) {
	for i, r := range records {
		if p, ok := r.(PartitionRecord); ok {
			p.LeaderEpoch = max(p.LeaderEpoch, epochs[p.Partition])
			records[i] = p
		}
	}
}

func (c *topicCreation) updateMirror(link string, t SourceTopic) *APIError {
	f, followed := c.img.MirrorTopic(t.Name)
	switch {
	case !followed || f.Link != link:
		return NewAPIError(kerr.TopicAlreadyExists,
			"a local topic has the same name. Delete it to mirror the source topic, or exclude the topic from the link")
	case !f.State.IsMirror() || f.SourceID != t.ID:
		return nil
	}
	topic := c.img.Topic(t.Name)
	if t.Configs != nil {
		if r := checkTopicConfigs(t.Configs); r != nil {
			return r
		}
	}
	if len(t.LeaderEpochs) > len(topic.Partitions) {
		more, r := growTopic(c.img, MorePartitions{Topic: t.Name, Total: int32(len(t.LeaderEpochs))},
			c.total-c.img.NumPartitions(), cordonedBrokers(c.img, c.env), c.replicas)
		if r != nil {
			return r
		}
		raiseEpochs(more, t.LeaderEpochs)
		c.records, c.total = append(c.records, more...), c.total+len(more)
	}
	for n, p := range topic.Partitions {
		if n < len(t.LeaderEpochs) && t.LeaderEpochs[n] > p.LeaderEpoch {
			c.records = append(c.records, withLeaderEpoch(topic, n, t.LeaderEpochs[n]))
		}
	}
	if t.Configs != nil {
		c.records = append(c.records, ChangedSettings(c.img, t.Name, t.Configs)...)
	}
	return nil
}

// ChangedSettings returns the records that change a mirror topic's configs to the wanted ones. It leaves
// min.insync.replicas unchanged, because that depends on this cluster's replication factor.
func ChangedSettings(img *Image, topic string, wanted map[string]string) (records []Record) {
	r := ConfigResource{ResourceTopic, topic}
	has, all := img.Configs(r), maps.Clone(wanted)
	maps.Copy(all, has)
	for _, key := range mapkeys.Sorted(all) {
		value, stays := wanted[key]
		old, had := has[key]
		unchanged := had && stays && old == value
		if unchanged || key == MinInsyncReplicas {
			continue
		}
		record := ConfigRecord{Resource: r, Key: key}
		if stays {
			record.Value = &value
		}
		records = append(records, record)
	}
	return records
}

// withLeaderEpoch returns a record that only raises a partition's leader epoch.
func withLeaderEpoch(t *TopicInfo, partition int, epoch int32) Record {
	p := *t.Partitions[partition]
	p.LeaderEpoch, p.PartitionEpoch = epoch, p.PartitionEpoch+1
	return PartitionRecord{TopicID: t.ID, Partition: int32(partition), PartitionInfo: p}
}

// MoveFollowed atomically changes the MirrorState of a link's topics. It has no result. Each topic must be in one of
// the states in From. So if two brokers both believe that they coordinate the link and attempt the same change, only
// one of them succeeds.
type MoveFollowed struct {
	Link   string
	Topics []MovedTopic
	From   []MirrorState
	To     MirrorState
	// Promotion is the promotion to start. For a transition from Promoting to Following or Sealed, it must match the
	// promotion in progress.
	Promotion Promotion
}

// MovedTopic is a topic with the details to store for its new state.
type MovedTopic struct {
	Name, Reason string
	// Ends are the log end offsets, for a transition to Sealed.
	Ends []int64
}

// NeedsSync returns true: a topic that has accepted writes after its promotion must not become a mirror again after a
// power failure.
func (MoveFollowed) NeedsSync() bool { return true }

// Decide returns the records for the new states. Sealed partitions get a new leader epoch, higher than any epoch of the
// source.
func (op MoveFollowed) Decide(img *Image, env Env) (d Decision, _ error) {
	for _, t := range op.Topics {
		f, ok := img.MirrorTopic(t.Name)
		topic := img.Topic(t.Name)
		ends := f.State == Promoting && (op.To == Following || op.To == Sealed)
		switch {
		case !ok || f.Link != op.Link || topic == nil:
			return Decision{}, NewAPIError(kerr.UnknownTopicOrPartition, "link %s does not mirror topic %s", op.Link, t.Name)
		case !slices.Contains(op.From, f.State), ends && !f.Promotion.same(op.Promotion):
			return Decision{}, NewAPIError(kerr.InvalidRequest,
				"cannot change mirror topic %s to state %s: it is in state %s, or belongs to another promotion", t.Name, op.To,
				f.State)
		case op.To == Sealed && len(t.Ends) != len(topic.Partitions):
			return Decision{}, NewAPIError(kerr.InvalidRequest,
				"cannot promote topic %s: its partition count increased during the promotion", t.Name)
		}
		f.State = op.To
		if op.To != Promoted {
			f.Reason, f.Promotion = t.Reason, op.Promotion
		}
		if op.To == Sealed {
			f.Ends, f.SealedMillis = t.Ends, env.NowMillis
			for n, p := range topic.Partitions {
				d.Records = append(d.Records, withLeaderEpoch(topic, n, p.LeaderEpoch+1))
			}
		}
		d.Records = append(d.Records, f.records(t.Name)...)
	}
	return d, nil
}
