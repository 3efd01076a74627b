package scrub

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/base/offsetspec"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// offsetQuery is a ListOffsets request for partition t-0.
type offsetQuery struct {
	version    int16
	timestamp  int64
	maxOffsets int32
}

func (q offsetQuery) send(t *testing.T, b *proc.Broker) (offsets []int64, code int16) {
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(kmsg.ListOffsets.Int16(), q.version)
	partition := kmsg.NewListOffsetsRequestTopicPartition()
	partition.Timestamp, partition.MaxNumOffsets = q.timestamp, q.maxOffsets
	req := kmsg.NewPtrListOffsetsRequest()
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: "t",
		Partitions: []kmsg.ListOffsetsRequestTopicPartition{partition}}}

	broker := client(t, b.Addr, kgo.MaxVersions(versions)).SeedBrokers()[0]
	row := testkit.Must(req.RequestWith(t.Context(), broker)).Topics[0].Partitions[0]
	if q.version == 0 {
		return row.OldStyleOffsets, row.ErrorCode
	}
	return []int64{row.Offset}, row.ErrorCode
}

func TestEarliestOffset_waits_for_the_decision_about_missing_records_in_every_version(t *testing.T) {
	t.Parallel()
	b := proc.Start(t, "--kafka-version", "3.9", "--set", "kbroker.stop.on.data.loss=true")
	fill(t, b.Addr, "t", 1)
	b.Stop()
	removeSegment(t, segment(t, b, "t-0", 0))
	b.Restart(t)

	withStart := map[offsetQuery][]int64{
		{0, offsetspec.Earliest, 1}:      {2},
		{0, offsetspec.Latest, 2}:        {records, 2},
		{1, offsetspec.Earliest, 1}:      {2},
		{8, offsetspec.EarliestLocal, 1}: {2},
	}
	for q := range withStart {
		_, code := q.send(t, b)
		expect.ErrorCode(t, fmt.Sprintf("%+v before the decision", q), code, kerr.KafkaStorageError)
	}
	latest, _ := offsetQuery{0, offsetspec.Latest, 1}.send(t, b)
	expect.Equal(t, "the latest offset before the decision", latest, []int64{records})

	testkit.Eventually(t, timeout, func() error { return run(t, b, true, "cluster scrub --accept-loss t-0 --rate 1GiB") })
	for q, want := range withStart {
		got, code := q.send(t, b)
		expect.ErrorCode(t, fmt.Sprintf("%+v after the decision", q), code, nil)
		expect.Equal(t, fmt.Sprintf("offsets of %+v after the decision", q), got, want)
	}
}
