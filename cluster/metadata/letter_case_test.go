package metadata

import (
	"encoding/json"
	"fmt"
	"testing"
)

// checkCaseCollision checks that a topic is either rejected for the case of its name or accepted.
func checkCaseCollision(t *testing.T, topic string, foldsCase bool, got *APIError, want bool) {
	t.Helper()
	what := fmt.Sprintf("creating %s with FoldsCase %v", topic, foldsCase)
	if !want {
		checkAPIError(t, what, got, nil, "")
	} else if !got.IsCaseCollision() {
		t.Errorf("%s: got the error %v, want a case collision", what, got)
	}
}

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
			checkCaseCollision(t, r.Name, folds, r.Err, folds && collides[r.Name])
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
		_, _, rejection := op.topicRecords(img, env)
		checkCaseCollision(t, op.Name, folds, rejection, folds)
	}
}

func TestIsCaseCollision_recognizes_the_rejection_of_an_older_controller(t *testing.T) {
	const sent = `{"Kafka":17,"Message":"Topic 'orders' collides with topic 'Orders': the names differ only in case, ` +
		`which the broker's file system ignores. Choose another name, or use a case-sensitive file system."}`
	var rejection APIError
	if err := json.Unmarshal([]byte(sent), &rejection); err != nil {
		t.Fatal(err)
	}

	checkCaseCollision(t, "orders", true, &rejection, true)
}
