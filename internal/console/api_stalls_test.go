package console_test

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// These tests run in virtual time.

func TestGroup_a_partition_waits_only_for_the_backlog_of_its_own_member(t *testing.T) {
	withConsole(t, "orders:3", func(f *fixture) {
		const backlog = 30
		f.produce("orders", 0, slices.Repeat([]string{"a"}, backlog)...)
		f.produce("orders", 1, "b")
		f.produce("orders", 2, "c")
		for partition := range int32(3) {
			f.commit("g", "orders", partition, 0)
		}
		// Both have the same client ID. The first gets the partitions 0 and 1.
		first := f.join("g", eager(), kgo.InstanceID("first"))
		f.join("g", eager(), kgo.InstanceID("second"))
		time.Sleep(settleTime)

		f.expect("GET about", `{}`) // starts the sampling
		for offset := range int64(backlog - 1) {
			time.Sleep(time.Second)
			testkit.Check(f.t, first.CommitRecords(f.t.Context(), &kgo.Record{Topic: "orders", Offset: offset}))
		}
		f.expect("GET group?group=g", `{"list": {"rows": [{"partition": 2, "waiting": null},
			{"partition": 0, "waiting": null, "stillMillis": null}, {"partition": 1, "waiting": true, "stillMillis": null}]}}`)

		last := []*kgo.Record{{Topic: "orders", Offset: backlog - 1}, {Topic: "orders", Partition: 2}}
		testkit.Check(f.t, first.CommitRecords(f.t.Context(), last...))
		f.expect("GET groups", `{"still": 0, "rows": [{"lag": 1, "stillMillis": null}]}`)
		time.Sleep(settleTime)
		f.expect("GET groups", `{"still": 1}`)
		f.expect("GET group?group=g", `{"list": {"rows": [{"partition": 1, "waiting": null}, {}, {}]}}`)
	})
}
