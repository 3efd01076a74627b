package metadata

import "testing"

func TestCreateTopics_rejects_names_that_differ_only_in_case_if_the_file_system_ignores_it(t *testing.T) {
	topics := func(names ...string) (op CreateTopics) {
		for _, name := range names {
			op.Topics = append(op.Topics, NewTopic{Name: name, Partitions: 1, ReplicationFactor: 1})
		}
		return op
	}
	collides := map[string]bool{"orders": true, "bill": true, "__CLUSTER_METADATA": true, "__Consumer_offsets": true}
	for _, folds := range []bool{true, false} {
		env := adminEnv()
		env.FoldsCase = folds
		_, img := decideAt[[]CreatedTopic](t, adminImage(t, 1), env, topics("Orders"))
		results, _ := decideAt[[]CreatedTopic](t, img, env,
			topics("orders", "Bill", "bill", "__CLUSTER_METADATA", "__Consumer_offsets", ConsumerOffsetsTopic))
		for _, r := range results {
			if want := folds && collides[r.Name]; r.Err.IsCaseCollision() != want || (r.Err != nil) != want {
				t.Errorf("ignoring case: %v; %s: %v", folds, r.Name, r.Err)
			}
		}
	}
}

func TestAttachRemoteLogs_creates_no_topic_that_would_share_a_directory(t *testing.T) {
	for _, folds := range []bool{true, false} {
		env := adminEnv()
		env.FoldsCase = folds
		_, img := decideAt[[]CreatedTopic](t, adminImage(t, 1), env,
			CreateTopics{Topics: []NewTopic{{Name: "Orders", Partitions: 1, ReplicationFactor: 1}}})
		op := AttachRemoteLogs{TopicID: TopicID{9, 9}, Name: "orders", Partitions: 1, ReplicationFactor: 1}
		if _, _, r := op.topicRecords(img, env); r.IsCaseCollision() != folds || (r != nil) != folds {
			t.Errorf("ignoring case: %v; %v", folds, r)
		}
	}
}
