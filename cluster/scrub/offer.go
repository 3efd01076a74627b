package scrub

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/kbroker/kbroker/storage"
)

// A backup is a copy that the broker can't reach, so a command offers it. The repair then runs as with any other
// copy, but each of its reads is the response to one Offer, and gets its records from the next.

const (
	// offerPollWait is how long a call of Scrubber.Offer waits for the repair's next read, or for its end.
	offerPollWait = 2 * time.Second
	// offerReadTimeout is how long the repair waits for the records. Other repairs wait too, and so does closing the log.
	offerReadTimeout = 30 * time.Second
)

var (
	errOfferBusy      = errors.New("another repair from a backup is running; retry when it has ended")
	errOfferForgotten = errors.New("the repair was interrupted; run the command again")
	errOfferAbandoned = errors.New("the command didn't send the records in time")
)

// Offer starts the repair of a replica from a backup, or keeps it going.
type Offer struct {
	// ID identifies the repair. The caller chooses it at random.
	ID string `json:"id"`
	// Broker and Partition identify the replica, as in Damage.
	Broker    int32  `json:"broker"`
	Partition string `json:"partition"`
	// TopicID and Offsets describe the backup's copy of the partition. The ID is formatted by storage.FormatID.
	TopicID string              `json:"topicId"`
	Offsets storage.OffsetRange `json:"offsets"`
	// Reply answers OfferProgress.Wanted of the previous call.
	Reply *OfferReply `json:"reply,omitempty"`
}

// OfferReply is the result of a Source.Read on the backup.
type OfferReply struct {
	Found storage.IntactRecords `json:"found"`
	Error string                `json:"error,omitempty"`
}

// OfferProgress is the response to an Offer. If neither Wanted nor Done is set, the caller repeats it without a Reply.
type OfferProgress struct {
	// ID repeats Offer.ID. A broker that doesn't know offers leaves it empty.
	ID     string               `json:"id"`
	Wanted *storage.OffsetRange `json:"wanted,omitempty"`
	// Done is true once the repair has ended. Only then are the other fields set.
	Done     bool                  `json:"done,omitempty"`
	Repaired []storage.OffsetRange `json:"repaired,omitempty"`
	// Error is why damage is left, such as ErrNoCopy. It is empty if the log is intact.
	Error string `json:"error,omitempty"`
}

// offeredRepair is a repair from a backup.
type offeredRepair struct {
	offer   Offer
	replica Replica
	wanted  chan storage.OffsetRange
	replies chan OfferReply
	// done is closed once result is set.
	done   chan struct{}
	result OfferProgress
}

// offers holds the latest repair from a backup. One runs at a time.
type offers struct {
	mu     sync.Mutex
	latest *offeredRepair
	// started passes a new repair to runOffers.
	started chan *offeredRepair
}

func newOffers() *offers { return &offers{started: make(chan *offeredRepair, 1)} }

// find returns the repair that an offer continues, or starts one.
func (q *offers) find(r Replica, offer Offer) (*offeredRepair, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	switch latest := q.latest; {
	case latest != nil && latest.offer.ID == offer.ID:
		return latest, nil
	case offer.Reply != nil:
		return nil, errOfferForgotten
	case latest != nil && !latest.isDone():
		return nil, errOfferBusy
	}
	q.latest = &offeredRepair{offer: offer, replica: r, wanted: make(chan storage.OffsetRange),
		replies: make(chan OfferReply, 1), done: make(chan struct{})}
	q.started <- q.latest // never blocks: the previous repair has been received, because it is done
	return q.latest, nil
}

func (o *offeredRepair) isDone() bool {
	select {
	case <-o.done:
		return true
	default:
		return false
	}
}

// Offer passes an offer to the repair of a replica, and returns what the repair needs next.
func (s *Scrubber) Offer(r Replica, offer Offer) (OfferProgress, error) {
	o, err := s.offers.find(r, offer)
	if err != nil {
		return OfferProgress{}, err
	}
	if offer.Reply != nil {
		select {
		case o.replies <- *offer.Reply:
		default: // nothing was asked for
		}
	}
	select {
	case wanted := <-o.wanted:
		return OfferProgress{ID: offer.ID, Wanted: &wanted}, nil
	case <-o.done:
		return o.result, nil
	case <-time.After(offerPollWait):
		return OfferProgress{ID: offer.ID}, nil
	}
}

// read is the backup's Source.Read.
func (o *offeredRepair) read(ctx context.Context, wanted storage.OffsetRange) (storage.IntactRecords, error) {
	if !reachesBackup(wanted, o.offer.Offsets) {
		return storage.IntactRecords{}, nil
	}
	ctx, cancel := context.WithTimeoutCause(ctx, offerReadTimeout, errOfferAbandoned)
	defer cancel()
	select {
	case o.wanted <- wanted:
	case <-ctx.Done():
		return storage.IntactRecords{}, context.Cause(ctx)
	}
	select {
	case reply := <-o.replies:
		if reply.Error != "" {
			return storage.IntactRecords{}, errors.New(reply.Error)
		}
		return reply.Found, nil
	case <-ctx.Done():
		return storage.IntactRecords{}, context.Cause(ctx)
	}
}

func (s *Scrubber) runOffers(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case o := <-s.offers.started:
			repaired, err := s.repairFromOffer(ctx, o)
			o.result = OfferProgress{ID: o.offer.ID, Done: true, Repaired: listedRanges(repaired)}
			if err != nil {
				o.result.Error = err.Error()
			}
			close(o.done)
		}
	}
}

// reachesBackup reports whether offsets overlap those of a backup, or surround the place of one without records.
func reachesBackup(offsets, backup storage.OffsetRange) bool {
	return offsets.Start < backup.End && backup.Start < offsets.End
}

// repairFromOffer returns the offsets that the backup has repaired, and why damage is left.
func (s *Scrubber) repairFromOffer(ctx context.Context, o *offeredRepair) (storage.OffsetSet, error) {
	r, l := o.replica, onlineLog(o.replica)
	switch {
	case l == nil:
		return nil, errors.New("the log is offline")
	case !l.Integrity().NeedsRepair():
		return nil, nil
	case o.offer.TopicID != storage.FormatID(storage.TopicID(r.TopicID())):
		return nil, errOtherTopic
	case errors.Is(s.failure(l), errDeferred):
		return nil, errDeferred
	}

	before := l.Integrity().Damaged()
	inBackup := func(damaged storage.OffsetRange) bool { return reachesBackup(damaged, o.offer.Offsets) }
	if !slices.ContainsFunc(before, inBackup) {
		return nil, ErrNoCopy
	}
	// A backup is never in sync, so the repair also requires exactly the leader epochs that the log has recorded.
	source := Source{Name: "the backup", Read: o.read}
	if err := checkSameHistory(ctx, l, source, o.offer.Offsets); err != nil {
		return nil, err
	}

	s.repairMu.Lock()
	defer s.repairMu.Unlock()
	err := Attempt{Log: l, Sources: []Source{source}, NowMillis: s.cfg.NowMillis(),
		Throttle: func(bytes int) error { return s.urgent.wait(ctx, bytes) }}.Run(ctx)
	r.DamageChanged()
	if err == nil {
		s.reportRepaired(r, before)
	}
	return before.Minus(l.Integrity().Damaged()), err
}
