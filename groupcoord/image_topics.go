package groupcoord

import (
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/config"
)

// ImageTopics returns a Topics that is backed by the latest metadata image and by the node's static config.
func ImageTopics(image func() *metadata.Image, static *config.Static, nodeID int32) Topics {
	return imageTopics{image, static, nodeID}
}

type imageTopics struct {
	image  func() *metadata.Image
	static *config.Static
	nodeID int32
}

func (t imageTopics) TopicByName(name string) (id [16]byte, partitions int32, ok bool) {
	topic := t.image().Topic(name)
	if topic == nil {
		return id, 0, false
	}
	return topic.ID, int32(len(topic.Partitions)), true
}

func (t imageTopics) TopicByID(id [16]byte) (string, bool) {
	topic := t.image().TopicByID(id)
	if topic == nil {
		return "", false
	}
	return topic.Name, true
}

func (t imageTopics) Racks(id [16]byte, partition int32) []string {
	meta := t.image()
	topic := meta.TopicByID(id)
	if topic == nil || int(partition) >= len(topic.Partitions) {
		return nil
	}
	var racks []string
	for _, node := range topic.Partitions[partition].Replicas {
		if b := meta.Broker(node); b != nil && b.Rack != nil {
			racks = append(racks, *b.Rack)
		}
	}
	return racks
}

func (t imageTopics) TopicNames() []string { return t.image().TopicNames() }

func (t imageTopics) TopicsVersion() uint64 { return t.image().TopicsIndex }

func (t imageTopics) Expected(name string) (metadata.ExpectedTopic, bool) {
	return t.image().ExpectedTopic(name)
}

func (t imageTopics) GroupSettings(group string) config.Layers {
	return t.image().GroupLayers(t.static, t.nodeID, group)
}
