package metadata

import (
	"cmp"
	"reflect"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/storage"
)

// Losses are stored as configs of a private resource type, so they outlast a downgrade. The resource's name is the
// topic ID in hexadecimal, the key is the partition, and the value is a JSON array of Loss.

var lossTable = &table[[]Loss]{kind: resourceLosses, encode: encodeJSON[[]Loss], decode: decodeLosses}

func decodeLosses(c storedConfig) ([]Loss, bool) {
	losses, valid := decodeJSON[[]Loss](c)
	topic, validTopic := parseID(c.name)
	partition, validPartition := parseInt32(c.key)
	if !valid || !validTopic || !validPartition {
		return nil, false
	}
	for n := range losses {
		losses[n].TopicID, losses[n].Partition = topic, partition
	}
	return losses, true
}

// MaxLosses limits the recorded losses of one partition.
const MaxLosses = 4096

// Loss records that no copy of a partition has some of its records. It deletes nothing: it lets readers skip those
// offsets wherever they are missing.
type Loss struct {
	TopicID   TopicID `json:"topicId,omitzero"`
	Partition int32   `json:"partition,omitempty"`
	storage.Loss
	// Object is the name of the object in tiered storage that had the records. It is empty for local segments.
	Object string `json:"object,omitempty"`
	// MayLackMarkers is set if the lost offsets may have ended transactions whose records remain.
	MayLackMarkers bool `json:"mayLackMarkers,omitempty"`
}

func compareLosses(a, b Loss) int {
	return cmp.Or(cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Start, b.Start), cmp.Compare(a.End, b.End),
		cmp.Compare(a.Object, b.Object))
}

func lossesOf(topic TopicID) ConfigResource { return resourceLosses.named(encodeID(topic)) }

// TopicOfLosses returns the topic whose losses a resource stores, or nil.
func (i *Image) TopicOfLosses(r ConfigResource) *TopicInfo {
	if !r.is(resourceLosses) {
		return nil
	}
	if id, ok := parseID(r.Name); ok {
		return i.TopicByID(id)
	}
	return nil
}

// Losses returns the recorded losses of a partition, sorted by offset.
func (i *Image) Losses(topic TopicID, partition int32) []Loss {
	stored, _ := lossTable.get(i, encodeID(topic), numberKey(partition))
	return cloneLosses(stored)
}

func cloneLosses(stored []Loss) []Loss {
	losses := slices.Clone(stored)
	for n := range losses {
		losses[n].Batches = slices.Clone(losses[n].Batches)
	}
	return losses
}

// TopicLosses returns the recorded losses of a topic, sorted by partition and offset.
func (i *Image) TopicLosses(topic TopicID) (losses []Loss) {
	for _, stored := range lossTable.in(i, encodeID(topic)) {
		losses = append(losses, cloneLosses(stored)...)
	}
	slices.SortFunc(losses, compareLosses)
	return losses
}

// LogLosses returns the losses that apply to a partition's local logs.
func (i *Image) LogLosses(topic TopicID, partition int32) (local []storage.Loss) {
	for _, l := range i.Losses(topic, partition) {
		if l.Object == "" {
			local = append(local, l.Loss)
		}
	}
	return local
}

// ChangeLosses changes the recorded losses of one partition. A loss is identified by its offsets and its object, and
// stays acknowledged once it is. The operation has no result.
type ChangeLosses struct {
	TopicID   TopicID `json:"TopicID"`
	Partition int32   `json:"Partition"`
	// Remove is applied before Add.
	Remove []Loss `json:"Remove,omitempty"`
	Add    []Loss `json:"Add,omitempty"`
}

// Decide returns the record that stores the partition's new list.
func (op ChangeLosses) Decide(img *Image, _ Env) (Decision, error) {
	if img.partitionByID(changedPartition{op.TopicID, op.Partition}) == nil {
		return Decision{}, NewAPIError(kerr.UnknownTopicOrPartition, "The partition does not exist.")
	}
	before := withoutPartition(img.Losses(op.TopicID, op.Partition))
	losses := slices.Clone(before)
	for _, l := range withoutPartition(op.Remove) {
		if at, found := slices.BinarySearchFunc(losses, l, compareLosses); found {
			losses = slices.Delete(losses, at, at+1)
		}
	}
	for _, l := range withoutPartition(op.Add) {
		switch at, found := slices.BinarySearchFunc(losses, l, compareLosses); {
		case found:
			losses[at].Acknowledged = losses[at].Acknowledged || l.Acknowledged
		case len(losses) == MaxLosses:
			return Decision{}, NewAPIError(kerr.PolicyViolation,
				"A partition can have at most %d recorded losses. Delete its oldest records first.", MaxLosses)
		default:
			losses = slices.Insert(losses, at, l)
		}
	}
	limitBatches(losses)
	if slices.EqualFunc(before, losses, func(a, b Loss) bool { return reflect.DeepEqual(a, b) }) {
		return Decision{}, nil
	}
	topic, partition := encodeID(op.TopicID), numberKey(op.Partition)
	if len(losses) == 0 {
		return Decision{Records: []Record{lossTable.remove(topic, partition)}}, nil
	}
	return Decision{Records: []Record{lossTable.set(topic, partition, losses)}}, nil
}

// limitBatches keeps the newest storage.MaxLostBatches batches of a partition's sorted losses.
func limitBatches(losses []Loss) {
	room := storage.MaxLostBatches
	for n := len(losses) - 1; n >= 0; n-- {
		batches := losses[n].Batches
		losses[n].Batches = batches[max(len(batches)-room, 0):]
		room -= len(losses[n].Batches)
	}
}

// withoutPartition returns the stored form of losses, whose resource and key name their partition.
func withoutPartition(losses []Loss) []Loss {
	stored := slices.Clone(losses)
	for n := range stored {
		stored[n].TopicID, stored[n].Partition = TopicID{}, 0
	}
	return stored
}
