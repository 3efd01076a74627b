package backup

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// work reads as a member of the share group up to an offset, and returns the offsets that it got. What verdicts doesn't
// name is accepted.
func work(t *testing.T, addrs string, last int64, verdicts map[int64]kgo.AckStatus) (got []int64) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	cl := client(t, addrs, kgo.ConsumeTopics("jobs"), kgo.ShareGroup("workers"), kgo.FetchMaxWait(100*time.Millisecond))
	defer cl.Close()
	for !slices.Contains(got, last) {
		fetches := cl.PollFetches(ctx)
		testkit.Check(t, ctx.Err())
		for _, r := range fetches.Records() {
			verdict, named := verdicts[r.Offset]
			if got = append(got, r.Offset); !named {
				verdict = kgo.AckAccept
			}
			cl.MarkAcks(verdict, r)
		}
	}
	testkit.Check(t, cl.FlushAcks(ctx))
	slices.Sort(got)
	return got
}

// addJobs writes n records as one batch.
func addJobs(t *testing.T, addrs string, n int) {
	t.Helper()
	cl := client(t, addrs, kgo.ManualFlushing())
	first := kgo.AbortingFirstErrPromise(cl)
	for range n {
		cl.Produce(t.Context(), &kgo.Record{Topic: "jobs", Value: []byte("job")}, first.Promise())
	}
	testkit.Check(t, cl.Flush(t.Context()))
	testkit.Check(t, first.Err())
}

func TestShareGroupsGoOnWhereTheyWere(t *testing.T) {
	t.Parallel()
	c := proc.StartCluster(t, proc.ClusterConfig{Nodes: 3, Args: append(flags(),
		"--set", "share.coordinator.state.topic.num.partitions=3", "--set", "group.share.heartbeat.interval.ms=200",
		"--set", "group.share.min.heartbeat.interval.ms=200")})
	cl, store := client(t, c.Addrs()), t.TempDir()
	testkit.CreateTopic(t, cl, "jobs", 1, 3)
	fromStart := kmsg.NewPtrIncrementalAlterConfigsRequest()
	fromStart.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "workers",
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
			{Name: "share.auto.offset.reset", Value: new("earliest")}},
	}}
	testkit.Check(t, kerr.ErrorForCode(testkit.Must(fromStart.RequestWith(t.Context(), cl)).Resources[0].ErrorCode))
	addJobs(t, c.Addrs(), 10)
	work(t, c.Addrs(), 9, map[int64]kgo.AckStatus{3: kgo.AckRelease, 5: kgo.AckReject, 7: kgo.AckRelease})
	run(t, "backup", store, "--http", c.Nodes[0].HTTP)

	alone := restored(t, store, "--standalone")
	addJobs(t, alone.Addr, 1)
	if got := fmt.Sprint(work(t, alone.Addr, 10, nil)); got != "[3 7 10]" {
		t.Errorf("the restored group gets the offsets %s, want those that were released, and the new one", got)
	}
}
