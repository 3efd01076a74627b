package scrub

import (
	"errors"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestAnAbortInAGap_hides_no_later_transaction(t *testing.T) {
	t.Parallel()
	b := proc.Start(t)
	cl := client(t, b.Addr, kgo.TransactionalID("tx"))
	testkit.CreateTopic(t, cl, "t", 1, 1, smallSegments)
	const aborted = 2
	var surviving []string
	for i := range 8 {
		testkit.Transact(t, cl, kgo.TransactionEndTry(i != aborted), record("t", i))
		if i/2 != aborted/2 {
			surviving = append(surviving, strconv.Itoa(i))
		}
	}
	b.Stop()
	removeFiles(t, segment(t, b, "t-0", aborted/2))
	b.Restart(t)
	wantKeys(t, b.Addr, "", surviving...)
	acceptLoss(t, b)
	wantKeys(t, b.Addr, "", surviving...)
}

func TestAFetchBelowLostSegments_is_out_of_range(t *testing.T) {
	t.Parallel()
	b := proc.Start(t)
	keys := fill(t, b.Addr, "t", 1)
	b.Stop()
	removeSegment(t, segment(t, b, "t-0", 0))
	b.Restart(t)
	conn := testkit.Dial(t, b.Addr)
	testkit.Eventually(t, timeout, func() error { // the first response without an error must be final
		response := testkit.Must(testkit.Exchange(conn, testkit.ListOffsetsRequest("t", 0, -2)))
		earliest := response.(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0]
		if earliest.ErrorCode == 0 && earliest.Offset != 2 {
			t.Fatalf("the earliest offset is %d, want 2", earliest.Offset)
		}
		return kerr.ErrorForCode(earliest.ErrorCode)
	})

	cl := client(t, b.Addr, kgo.ConsumeResetOffset(kgo.NoResetOffset()),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{"t": {0: kgo.NewOffset().At(1)}}))
	if fetches := cl.PollFetches(testkit.Within(t, timeout)); !errors.Is(fetches.Err(), kerr.OffsetOutOfRange) {
		t.Errorf("a consumer at offset 1 has received %d records and the error %v, want OFFSET_OUT_OF_RANGE",
			fetches.NumRecords(), fetches.Err())
	}
	wantKeys(t, b.Addr, "", keys[2:]...)
}

func TestAnAcceptedLoss_does_not_stop_retention(t *testing.T) {
	t.Parallel()
	b := proc.Start(t, "--set", "log.retention.check.interval.ms=100", "--set", "log.initial.task.delay.ms=0")
	cl := client(t, b.Addr)
	testkit.CreateTopic(t, cl, "t", 1, 1, smallSegments, "retention.ms=-1")
	for i, r := range recordsOf(0, 7) {
		if i < 6 {
			r.Timestamp = time.Now().Add(-2 * time.Hour)
		}
		testkit.Produce(t, cl, r)
	}
	b.Stop()
	removeSegment(t, segment(t, b, "t-0", 0))
	b.Restart(t)
	acceptLoss(t, b)

	anHour := []kadm.AlterConfig{{Name: "retention.ms", Value: new("3600000")}}
	testkit.Must(kadm.NewClient(client(t, b.Addr)).AlterTopicConfigs(t.Context(), anHour, "t"))
	wantStart(t, b.Addr, 6)
}
