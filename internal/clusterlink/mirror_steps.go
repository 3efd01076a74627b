package clusterlink

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/config"
)

// SteppedMirror is the mirror of one partition with its fetcher, for a caller that replaces the mirrorManager's
// goroutines, clock and connections, as the simulation of a cluster does. It is not safe for concurrent use.
type SteppedMirror struct {
	mirror  *mirror
	fetcher *fetcher
}

// MirrorVerdict is what a link stores about a partition's keys. The zero value means that they are the source's.
type MirrorVerdict struct{ note metadata.MirrorTombstones }

// Unverified reports whether the status warns that keys may differ from the source's.
func (v MirrorVerdict) Unverified() bool { return v.note != "" }

// Resumed returns the verdict after an operator has resumed the link.
func (v MirrorVerdict) Resumed() MirrorVerdict {
	if v.Unverified() {
		return MirrorVerdict{metadata.TombstonesRecopy}
	}
	return v
}

// MirrorStep is the outcome of a step.
type MirrorStep struct {
	// StaleMetadata is set if the caller must call SetOrigin, and raise the partition's leader epoch to the source's and
	// to NeededEpoch.
	StaleMetadata bool
	NeededEpoch   int32
	// Event describes records that the step has removed. StopReason says why the mirror has stopped permanently.
	Event, StopReason string
	Verdict           MirrorVerdict
}

// FetchesRecords reports whether the state of a mirror topic lets its leaders fetch from the source.
func FetchesRecords(img *metadata.Image, topic string) bool { return isMirrored(img, topic) }

// NewSteppedMirror returns the mirror of a partition that this broker leads. SetOrigin must precede its first step.
func NewSteppedMirror(local *replica.Partition, source kmsg.Requestor, now func() time.Time) *SteppedMirror {
	m := newMirror(local, now())
	return &SteppedMirror{mirror: m, fetcher: newFetcher(source, []*mirror{m}, 0, now)}
}

// SetOrigin sets the partition's leader epoch at the source, and the topic's configs.
func (s *SteppedMirror) SetOrigin(sourceEpoch int32, settings config.Layers) {
	if next := (origin{epoch: sourceEpoch, deleteRetention: deleteRetention(settings)}); next != s.mirror.origin {
		s.mirror.origin, s.mirror.retryAt = next, time.Time{}
	}
}

// Step sends the requests that are due, and applies their responses. stored is the latest step's verdict, on any
// broker.
func (s *SteppedMirror) Step(ctx context.Context, stored MirrorVerdict) (step MirrorStep) {
	s.fetcher.step(ctx)
	s.mirror.updateReport(func(r *report) {
		step = MirrorStep{StaleMetadata: r.staleMetadata, NeededEpoch: r.neededEpoch, Event: r.event,
			StopReason: r.stopReason}
		step.Verdict.note = r.reconcileMark(stored.note)
		r.staleMetadata, r.event = false, ""
	})
	return step
}
