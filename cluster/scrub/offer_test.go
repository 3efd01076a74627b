package scrub

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
)

// damagedWithBackup returns an only replica with a corrupt segment, and a copy of its log from before.
func damagedWithBackup(t *testing.T) (*broker, *storage.Log) {
	b, backup := startBrokers(t, 1, 0)[0], startBrokers(t, 1, 0)[0]
	b.corrupt(t, 1)
	runPass(t, []*broker{b}, Step{ID: "pass"})
	return b, backup.log
}

func offerOf(id string, to *broker, backup *storage.Log) Offer {
	return Offer{ID: id, TopicID: storage.FormatID(storage.TopicID(to.TopicID())),
		Offsets: storage.OffsetRange{End: backup.LogEndOffset()}}
}

// serve drives an offer as the command does.
func serve(b *broker, offer Offer, backup *storage.Log) OfferProgress {
	for {
		next := testkit.Must(b.Offer(b, offer))
		if next.Done {
			return next
		}
		offer.Reply = nil
		if next.Wanted != nil {
			offer.Reply = &OfferReply{Found: testkit.Must(backup.ReadIntact(*next.Wanted, 1))}
		}
	}
}

func TestOffer_that_is_abandoned_makes_way_for_the_next(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, backup := damagedWithBackup(t)
		testkit.Must(b.Offer(b, offerOf("killed", b, backup)))
		second := offerOf("second", b, backup)
		_, err := b.Offer(b, second)
		expect.ErrorIs(t, "concurrent offer", err, errOfferBusy)
		time.Sleep(offerReadTimeout + tick/2)

		result := serve(b, second, backup)
		want := storage.OffsetRange{Start: batchesPerSegment, End: batchesPerSegment + 1}
		expect.Equal(t, "error of the second offer", result.Error, "")
		expect.Equal(t, "repaired offsets", result.Repaired, []storage.OffsetRange{want})
		expect.Equal(t, "whether the segment is repaired", b.intact(1), true)
	})
}

func TestOffer_rejects_records_for_a_repair_that_it_does_not_know(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, backup := damagedWithBackup(t)
		offer := offerOf("before a restart", b, backup)
		offer.Reply = &OfferReply{}
		_, err := b.Offer(b, offer)
		expect.ErrorIs(t, "offer with an unrequested reply", err, errOfferForgotten)
	})
}
