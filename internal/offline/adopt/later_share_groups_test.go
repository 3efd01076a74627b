package adopt

import (
	"regexp"
	"slices"
	"testing"

	"github.com/kbroker/kbroker/internal/coord/schema"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

func recordBatch(key []byte, value string) []byte {
	var v []byte
	if value != "" {
		v = []byte(value)
	}
	return batch.NewBuilder().Append(testNow, key, v).Build()
}

func stateKey(kind int16, group, topic string) []byte {
	return schema.Key(kind, &sharePartition{group: group, topic: topicID(topic)})
}

func groupKeyOf(kind int16, group string) []byte {
	k := groupKey(group)
	return schema.Key(kind, &k)
}

// readBy is the record that lists the topics for which a share group has state.
func readBy(group string, topics ...string) []byte {
	var v sharedTopicsValue
	for _, t := range topics {
		v.initialized = append(v.initialized, sharedTopic{topicID(t), t, []int32{0}})
	}
	return recordBatch(groupKeyOf(sharedTopics, group), string(schema.Value(&v)))
}

// TestRun_share_groups_continue_with_topics_that_come_later imports two topics in two runs, while share groups continue
// to read the second one in Kafka.
func TestRun_share_groups_continue_with_topics_that_come_later(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{})
	k := newKafkaDir(t, fsys, "/kafka", 1)
	k.partition("orders", 0, 3)
	k.partition("payments", 0, 3)
	k.partition("__consumer_offsets", 0, 0, recordBatch(groupKeyOf(shareGroup, "old"), "group"),
		readBy("old", "orders", "payments"))
	k.partition("__share_group_state", 0, 0, recordBatch(stateKey(shareSnapshot, "old", "orders"), "orders 1"),
		recordBatch(stateKey(shareSnapshot, "old", "payments"), "payments 1"))
	k.stop(true)
	only := func(topic string) func(*Options) {
		return func(o *Options) { o.Topics = regexp.MustCompile("^" + topic + "$") }
	}
	if _, out, err := adoptAll(t, fsys, only("orders")); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	if e, ok := ourImage(t, fsys).ExpectedTopic("payments"); !ok || storage.TopicID(e.ID) != topicID("payments") {
		t.Errorf("payments isn't expected, so its state would be deleted: %+v, %t", e, ok)
	}

	// In Kafka the group continues, and another one starts.
	k.partition("__consumer_offsets", 0, 0, recordBatch(groupKeyOf(shareGroup, "new"), "group"), readBy("new", "payments"),
		recordBatch(groupKeyOf(classicGroup, "classic"), "group"))
	k.partition("__share_group_state", 0, 0, recordBatch(stateKey(shareSnapshot, "old", "orders"), "orders 2"),
		recordBatch(stateKey(shareUpdate, "old", "payments"), "outdated"),
		recordBatch(stateKey(shareSnapshot, "old", "payments"), "payments 2"),
		recordBatch(stateKey(shareUpdate, "old", "payments"), "payments 3"),
		recordBatch(stateKey(shareUpdate, "old", "payments"), "payments 4"),
		recordBatch(stateKey(shareSnapshot, "new", "payments"), "new 1"))
	k.stop(true)
	if _, out, err := adoptAll(t, fsys, only("payments")); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	for _, want := range []struct {
		topic  string
		key    []byte
		values []string
	}{
		{"__share_group_state", stateKey(shareSnapshot, "old", "orders"), []string{"orders 1"}},
		{"__share_group_state", stateKey(shareSnapshot, "old", "payments"), []string{"payments 1", "payments 2"}},
		{"__share_group_state", stateKey(shareUpdate, "old", "payments"), []string{"payments 3", "payments 4"}},
		{"__share_group_state", stateKey(shareSnapshot, "new", "payments"), []string{"new 1"}},
		{"__consumer_offsets", groupKeyOf(shareGroup, "old"), []string{"group"}},
		{"__consumer_offsets", groupKeyOf(shareGroup, "new"), []string{"group"}},
		{"__consumer_offsets", groupKeyOf(classicGroup, "classic"), nil},
	} {
		if is := recordsOf(t, fsys, "/ours/"+want.topic+"-0", string(want.key)); !slices.Equal(is, want.values) {
			t.Errorf("%s, %q: %q, want %q", want.topic, want.key, is, want.values)
		}
	}
	for group, want := range map[string][]string{"old": {"orders", "payments"}, "new": {"payments"}} {
		all := recordsOf(t, fsys, "/ours/__consumer_offsets-0", string(groupKeyOf(sharedTopics, group)))
		var v sharedTopicsValue
		if len(all) != 1 || schema.ReadValue([]byte(all[0]), &v) != nil {
			t.Fatalf("%s: %q", group, all)
		}
		var is []string
		for _, topic := range v.initialized {
			is = append(is, topic.name)
		}
		if !slices.Equal(is, want) {
			t.Errorf("%s has state of %v, want %v", group, is, want)
		}
	}
}
