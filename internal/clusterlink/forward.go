package clusterlink

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

const (
	// maxHold is how long a promotion may delay the writes of a forwarding link. After that, the writes are rejected, well
	// before a producer with the default request timeout would give up and resend them.
	maxHold = 5 * time.Second
)

// Route reports whether a write to a topic must be forwarded to the source, or returns the error with which to reject
// it. If the topic's link is writable (--writable), Route first promotes the topic. If the link forwards writes
// (--forward), Route first waits for any promotion in progress.
func (s *Service) Route(ctx context.Context, topic string) (forward bool, err error) {
	state, name := s.Node.Image().MirrorState(topic)
	switch l := s.runningLinks()[name]; {
	case state == "":
		return false, s.rejectShadowingTopic(topic)
	case state == metadata.Promoted:
	case l == nil:
		return false, replica.ErrNotLeader // the link hasn't started on this broker yet, so make the client retry
	case l.Writable:
		l.promoteOnWrite(ctx, topic, state)
	case l.Link.Forward:
		return l.awaitPromotion(ctx, topic, state) == metadata.Following, nil
	}
	return false, nil
}

// rejectShadowingTopic returns an error if a local topic prevents a forwarding link from mirroring the source's topic
// of the same name. Writes to the local topic must be rejected, because its producers expect their records to reach the
// source.
func (s *Service) rejectShadowingTopic(topic string) error {
	for _, l := range s.runningLinks() {
		if !l.Link.Forward {
			continue
		}
		reason := l.state().Rejection(topic)
		if reason != "" && reason != reasonSameTopic && l.runs(dependOnSource) {
			return metadata.NewAPIError(kerr.PolicyViolation,
				"Link %s cannot forward writes to topic %s, because a local topic "+
					"has that name. Delete the local topic, or exclude it with 'kbroker follow update %s --exclude %s'.", l.Name,
				topic, l.Name, topic)
		}
	}
	return nil
}

// promoteOnWrite promotes a topic of a writable link because a client has produced to it.
func (l *link) promoteOnWrite(ctx context.Context, topic string, state metadata.MirrorState) {
	if !state.InPromotion() && l.detach(ctx, []string{topic}, metadata.PromotedByWrite) == nil {
		l.log.Warn("stopped mirroring a topic because a client produced to it in this cluster", "topic", topic)
	}
	l.awaitWritable(ctx, topic)
}

// awaitWritable waits until a topic accepts writes. If that takes too long, the write fails and the client retries.
func (s *Service) awaitWritable(ctx context.Context, topic string) {
	_ = s.Node.AwaitImage(ctx, func(img *metadata.Image) bool {
		state, _ := img.MirrorState(topic)
		return state == metadata.Promoted || state == ""
	})
}

// awaitPromotion waits until the topic's promotion has finished, but no longer than maxHold after the promotion
// started. It returns the topic's state. Failing the write immediately would delay producers more than this wait does,
// because some producers back off for five seconds before they retry.
func (l *link) awaitPromotion(ctx context.Context, topic string, state metadata.MirrorState) metadata.MirrorState {
	if !state.InPromotion() {
		return state
	}
	f, _ := l.Node.Image().MirrorTopic(topic)
	ctx, cancel := context.WithDeadline(ctx, l.firstSeen.at(f.Promotion.BegunMillis).Add(maxHold))
	defer cancel()
	// After a timeout, the returned state shows that the promotion is still in progress.
	_ = l.Node.AwaitImage(ctx, func(img *metadata.Image) bool {
		state, _ = img.MirrorState(topic)
		return !state.InPromotion()
	})
	return state
}

// forwardedBatch is a batch that is being forwarded to the source.
type forwardedBatch struct {
	tp      partition
	header  batch.Header
	records []byte
	local   *replica.Partition
	done    func(storage.AppendInfo, error)
}

// Forward sends one batch per partition to the source, with one request per source leader, and preserves the order of
// the client's batches. It blocks only while too many bytes are in flight. done is called once for each batch.
func (s *Service) Forward(ctx context.Context, client any, partitions []storage.TopicPartition, batches [][]byte,
	done func(i int, info storage.AppendInfo, err error)) {
	type destination struct {
		link    *link
		address string
	}
	requests := map[destination][]forwardedBatch{}
	for i, tp := range partitions {
		b := forwardedBatch{tp: tp, done: func(info storage.AppendInfo, err error) { done(i, info, err) }}
		_, name := s.Node.Image().MirrorState(tp.Topic)
		to := destination{link: s.runningLinks()[name]}
		err := replica.ErrNotLeader
		if to.link != nil {
			to.address, err = to.link.prepareBatch(&b, batches[i])
		}
		if err != nil {
			done(i, storage.AppendInfo{}, err)
			continue
		}
		requests[to] = append(requests[to], b)
	}
	for to, batches := range requests {
		to.link.forwarder.send(ctx, client, to.address, batches)
	}
}

// prepareBatch fills in the fields of b, and returns the address of the partition's leader at the source.
func (l *link) prepareBatch(b *forwardedBatch, records []byte) (address string, err error) {
	if b.header, err = batch.ParseHeader(records); err != nil {
		return "", err
	}
	if b.header.IsTransactional() {
		return "", metadata.NewAPIError(kerr.PolicyViolation, "Link %s does not forward transactions. Write them to the "+
			"source until topic %s is promoted.", l.Name, b.tp.Topic)
	}
	if b.local, err = l.Node.Partition(b.tp.Topic, b.tp.Partition); err != nil {
		return "", err
	}
	if _, err := b.local.MirrorPosition(); err != nil {
		return "", err
	}
	address = l.mirrors.shared.Load().topics[b.tp.Topic].leader(b.tp.Partition)
	if address == "" {
		return "", replica.ErrNotLeader
	}
	b.records = slices.Clone(records)
	return address, nil
}

// reportDrained updates the notes in which this broker tells the coordinator that it has no forwarded writes in flight
// for a promotion's topics (see metadata.DrainReport).
func (l *link) reportDrained(ctx context.Context) {
	for {
		changed, img := l.changed.Wait(), l.Node.Image()
		wait, reports := l.interval(), map[int64]metadata.DrainReport{}
		for p, topics := range promotionsOf(img, l.Name) {
			wait = promotionInterval
			// No new write to these topics can start: enqueue checks the topic's state and counts the batch under one lock.
			if l.Link.Forward && !p.Force && l.forwarder.idle(topics) {
				reports[p.BegunMillis] = l.drainReportOf(p, topics)
			}
		}
		// If the write fails, the next iteration repeats it.
		_ = l.change(ctx, img.LinkState(l.Name).Drain(l.Node.NodeID(), reports))
		if !wake.SleepOr(ctx, wait, changed) {
			return
		}
	}
}

func (l *link) drainReportOf(p metadata.Promotion, topics []string) (r metadata.DrainReport) {
	for _, m := range l.mirrors.shared.Load().mirrors {
		if _, found := slices.BinarySearch(topics, m.tp.Topic); found {
			// Read the offset before directWriteAt, so that the reported time accounts for all records below this offset.
			r.Offsets += m.local.LogEndOffset()
			r.DirectWriteMillis = max(r.DirectWriteMillis, l.firstSeen.toRequester(p, m.currentReport().directWriteAt))
		}
	}
	return r
}

// drainReports returns the brokers' reports for a promotion, or an error if any broker has not reported yet. Brokers of
// older versions write no reports. None are needed from them, because they acknowledge a forwarded batch only after it
// has been mirrored from the source.
func (l *link) drainReports(p metadata.Promotion) (reports []metadata.DrainReport, err error) {
	for _, b := range l.Node.Image().Brokers() {
		if !l.Link.Forward || b.Fenced || !l.state().ReportsDrains(b.ID) {
			continue
		}
		r, reported := l.state().DrainReport(b.ID, p)
		if !reported {
			return nil, fmt.Errorf("broker %d is still forwarding writes to the source", b.ID)
		}
		r.DirectWriteMillis = l.firstSeen.toLocal(p, r.DirectWriteMillis).UnixMilli()
		reports = append(reports, r)
	}
	return reports, nil
}
