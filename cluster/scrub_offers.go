package cluster

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/cluster/scrub"
	"github.com/kbroker/kbroker/storage"
)

// OfferRepair passes an offer to the scrubber of the broker that it names.
func (n *Node) OfferRepair(ctx context.Context, offer scrub.Offer) (scrub.OfferProgress, error) {
	progress, err := callScrubber[scrub.OfferProgress](ctx, n, offer.Broker, scrubCall{Offer: &offer})

	// An older broker ignores the offer, and responds with its list of damaged replicas, or with null.
	_, gotList := errors.AsType[*json.UnmarshalTypeError](err)
	gotNull := err == nil && progress.ID == ""
	if gotList || gotNull {
		return progress, scrub.ErrUnsupported
	}
	return progress, err
}

func (n *Node) serveOffer(offer scrub.Offer) (scrub.OfferProgress, error) {
	tp, _ := storage.ParsePartitionDir(offer.Partition)
	p, err := n.Partition(tp.Topic, tp.Partition)
	if err != nil {
		return scrub.OfferProgress{}, replica.ErrUnknownTopicOrPartition
	}
	return n.scrubber.Offer(p, offer)
}
