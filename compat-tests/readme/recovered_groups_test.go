package readme

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestProcedure_deleted_topic_of_a_group_that_keeps_consuming_another(t *testing.T) {
	t.Parallel()
	for protocol, options := range map[string][]kgo.Opt{
		"classic": {kgo.Balancers(kgo.RoundRobinBalancer())}, "consumer": {kgo.ServerSideBalancer()},
	} {
		t.Run(protocol, func(t *testing.T) {
			if testing.Short() && protocol != "classic" {
				t.Skip("each promotion waits for its quiet period")
			}
			o, b := standalone(t)
			o.run("kbroker consume orders --group billing --count 1500 > /dev/null")
			o.run("kbroker topic create payments --partitions 1")
			o.run("kbroker produce payments first")
			o.backUp()
			member := testkit.ClientOf(t, b.Addr,
				append(options, kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("payments"))...)
			testkit.Check(t, member.PollFetches(testkit.Within(t, limit)).Err())
			admin := kadm.NewClient(member)
			if described := testkit.Must(admin.ListGroupsByType(t.Context(), []string{protocol})); len(described) != 1 {
				t.Fatalf("the %s groups are %v, want billing", protocol, described)
			}

			o.run("kbroker topic delete orders")
			o.follow(b, procedure(t, "backup.md", "Recovering a topic")...)
			testkit.Check(t, member.CommitUncommittedOffsets(t.Context()))
			offsets := testkit.Must(admin.FetchOffsets(t.Context(), "billing"))
			for topic, want := range map[string]int64{"orders": 1500, "payments": 1} {
				if got, _ := offsets.Lookup(topic, 0); got.At != want {
					t.Errorf("the committed offset for %s is %d, want %d", topic, got.At, want)
				}
			}
		})
	}
}
