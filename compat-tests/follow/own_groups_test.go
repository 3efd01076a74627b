package follow

import (
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestGroup_that_was_used_here_first_is_not_taken_over(t *testing.T) {
	t.Parallel()
	source, from := withOrders(t)
	b, here := linked(t, source.Addr, "orders", "--interval", "1s")
	awaitSame(from, here, "orders")

	here.commitOrders("assigned", 4)

	member := here.client(kgo.ConsumerGroup("member"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit())
	testkit.Check(t, member.CommitRecords(t.Context(), awaitRecords(t, member)[3]))
	member.Close()

	session := testkit.Must(kgo.NewGroupTransactSession(kgo.SeedBrokers(b.Addr), kgo.TransactionalID("shop"),
		kgo.ConsumerGroup("transactional"), kgo.ConsumeTopics("orders")))
	defer session.Close()
	testkit.Check(t, session.Begin())
	awaitRecords(t, session.Client())
	expect.Equal(t, "committed", testkit.Must(session.End(t.Context(), kgo.TryCommit)), true)
	session.Close()

	here.firstOffset("reset")
	resp, err := http.Post("http://"+b.HTTP+"/v1/groups/reset/offsets", "application/json",
		strings.NewReader(`{"topic": "orders", "offset": "4"}`))
	testkit.Check(t, err)
	resp.Body.Close()
	expect.Equal(t, "status of the reset", resp.StatusCode, http.StatusOK)

	here.firstOffset("joined") // it commits nothing

	from.write("orders", 0, 10)
	awaitSame(from, here, "orders")
	want := map[string]int64{"assigned": 4, "member": 4, "transactional": 10, "reset": 4, "joined": 19}
	for group := range want {
		from.commitOrders(group, 19)
	}
	offsetsHere := func() map[string]int64 {
		offsets := map[string]int64{}
		for group := range want {
			offsets[group] = here.ordersOffset(group)
		}
		return offsets
	}
	b.awaitStatus("prod", "assigned ", "member ", "transactional ", "reset ", "joined synced")
	if !expect.Equal(t, "offsets after a run at the source", offsetsHere(), want) {
		t.FailNow()
	}
	b.rejects("status prod", "assigned conflict", "member conflict", "transactional conflict", "reset conflict")

	for group := range want {
		testkit.Must(from.DeleteGroup(t.Context(), group))
	}
	b.follow("promote", "prod", "--quiet", "100ms") // it syncs the groups once more
	delete(want, "joined")
	expect.Equal(t, "offsets of the copy", len(testkit.Must(here.FetchOffsets(t.Context(), "joined"))), 0)
	expect.Equal(t, "offsets after the source has deleted the groups", offsetsHere(), want)
}
