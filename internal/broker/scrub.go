package broker

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/kbroker/kbroker/cluster/scrub"
	"github.com/kbroker/kbroker/internal/httpapi"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

// BootID returns an ID that changes with each boot of the operating system, or "" if the system has none.
func BootID() string { return bootID() }

// diskBootID is BootID, except for an in-memory broker, whose unsynced bytes don't depend on the operating system.
func (s *state) diskBootID() string {
	if !vfs.OnDisk(s.fs) {
		return ""
	}
	return bootID()
}

// scrubAPI implements httpapi.Scrub.
type scrubAPI struct{ b *Broker }

func (s scrubAPI) Stats() (stats scrub.Stats, damaged int) {
	if n, ok := s.b.view.Known(); ok {
		_, damaged = n.Scrubber().Damaged()
		stats = n.Scrubber().Stats()
	}
	return stats, damaged
}

func (s scrubAPI) Advance(ctx context.Context, step scrub.Step) (r httpapi.ScrubResponse, status int, err error) {
	n, ok := s.b.view.Known()
	if !ok || !s.b.ready.Load() {
		return r, http.StatusServiceUnavailable, errors.New("the broker is not ready")
	}
	if s.b.cfg.NoHTTPUsers && (len(step.AcceptLoss) > 0 || step.Rate > scrub.UrgentRate) {
		return r, http.StatusForbidden, errors.New("accepting a loss or raising the rate needs an authenticated " +
			"user, because Kafka clients are authenticated or authorized. Start the broker with --user")
	}
	for _, name := range step.AcceptLoss {
		if tp, ok := storage.ParsePartitionDir(name); !ok || n.Image().Partition(tp.Topic, tp.Partition) == nil {
			return r, http.StatusBadRequest, fmt.Errorf("there is no partition %q. Name one as TOPIC-NUMBER", name)
		}
	}
	for _, b := range n.AdvanceScrub(ctx, step) {
		result := httpapi.BrokerScrub{Broker: b.Broker, Progress: b.Result}
		if b.Err != nil {
			result.Error = b.Err.Error()
		}
		r.Brokers = append(r.Brokers, result)
	}
	return r, http.StatusOK, nil
}

func (s scrubAPI) Offer(ctx context.Context, offer scrub.Offer) (p scrub.OfferProgress, status int, err error) {
	n, ok := s.b.view.Known()
	if !ok || !s.b.ready.Load() {
		return p, http.StatusServiceUnavailable, errors.New("the broker is not ready")
	}
	if s.b.cfg.NoHTTPUsers {
		return p, http.StatusForbidden, errors.New("repairing from a backup needs an authenticated user, because Kafka " +
			"clients are authenticated or authorized. Start the broker with --user")
	}
	if p, err = n.OfferRepair(ctx, offer); err != nil {
		return p, http.StatusServiceUnavailable, err
	}
	return p, http.StatusOK, nil
}
