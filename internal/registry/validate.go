package registry

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kbroker/kbroker/internal/ingest"
	"github.com/kbroker/kbroker/internal/registry/catalog"
	"github.com/kbroker/kbroker/internal/registry/schema"
	"github.com/kbroker/kbroker/internal/registry/serde"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

const (
	// validationTimeout is how long a produce request waits for the registry if a record has a schema ID that this broker
	// doesn't know yet.
	validationTimeout = 3 * time.Second
	// validationBackoff is the period after a timed-out lookup during which such produce requests fail without waiting.
	validationBackoff = time.Second
	// validationRefresh is how often the schemas topic is read even if all schema IDs are known. It bounds how long a
	// broker keeps accepting an ID that was permanently deleted through another broker.
	validationRefresh = 5 * time.Second
	// maxRecordErrors is the maximum number of invalid records reported per batch. Validation stops at this limit.
	maxRecordErrors = 1000
	// maxRejectionSeries limits the number of label combinations in the rejected-records metric. Further topics are
	// counted under the empty topic name.
	maxRejectionSeries = 10_000
)

// Rejection holds the metric labels of rejected records: the topic and the reason.
type Rejection struct {
	Topic string
	// Reason is no_schema_id, unregistered_schema or invalid_payload.
	Reason string
}

const noSchemaID, unregisteredSchema, invalidPayload = "no_schema_id", "unregistered_schema", "invalid_payload"

// validationState is the state shared by the validation of all batches.
type validationState struct {
	// refreshedAt and failedAt are in nanoseconds since the Registry was created.
	refreshedAt, failedAt atomic.Int64
	mu                    sync.Mutex
	rejections            map[Rejection]uint64
}

// Rejections returns how many records this broker has rejected, for topics that still exist.
func (r *Registry) Rejections() map[Rejection]uint64 {
	node := r.cfg.Broker().Node
	r.validation.mu.Lock()
	defer r.validation.mu.Unlock()
	maps.DeleteFunc(r.validation.rejections, func(k Rejection, _ uint64) bool {
		return k.Topic != "" && node != nil && node.Image().Topic(k.Topic) == nil
	})
	return maps.Clone(r.validation.rejections)
}

func (s *validationState) count(k Rejection) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.rejections == nil {
		s.rejections = map[Rejection]uint64{}
	}
	if s.rejections[k] == 0 && len(s.rejections) >= maxRejectionSeries {
		k.Topic = ""
	}
	k.Topic = strings.Clone(k.Topic) // the string points into the request's buffer
	s.rejections[k]++
}

// invalidRecord is the reason why a record is rejected.
type invalidRecord struct{ reason, message string }

func (e *invalidRecord) Error() string { return e.message }

func reject(reason, format string, args ...any) error {
	return &invalidRecord{reason, fmt.Sprintf(format, args...)}
}

var errTooManyErrors = errors.New("too many invalid records")

// Validate implements ingest.SchemaValidator. IDs that this broker knows are accepted without I/O. Before rejecting an
// ID, Validate reads the schemas topic to its end, so a schema can be used as soon as any broker has acknowledged its
// registration.
func (r *Registry) Validate(ctx context.Context, topic string, rules ingest.SchemaRules, b batch.Batch) error {
	v := validator{registry: r, ctx: ctx, topic: topic, context: rules.Context}
	key, value := partValidator{part: serde.Key, rule: rules.Key}, partValidator{part: serde.Value, rule: rules.Value}
	if (!rules.Key.ID || v.acceptsAll(&key, b)) && (!rules.Value.ID || v.acceptsAll(&value, b)) {
		return nil
	}
	if !batch.ValidCRC(b.Bytes()) { // producers retry after CORRUPT_MESSAGE, but not after INVALID_RECORD
		return batch.ErrCorrupt
	}
	var failures []storage.RecordError
	start := time.Now()
	err := batch.ScanRecords(b.Bytes(), batch.DefaultMaxDecompressedBytes,
		func(i int, record batch.Record, headers batch.Headers) error {
			err := v.check(&key, record.Key, headers)
			if err == nil {
				err = v.check(&value, record.Value, headers)
			}
			if err == nil {
				return ctx.Err()
			}
			invalid, ok := errors.AsType[*invalidRecord](err)
			if !ok {
				return err
			}
			r.validation.count(Rejection{topic, invalid.reason})
			failures = append(failures, storage.RecordError{BatchIndex: int32(i), Message: invalid.message})
			// Also stop after the timeout, because JSON Schema patterns can be slow.
			if len(failures) == maxRecordErrors || time.Since(start) > validationTimeout {
				return errTooManyErrors
			}
			return nil
		})
	if len(failures) == 0 {
		return err
	}
	return &storage.AppendError{Err: storage.ErrInvalidRecord, RecordErrors: failures, LogStartOffset: -1,
		Message: fmt.Sprintf("Record %d of the batch failed schema validation. %s", failures[0].BatchIndex,
			failures[0].Message)}
}

// validator validates one batch.
type validator struct {
	registry *Registry
	ctx      context.Context
	topic    string
	// context is the schema context of the topic's subjects, or empty if the topic names none.
	context string
	// fresh is set once the schemas topic has been read to its end for this batch.
	fresh bool
}

// partValidator validates the keys, or the values, of one batch. It remembers the last schema that it has accepted.
type partValidator struct {
	part serde.Part
	rule ingest.SchemaRule

	accepted bool
	ref      schemaRef
	subject  string
	schema   *schema.Schema // nil if the topic's validation rule doesn't need the parsed schema
}

// schemaRef identifies a schema by its GUID, or by its ID if the GUID is empty.
type schemaRef struct {
	id   int
	guid string
}

func (r schemaRef) String() string {
	if r.guid != "" {
		return "GUID " + r.guid
	}
	return fmt.Sprint("ID ", r.id)
}

// acceptsAll is the fast path for the usual batch, in which all records start with the same schema ID. If it returns
// false, the records must be checked one by one.
func (v *validator) acceptsAll(p *partValidator, b batch.Batch) bool {
	if p.rule.Payload || p.rule.Strategy != ingest.TopicName {
		return false
	}
	prefix, ok := batch.CommonPrefix(b, p.part == serde.Key, p.part.HeaderKey())
	return ok && v.check(p, prefix, batch.Headers{}) == nil
}

func (v *validator) check(p *partValidator, data []byte, headers batch.Headers) error {
	if !p.rule.ID || data == nil {
		return nil
	}
	var last [1]serde.Header
	named := last[:0]
	for key, value := range headers.All() {
		if string(key) == p.part.HeaderKey() && value != nil {
			named = append(last[:0], serde.Header{Key: p.part.HeaderKey(), Value: value})
		}
	}
	envelope, err := serde.Open(p.part, data, named)
	if errors.Is(err, serde.ErrNoSchema) {
		return reject(noSchemaID, "The %s has no schema ID. Topic %s only accepts %ss that were written with a schema "+
			"registry serializer.", p.part, v.topic, p.part)
	}
	if err != nil {
		return reject(noSchemaID, "The %s has no valid schema ID: %v.", p.part, err)
	}
	var ref schemaRef
	ref.id, ref.guid = envelope.Schema()
	known := p.accepted && p.ref == ref
	if !known {
		p.accepted, p.ref = false, ref
		if err := v.resolve(p); err != nil {
			return err
		}
	}
	if p.schema == nil {
		p.accepted = true
		return nil
	}
	indexes, payload, err := envelope.Content(p.schema)
	if err != nil {
		return reject(invalidPayload, "The %s does not match the schema with %s: %v.", p.part, ref, err)
	}
	if p.rule.Strategy != ingest.TopicName {
		if err := v.checkRecordName(p, p.schema.Name(indexes)); err != nil {
			return err
		}
	}
	p.accepted = true
	if !p.rule.Payload {
		return nil
	}
	if err := p.schema.Validate(payload, indexes); err != nil {
		return reject(invalidPayload, "The %s does not match the schema with %s: %v.", p.part, ref, err)
	}
	return nil
}

// resolve looks up the schema that p.ref identifies, and sets p.schema if the topic's validation rule needs it. With
// the topic name strategy, it also checks that the schema is registered under the topic's subject. The other strategies
// derive the subject from the record name, so checkRecordName checks the subject later.
func (v *validator) resolve(p *partValidator) error {
	p.schema, p.subject = nil, ""
	if p.rule.Strategy == ingest.TopicName {
		return v.requireRegistered(p, p.part.Subject(v.topic))
	}
	return v.query(func(c *catalog.Catalog) error {
		found, err := c.ByID(int32(p.ref.id), v.qualify(""))
		if all, _ := c.ByGUID(p.ref.parsedGUID()); p.ref.guid != "" && len(all) > 0 {
			found = all[0]
		} else if shared, ok := errors.AsType[*catalog.Error](err); ok && shared.Code == catalog.NotPermitted {
			return reject(unregisteredSchema, "The %s cannot be validated. %v.", p.part, shared)
		} else if err != nil || p.ref.guid != "" {
			return reject(unregisteredSchema, "The %s uses the schema with %s, which is not in the registry.", p.part, p.ref)
		}
		return p.parse(c, found)
	})
}

func (r schemaRef) parsedGUID() (guid catalog.GUID) {
	if r.guid != "" {
		_ = guid.UnmarshalText([]byte(r.guid)) // cannot fail: package serde formatted the GUID
	}
	return guid
}

func (p *partValidator) parse(c *catalog.Catalog, found catalog.Version) (err error) {
	p.schema, err = c.Parsed(found)
	if err != nil {
		return reject(invalidPayload, "The %s cannot be validated. %v.", p.part, err)
	}
	return nil
}

func (v *validator) checkRecordName(p *partValidator, name string) error {
	if name == "" {
		return reject(unregisteredSchema, "The %s uses the schema with %s, which has no record name. The topic's subject "+
			"name strategy requires one.", p.part, p.ref)
	}
	if p.rule.Strategy == ingest.TopicRecordName {
		name = v.topic + "-" + name
	}
	if name == p.subject {
		return nil
	}
	return v.requireRegistered(p, name)
}

// qualify returns the name of a subject in the topic's context.
func (v *validator) qualify(subject string) string {
	return catalog.Qualify(cmp.Or(v.context, catalog.DefaultContext), subject)
}

func (v *validator) requireRegistered(p *partValidator, subject string) error {
	return v.query(func(c *catalog.Catalog) error {
		found, ok := c.IsRegistered(v.qualify(subject), int32(p.ref.id), p.ref.parsedGUID())
		if !ok && v.context == "" && p.rule.Strategy == ingest.TopicName {
			found, ok = c.IsRegisteredInNamedContext(subject, int32(p.ref.id), p.ref.parsedGUID())
		}
		if !ok {
			return reject(unregisteredSchema, "The %s uses the schema with %s, which is not registered under subject %s.",
				p.part, p.ref, v.qualify(subject))
		}
		p.subject = subject
		if p.rule.Payload && p.schema == nil {
			return p.parse(c, found)
		}
		return nil
	})
}

// query runs fn on the cached catalog. If fn fails, query reads the schemas topic to its end and runs fn again. The
// topic is read at most once per batch.
func (v *validator) query(fn func(*catalog.Catalog) error) error {
	r, state := v.registry, &v.registry.validation
	now, last := int64(time.Since(r.created)), state.refreshedAt.Load()
	if now-last > int64(validationRefresh) && state.refreshedAt.CompareAndSwap(last, now) {
		v.fresh = r.retry(v.ctx, cachedQueryTimeout, r.catchUp) == nil // on failure, use the cached catalog
	}
	if cached, err := r.queryCached(fn); cached && (err == nil || v.fresh) {
		return err
	}
	if failed := state.failedAt.Load(); failed > 0 && now-failed < int64(validationBackoff) {
		return ingest.ErrRegistryUnavailable
	}
	if err := r.retry(v.ctx, validationTimeout, r.catchUp); err != nil {
		state.failedAt.Store(int64(time.Since(r.created)))
		return ingest.ErrRegistryUnavailable
	}
	v.fresh = true
	if cached, err := r.queryCached(fn); cached {
		return err
	}
	return ingest.ErrRegistryUnavailable // the broker was reset meanwhile
}

// queryCached runs fn on the cached catalog, without reading the topic. cached is false if the topic has not been read
// since the broker was started or reset.
func (r *Registry) queryCached(fn func(*catalog.Catalog) error) (cached bool, err error) {
	node := r.cfg.Broker().Node
	r.mu.RLock()
	defer r.mu.RUnlock()
	if !r.known.isOf(node) {
		return false, nil
	}
	return true, fn(r.known.catalog)
}
