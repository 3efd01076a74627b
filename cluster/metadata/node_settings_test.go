package metadata_test

import (
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/testutil/expect"
)

// changingNode is node 1, whose metadata a test changes.
type changingNode struct {
	metadata.NodeSettings
	t           testing.TB
	img         *metadata.Image
	subscribers []func(metadata.Delta, *metadata.Image)
}

func newChangingNode(t testing.TB, static *config.Static, records ...metadata.Record) *changingNode {
	n := &changingNode{t: t, img: metadatatest.Image(t, 2, records...)}
	n.NodeSettings = metadata.NodeSettings{NodeID: 1, Static: static,
		Subscribe: func(fn func(metadata.Delta, *metadata.Image)) {
			n.subscribers = append(n.subscribers, fn)
			fn(n.img.FullDelta(), n.img)
		}}
	return n
}

func (n *changingNode) apply(records ...metadata.Record) {
	var d metadata.Delta
	n.img, d = metadatatest.Apply(n.t, n.img, records...)
	for _, fn := range n.subscribers {
		fn(d, n.img)
	}
}

// setting returns the record that sets a value, or removes it if the value is empty.
func setting(kind int8, name, key, value string) metadata.Record {
	r := metadata.ConfigRecord{Resource: metadata.ConfigResource{Type: kind, Name: name}, Key: key}
	if value != "" {
		r.Value = &value
	}
	return r
}

func TestTopicSetting_follows_every_layer(t *testing.T) {
	const ofTopic, ofBroker = "max.message.bytes", "message.max.bytes"
	topic := func(name, value string) metadata.Record { return setting(metadata.ResourceTopic, name, ofTopic, value) }
	broker := func(id, value string) metadata.Record { return setting(metadata.ResourceBroker, id, ofBroker, value) }
	n := newChangingNode(t, metadatatest.Static(t, ofBroker, "1"), append(metadatatest.TopicRecords("a", 1, 1),
		topic("a", "2"))...)
	s := metadata.NewTopicSetting(n.NodeSettings, ofTopic, config.Layers.Int)
	for _, step := range []struct {
		name    string
		records []metadata.Record
		a, b    int
	}{
		{"what was set before", metadatatest.TopicRecords("b", 2, 1), 2, 1},
		{"set for the cluster", []metadata.Record{broker("", "3")}, 2, 3},
		{"set for another broker", []metadata.Record{broker("2", "4")}, 2, 3},
		{"set for this broker and a topic at once", []metadata.Record{broker("1", "5"), topic("a", "6")}, 6, 5},
		{"another setting", []metadata.Record{setting(metadata.ResourceTopic, "b", "retention.ms", "7")}, 6, 5},
		{"moved to another topic", []metadata.Record{topic("a", ""), topic("b", "8")}, 5, 8},
		{"a new topic of the same name", append([]metadata.Record{metadata.RemoveTopicRecord{ID: metadatatest.ID(2)}},
			metadatatest.TopicRecords("b", 3, 1)...), 5, 5},
		{"removed for all brokers", []metadata.Record{broker("1", ""), broker("", "")}, 1, 1},
	} {
		n.apply(step.records...)
		expect.Equal(t, step.name+": value of topic a", s.Of("a"), step.a)
		expect.Equal(t, step.name+": value of topic b", s.Of("b"), step.b)
	}
}

func TestNodeSettings_report_only_changes_that_concern_the_node(t *testing.T) {
	const name = "max.connections"
	n := newChangingNode(t, nil, metadatatest.TopicRecords("1", 1, 1)...)
	var reported []string
	n.OnChange(func(l config.Layers) { reported = append(reported, l.Effective(config.Broker, name)) })

	n.apply(setting(metadata.ResourceBroker, "", name, "10"))
	n.apply(setting(metadata.ResourceBroker, "2", name, "20"))
	n.apply(setting(metadata.ResourceTopic, "1", "retention.ms", "30"))
	n.apply(setting(metadata.ResourceBroker, "1", name, "40"), setting(metadata.ResourceBroker, "", name, "50"))
	expect.Equal(t, "values reported to OnChange", reported, []string{"10", "40"})
}
