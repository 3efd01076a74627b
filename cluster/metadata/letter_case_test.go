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
