package replica_test

import (
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestReadContinuesInTheTierIfLocalRetentionOvertakesIt(t *testing.T) {
	withRemoteRecords(t, []int64{10, 20}, func(t *testing.T, n *tieredNode) {
		testkit.Must(n.p.Append(request(1, records(30))))
		n.upload(0, 20)
		// A read looks at the clock after it has loaded the offsets, and before it reads the local log.
		now := n.host.NowMillis
		n.host.NowMillis = func() int64 {
			n.host.NowMillis = now
			n.p.ApplyLocalRetention(1000, 3)
			return now()
		}
		got, err := released(n.p.ReadWait(t.Context(), consumerRead(1)))
		testkit.Check(t, err)
		expect.Equal(t, "local log start offset", n.p.LocalLogStartOffset(), 2)
		expect.Equal(t, "next offset after the read", got.Records.Next, 2)
	})
}

// KAFKA-15388: a topic that was compacted before may have no records at the end of the tier.
func TestReadCrossesAGapBetweenTheTiers(t *testing.T) {
	withRemoteRecords(t, []int64{10, 20, 30}, func(t *testing.T, n *tieredNode) {
		n.remote.Segments = n.remote.Segments[:1]
		n.publish()
		got := testkit.Must(released(n.p.ReadWait(t.Context(), consumerRead(1))))
		expect.Equal(t, "bytes read", got.Records.Bytes, batchBytes)
		expect.Equal(t, "next offset after the read", got.Records.Next, 3)
	})
}
