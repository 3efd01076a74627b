package registry

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/ingest"
	"github.com/kbroker/kbroker/internal/registry/catalog"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

// recordOverhead is an upper bound for the size of a record in a batch, excluding its key and value.
const recordOverhead = 64

var (
	// errUncertain is wrapped in the error of an attempt that may have written its records.
	errUncertain        = errors.New("the change may or may not have been applied")
	errConcurrentWriter = errors.New("another registry is writing to the schemas topic concurrently")
)

// Permissions checks whether a caller has the Write permission on a topic. Write on _schemas allows every change. Write
// on another topic allows registering schemas under the subjects TOPIC, TOPIC-key and TOPIC-value.
type Permissions struct {
	// May is for a check that has a fallback. Authorize is for one whose failure denies the request.
	May, Authorize func(topic string) bool
}

// Unrestricted grants all permissions. It is used for the broker's own changes.
var Unrestricted = Permissions{May: func(string) bool { return true }, Authorize: func(string) bool { return true }}

func (p Permissions) check(change catalog.Change, subject, schemas string) error {
	if change.Kind != catalog.Register || change.Force || strings.HasPrefix(subject, ":.") {
		if p.Authorize(schemas) {
			return nil
		}
		return catalog.Errorf(catalog.Forbidden, "This operation requires the Write permission on topic %s", schemas)
	}

	topic, isKey := strings.CutSuffix(subject, "-key")
	if !isKey {
		topic = strings.TrimSuffix(subject, "-value")
	}
	if p.May(schemas) || p.Authorize(topic) {
		return nil
	}
	return catalog.Errorf(catalog.Forbidden,
		"Registering a schema under subject %s requires the Write permission on topic %s or %s", subject, topic, schemas)
}

// plan is a Decision together with the catalog and position from which it was computed.
type plan struct {
	catalog.Decision
	catalog *catalog.Catalog
	at      position
}

// decide computes the plan for a change from the cached catalog. It reuses an earlier plan if the catalog has not
// changed since.
func (r *Registry) decide(change catalog.Change, earlier plan) (p plan, err error) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	p.catalog, p.at = r.known.catalog, r.known.at
	if earlier.catalog == p.catalog && earlier.at == p.at {
		return earlier, nil
	}
	p.Decision, err = p.catalog.Decide(change)
	return p, err
}

// Change applies a change and returns once it is committed. Registering an existing schema changes nothing, so it
// requires no permission and is not forwarded to the leader. The error is a *catalog.Error.
func (r *Registry) Change(ctx context.Context, change catalog.Change,
	permissions Permissions) (o catalog.Outcome, err error) {
	schemas := r.cfg.Broker().Topic
	if change.Kind != catalog.Register {
		if err := permissions.check(change, change.Subject, schemas); err != nil {
			return o, err
		}
	}
	if err := r.retry(ctx, requestTimeout, r.catchUp); err != nil {
		return o, err
	}
	first, err := r.decide(change, plan{})
	if err != nil || len(first.Records) == 0 {
		return first.Outcome, err
	}
	subject := change.Subject
	if v := first.Outcome.Version; v != nil {
		subject = v.Subject // the subject that an alias resolves to
		if err := permissions.check(change, subject, schemas); err != nil {
			return o, err
		}
	}
	if before := r.cfg.Broker().BeforeChange; before != nil && !change.Kind.Restores() {
		minID, err := before(ctx, subject)
		if err != nil {
			return o, catalog.Errorf(catalog.NotPermitted, "%v", err)
		}
		if minID > 0 {
			change.MinID, first = minID, plan{}
		}
	}
	err = r.retry(ctx, requestTimeout, func(ctx context.Context, b Broker) error {
		t, err := r.writableTopic(ctx, b)
		switch {
		case err != nil:
			return err
		case b.leads(t):
			o, err = r.changeAsLeader(ctx, b, change, first)
		default:
			o, err = r.forward(ctx, b, t, change)
		}
		if errors.Is(err, errUncertain) && !change.Kind.Idempotent() {
			return r.timeoutError(err)
		}
		return err
	})
	return o, err
}

// changeAsLeader applies a change on the topic's leader.
func (r *Registry) changeAsLeader(ctx context.Context, b Broker, change catalog.Change,
	earlier plan) (o catalog.Outcome, err error) {
	if err := r.writeLock.lock(ctx); err != nil {
		return o, err
	}
	defer r.writeLock.unlock()
	p, err := b.Node.Partition(b.Topic, 0)
	if err != nil {
		return o, err
	}
	epoch := p.LeaderEpoch()
	if err := p.Serving(); err != nil {
		return o, err
	}
	start, end, err := p.LogRange()
	// Wait until the whole log is committed, including the last records of an earlier leader or of a change that timed
	// out.
	if err == nil && end > start {
		err = awaitCommitted(ctx, p, end-1, epoch)
	}
	if err == nil {
		err = r.catchUp(ctx, b)
	}
	if err != nil {
		return o, err
	}
	if change.Kind == catalog.Register {
		change.Recovery = catalog.Recovery{ID: b.Node.RecoveryID(ctx, b.Topic), Random: rand.Uint32()}
	}
	if change.Recovery.ID != "" {
		earlier = plan{} // it may have chosen an ID that was in use before the recovery
	}
	next, err := r.decide(change, earlier)
	if err != nil || len(next.Records) == 0 {
		return next.Outcome, err
	}
	if next.at.Topic != p.TopicID() || next.at.Next != p.LogEndOffset() {
		return o, errConcurrentWriter
	}
	if err := r.write(ctx, b, p, epoch, next); err != nil {
		return o, err
	}
	// Read the new records into the cached catalog now, so that this broker has seen the new ID even if the schema is
	// deleted right away. If the read fails, the next query repeats it.
	_ = r.catchUp(ctx, b)
	return next.Outcome, nil
}

// write appends a plan's records, and waits until they are committed.
func (r *Registry) write(ctx context.Context, broker Broker, p *replica.Partition, epoch int32, next plan) error {
	log, err := p.Log()
	if err != nil {
		return err
	}
	batches, err := batchesOf(next.Records, log.Config().MaxMessageBytes, broker.Node.WallMillis())
	if err != nil {
		return err
	}
	var info storage.AppendInfo
	for i, b := range batches {
		info, err = ingest.Gate{Schemas: r}.Append(ctx, broker.Node.Image(), p, b, &epoch)
		switch rejection, rejected := errors.AsType[*metadata.APIError](err); {
		case rejected: // for example, the topic is a read-only mirror topic
			return catalog.Errorf(catalog.NotPermitted, "%v", rejection)
		case err != nil && i > 0:
			return fmt.Errorf("%w: %w", errUncertain, err)
		case errors.Is(err, replica.ErrNotLeader), errors.Is(err, replica.ErrFencedLeaderEpoch),
			errors.Is(err, replica.ErrUnknownLeaderEpoch), errors.Is(err, replica.ErrNotEnoughReplicas),
			errors.Is(err, replica.ErrShuttingDown), errors.Is(err, replica.ErrUnknownTopicOrPartition):
			return err
		case err != nil:
			return catalog.Errorf(catalog.StoreFailed, "Failed to write to topic %s: %v", p.Name().Topic, err)
		}
	}
	err = awaitCommitted(ctx, p, info.LastOffset, epoch)
	if err == nil && next.Outcome.Version != nil && info.LastOffset != next.at.Next+int64(len(next.Records))-1 {
		err = errConcurrentWriter // the other writer may have used the same ID; a retry detects that
	}
	if err != nil {
		return fmt.Errorf("%w: %w", errUncertain, err)
	}
	return nil
}

// batchesOf packs records into as few batches as max.message.bytes allows. Every change except a very large deletion
// fits into one batch, and is therefore atomic.
func batchesOf(records []catalog.Record, maxBytes int, nowMillis int64) (batches []batch.Batch, err error) {
	left := make([]ingest.Record, len(records))
	for i, r := range records {
		left[i] = ingest.Record{TimestampMillis: nowMillis, Key: r.Key, Value: r.Value}
		if r.OurForm {
			left[i].Headers = []batch.RecordHeader{{Key: canonicalFormHeader, Value: []byte{}}}
		}
	}
	for len(left) > 0 {
		b, n, err := ingest.NextBatch(left, maxBytes)
		if err != nil {
			return nil, err
		}
		if b.Size() > maxBytes {
			return nil, catalog.Errorf(catalog.TooLarge, "The schema is too large: its record has %d bytes, but "+
				"max.message.bytes of the schemas topic is %d", b.Size(), maxBytes)
		}
		batches, left = append(batches, b), left[n:]
	}
	return batches, nil
}

func awaitCommitted(ctx context.Context, p *replica.Partition, offset int64, epoch int32) error {
	ended := make(chan error, 1)
	already, cancelWait := p.AwaitCommitted(offset, epoch, func(err error) { ended <- err })
	if already {
		return nil
	}
	select {
	case err := <-ended:
		return err
	case <-ctx.Done():
		cancelWait()
		return fmt.Errorf("the in-sync replicas have not acknowledged the write: %w", ctx.Err())
	}
}
