package scrub

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

// copyPast makes b's log a copy of the leader's from a time when the offsets were lost. With a placeholder, they were
// the end of the leader's log.
func (b *broker) copyPast(t *testing.T, leader *broker, lost storage.OffsetRange, placeholder bool) {
	t.Helper()
	testkit.Check(t, b.log.TruncateTo(lost.Start))
	if placeholder {
		testkit.Must(b.log.AppendAsFollower(1, testkit.Must(leader.log.Placeholder(lost.End-1).Copy())))
	}
	for next, end := lost.End, leader.log.LogEndOffset(); next < end; next = b.log.LogEndOffset() {
		found := testkit.Must(leader.log.ReadIntact(storage.OffsetRange{Start: next, End: end}, probeBytes))
		testkit.Must(b.log.AppendAsFollower(1, found.Records))
	}
}

func (b *broker) countRecords() (n int32) {
	for next, end := int64(0), b.log.LogEndOffset(); next < end; {
		found := testkit.Must(b.log.ReadIntact(storage.OffsetRange{Start: next, End: end}, probeBytes))
		for h := range batch.EachHeader(found.Records) {
			n += h.NumRecords
		}
		next = found.Covers.End
	}
	return n
}

func TestLoss_is_over_once_a_replica_that_has_copied_the_gap_has_the_records(t *testing.T) {
	for name, c := range map[string]struct{ placeholder, compacted, acknowledged bool }{
		"in the middle of a segment": {},
		"with a placeholder":         {placeholder: true},
		"in a compacted topic":       {compacted: true},
		"after its acknowledgement":  {acknowledged: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				brokers := startBrokers(t, 2, 0)
				leader, follower := brokers[0], brokers[1]
				leader.leads.Store(true)
				loss := storage.Loss{OffsetRange: storage.OffsetRange{Start: 5, End: 8}, Acknowledged: c.acknowledged}
				follower.copyPast(t, leader, loss.OffsetRange, c.placeholder)
				for _, b := range brokers {
					cfg := b.log.Config()
					cfg.Compact = c.compacted
					b.log.SetConfig(cfg)
					b.log.Integrity().SetLosses([]storage.Loss{loss})
					b.down.Store(true)
				}
				wantRecorded := func(when string, want ...storage.Loss) {
					t.Helper()
					time.Sleep(3 * maxRepairBackoff)
					expect.RequireEqual(t, "recorded losses "+when, leader.log.Integrity().Losses(), want, cmpopts.EquateEmpty())
				}

				wantRecorded("while the follower doesn't respond", loss)
				follower.down.Store(false)
				wantRecorded("while the follower can't ask the leader", loss)
				leader.down.Store(false)
				wantRecorded("in the end")
				expect.Equal(t, "follower's records, against the leader's", follower.countRecords(), leader.countRecords())
				if follower.log.Integrity().NeedsRepair() {
					t.Errorf("follower's damage: got %v, want none", follower.log.Integrity().Damaged())
				}
			})
		})
	}
}
