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
	return schema.Key(kind, &schema.ShareKey{Group: group, TopicID: topicID(topic)})
}

func groupKeyOf(kind int16, group string) []byte {
	return schema.Key(kind, &schema.GroupKey{Kind: kind, Group: group})
}

// readBy is the record that lists the topics for which a share group has state.
func readBy(group string, topics ...string) []byte {
	var v schema.ShareInitialized
	for _, t := range topics {
		v.Initialized = append(v.Initialized, schema.SharedTopic{ID: topicID(t), Name: t, Partitions: []int32{0}})
	}
	return recordBatch(groupKeyOf(schema.KindShareInitialized, group), string(schema.Value(&v)))
}

// TestRun_share_groups_continue_with_topics_that_come_later imports two topics in two runs, while share groups continue
// to read the second one in Kafka.
func TestRun_share_groups_continue_with_topics_that_come_later(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{})
	k := newKafkaDir(t, fsys, "/kafka", 1)
	k.partition("orders", 0, 3)
	k.partition("payments", 0, 3)
	k.partition("__consumer_offsets", 0, 0, recordBatch(groupKeyOf(schema.KindShareMetadata, "old"), "group"),
		readBy("old", "orders", "payments"))
	k.partition("__share_group_state", 0, 0,
		recordBatch(stateKey(schema.KindShareSnapshot, "old", "orders"), "orders 1"),
		recordBatch(stateKey(schema.KindShareSnapshot, "old", "payments"), "payments 1"))
	k.stop(true)
	only := func(topic string) func(*Options) {
		return func(o *Options) { o.Topics = regexp.MustCompile("^" + topic + "$") }
	}
	if _, out, err := adoptAll(t, fsys, only("orders")); err != nil {
		t.Fatalf("adopting orders: %v\n%s", err, out)
	}
	if e, ok := ourImage(t, fsys).ExpectedTopic("payments"); !ok || storage.TopicID(e.ID) != topicID("payments") {
		t.Errorf("payments isn't expected, so its state would be deleted: %+v, %t", e, ok)
	}

	// In Kafka the group continues, and another one starts.
	k.partition("__consumer_offsets", 0, 0, recordBatch(groupKeyOf(schema.KindShareMetadata, "new"), "group"),
		readBy("new", "payments"), recordBatch(groupKeyOf(schema.KindGroupMetadata, "classic"), "group"))
	k.partition("__share_group_state", 0, 0,
		recordBatch(stateKey(schema.KindShareSnapshot, "old", "orders"), "orders 2"),
		recordBatch(stateKey(schema.KindShareUpdate, "old", "payments"), "outdated"),
		recordBatch(stateKey(schema.KindShareSnapshot, "old", "payments"), "payments 2"),
		recordBatch(stateKey(schema.KindShareUpdate, "old", "payments"), "payments 3"),
		recordBatch(stateKey(schema.KindShareUpdate, "old", "payments"), "payments 4"),
		recordBatch(stateKey(schema.KindShareSnapshot, "new", "payments"), "new 1"))
	k.stop(true)
	if _, out, err := adoptAll(t, fsys, only("payments")); err != nil {
		t.Fatalf("adopting payments later: %v\n%s", err, out)
	}
	for _, want := range []struct {
		topic  string
		key    []byte
		values []string
	}{
		{"__share_group_state", stateKey(schema.KindShareSnapshot, "old", "orders"), []string{"orders 1"}},
		{"__share_group_state", stateKey(schema.KindShareSnapshot, "old", "payments"),
			[]string{"payments 1", "payments 2"}},
		{"__share_group_state", stateKey(schema.KindShareUpdate, "old", "payments"),
			[]string{"payments 3", "payments 4"}},
		{"__share_group_state", stateKey(schema.KindShareSnapshot, "new", "payments"), []string{"new 1"}},
		{"__consumer_offsets", groupKeyOf(schema.KindShareMetadata, "old"), []string{"group"}},
		{"__consumer_offsets", groupKeyOf(schema.KindShareMetadata, "new"), []string{"group"}},
		{"__consumer_offsets", groupKeyOf(schema.KindGroupMetadata, "classic"), nil},
	} {
		if is := recordsOf(t, fsys, "/ours/"+want.topic+"-0", string(want.key)); !slices.Equal(is, want.values) {
			t.Errorf("%s, %q: %q, want %q", want.topic, want.key, is, want.values)
		}
	}
	for group, want := range map[string][]string{"old": {"orders", "payments"}, "new": {"payments"}} {
		key := groupKeyOf(schema.KindShareInitialized, group)
		all := recordsOf(t, fsys, "/ours/__consumer_offsets-0", string(key))
		var v schema.ShareInitialized
		if len(all) != 1 || schema.ReadValue([]byte(all[0]), &v) != nil {
			t.Fatalf("the initialization records of share group %s: got %q, want one that can be decoded", group, all)
		}
		var is []string
		for _, topic := range v.Initialized {
			is = append(is, topic.Name)
		}
		if !slices.Equal(is, want) {
			t.Errorf("%s has state of %v, want %v", group, is, want)
		}
	}
}
