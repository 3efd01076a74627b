package native_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

func TestGroup_lag_is_never_negative(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1))
	b.ProduceText(t, "orders", "one")
	beyondEnd := kadm.Offsets{}
	beyondEnd.AddOffset("orders", 0, 7, -1)
	testkit.Check(t, kadm.NewClient(testkit.ClientOf(t, b.Addr())).CommitAllOffsets(t.Context(), "billing", beyondEnd))
	shell{t, b.Addr()}.want("", "group show billing --json", `"members":0,"lag":0`)
}

func TestCommands_do_not_count_an_unavailable_partition_as_empty(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 2))
	s := shell{t, b.Addr()}
	s.want("", "group move billing orders --create --json", `"members":0,"lag":0`)
	b.Fail(t, kbrokertest.Fault{API: "ListOffsets", Topic: "orders", Partition: new(int32(1)),
		Error: "UNKNOWN_SERVER_ERROR", Times: kbrokertest.Always})
	s.want("", "group show billing --json", `"members":0,"lag":-1`)
	s.want("", "group", "unknown")
	s.want("", "topic --json", `"records":-1`)
	s.want("", "topic show orders", "unknown")
	s.rejected("group move billing orders --to end", "cannot list the offsets of partition 1")
}

func TestCommands_show_the_rest_if_a_partition_has_no_leader(t *testing.T) {
	t.Parallel()
	c := kbrokertest.StartCluster(t, 3)
	s := shell{t, c.Addr(1)}
	c.CreateTopics(t, kbrokertest.NewTopic{Name: "orders", Partitions: 3, Replicas: 1},
		kbrokertest.NewTopic{Name: "users", Partitions: 1, Replicas: 3})
	c.ProduceText(t, "users", "one")
	c.SetOffsets(t, "billing", kbrokertest.NewOffset{Topic: "orders", Offset: "0"},
		kbrokertest.NewOffset{Topic: "users", Offset: "0"})
	c.Stop(3)
	testkit.Eventually(t, 20*time.Second, func() error {
		if out, err := s.run("", "topic", "describe", "orders", "--json"); !strings.Contains(out, `"leader":-1`) {
			return fmt.Errorf("topic describe: got %q and the error %q, want no leader", out, fmt.Sprint(err))
		}
		return nil
	})

	s.want("", "topic --json", `"replicas":1,"records":-1`, `"replicas":3,"records":1`)
	s.want("", "topic describe orders --json", `"endOffset":-1`, `"endOffset":0`)
	s.want("", "group", "billing", "unknown")
	s.want("", "group describe billing --json", `"endOffset":-1,"lag":-1`, `"endOffset":1,"lag":1`)
	s.rejected("group reset-offsets billing users orders --to end", "it has no leader")
	s.want("", "group describe billing --json", `"endOffset":1,"lag":1`)
	s.want("", "group reset-offsets billing users --to end --json", `"endOffset":1,"lag":0`)
}

func TestConsume_accepts_days(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1))
	b.ProduceText(t, "orders", "one")
	shell{t, b.Addr()}.prints("consume orders --from 7d --timeout 1d", "one\n")
}

func TestGroup_a_share_group_has_the_same_lag_everywhere(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1), kbrokertest.Flag("http", "127.0.0.1:0"))
	s := shell{t, b.Addr()}
	b.ProduceText(t, "orders", "one", "two", "three")
	b.SetShareOffsets(t, "workers", kbrokertest.NewOffset{Topic: "orders", Offset: "1"})
	s.want("", "group describe workers", "Group workers: Empty, 0 members, lag 2.")
	s.want("", "group", "workers  share")
	s.rejected("group reset-offsets workers orders --to start", "share group workers")
	if all := b.Groups(t); len(all) != 1 || all[0].Lag != 2 {
		t.Errorf("the control API has %+v", all)
	}
	_, metrics := testkit.HTTP(t, "GET", "http://"+b.HTTPAddr()+"/metrics", "")
	if !strings.Contains(metrics, `kafka_consumergroup_lag_sum{consumergroup="workers",topic="orders"} 2`) {
		t.Errorf("the metrics are\n%s", metrics)
	}
	s.want("", "group delete workers", "Deleted group workers.")
}

func TestCommands_after_an_aborted_transaction(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1))
	s := shell{t, b.Addr()}
	b.ProduceAborted(t, "orders", kbrokertest.NewRecord{Value: []byte("aborted")})
	b.ProduceText(t, "orders", "one")
	s.want("", "group move billing orders --create", "lag 3.")
	if g := b.GroupInfo(t, "billing"); g.OffsetLag != 3 || g.Partitions[0].OffsetLag != 3 || g.Lag != 1 {
		t.Errorf("the control API has %+v", g)
	}
	s.prints("consume orders", "aborted\none\n")
	if warnings := b.Warnings(t); len(warnings) > 0 {
		t.Errorf("kbroker consume causes %+v", warnings)
	}
}

func TestGroupDescribe_does_not_use_up_a_scenario(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 2))
	s := shell{t, b.Addr()}
	b.StartScenario(t, kbrokertest.Scenario{Name: kbrokertest.LatePartition})
	for partition := range int32(2) {
		b.Produce(t, "orders", kbrokertest.NewRecord{Partition: &partition, Value: []byte("one")})
	}
	s.want("", "group move billing orders --create", "lag 2.")
	before := b.Scenarios(t)
	for range 4 {
		s.want("", "group describe billing", "orders")
	}
	expect.Equal(t, "the scenario", b.Scenarios(t), before)
}

// If the group had fetched the last record, its offset would be off by one.
func TestGroupDescribe_causes_no_warning_about_the_commits_of_a_group(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1), kbrokertest.Flag("http", "127.0.0.1:0"))
	s := shell{t, b.Addr()}
	b.ProduceText(t, "orders", "one")
	s.want("", "consume orders --group billing", "one")
	b.ProduceText(t, "orders", "two")
	s.want("", "group describe billing", "orders")

	status, _ := testkit.HTTP(t, http.MethodGet, "http://"+b.HTTPAddr()+"/v1/wait?group=billing&lag=0&timeout=1ms", "")
	expect.Equal(t, "status of the wait", status, http.StatusGatewayTimeout)
	expect.Equal(t, "warnings", b.Warnings(t), []kbrokertest.Warning{})
}
