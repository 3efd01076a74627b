package handlers

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Produce, v3 to v13. Versions 0 to 2 are advertised, but accepted only if --kafka-version is older than 4.0 (rule
// AV-03 in kafka-rules.md).
//
// The request has one batch for each partition. Batches are appended immediately, in arrival order. With acks=-1, the
// response waits until every batch is committed (below its partition's high watermark). With acks=0 there is no
// response, and an error closes the connection.
//
//	v5   log start offset              v8   record errors and error message
//	v9   flexible                      v10  current leader, if another broker leads (KIP-951)
//	v13  topic IDs instead of names

// produceZstdSince is the first version that supports zstd (KIP-110).
const produceZstdSince = 7

// maxStackBatches is the maximum number of batches per request that can be parsed without a heap allocation.
const maxStackBatches = 4

// produceRow is the response entry for one partition.
type produceRow struct {
	partition int32
	code      int16
	info      storage.AppendInfo
	records   []storage.RecordError
	message   *string
}

// produceTopic is the response entry for one topic.
type produceTopic struct {
	name string
	id   metadata.TopicID
	rows []produceRow
}

// setError sets the entry's error. The entry's offsets and log append time become -1 (PROD-16).
func (row *produceRow) setError(code int16) {
	row.code = code
	row.info = storage.AppendInfo{FirstOffset: -1, LastOffset: -1, LogAppendTimeMillis: -1, LogStartOffset: -1}
}

// produceCall holds the state of a produce request until its response is sent.
type produceCall struct {
	h       *Handlers
	r       *wire.Request
	topics  []produceTopic
	pending []pendingAppend
	// verifications holds the transaction verification result of each partition, in request order. It is empty if the
	// request needs no verification.
	verifications []batchVerification
	hasErrors     bool // at least one partition has failed
	plain         bool // no entry has an error message or record errors, so plainProduceBody can encode the response
}

// pendingAppend is an append that must be committed before the request completes (acks=-1).
type pendingAppend struct {
	p          Partition
	topic, row int
	offset     int64
	epoch      int32 // the leader epoch of the append
}

// produce handles a produce request and any produce requests that are pipelined behind it.
func (h *Handlers) produce(r *wire.Request) {
	for r != nil {
		r = h.producePipelined(r)
	}
}

// prepare creates the response entries and validates the batches. It returns appends, extended with the valid batches
// that this broker must write to its logs.
func (p *produceCall) prepare(appends []rowAppend) []rowAppend {
	h, r, req := p.h, p.r, p.r.Body.(*kmsg.ProduceRequest)
	p.topics, p.plain = make([]produceTopic, len(req.Topics)), true
	img := h.produceImage(r)
	var few [maxStackBatches]parsedBatch // avoids a heap allocation for small requests
	batches := h.parseBatches(few[:0], req)
	rejection := h.transactionError(r, req, batches)
	if dedupPartitions(req) {
		batches = h.parseBatches(batches[:0], req)
	}
	p.topics = p.topics[:len(req.Topics)]
	nameOf := func(i int) string {
		t := &req.Topics[i]
		if r.Version < 13 {
			return t.Topic
		}
		if topic := img.TopicByID(t.TopicID); topic != nil {
			return topic.Name
		}
		return ""
	}
	if h.Authorizer != nil && rejection == nil {
		p.rejectUnauthorizedTopics(req, nameOf)
	}
	if req.TransactionID != nil && rejection == nil {
		p.verifications = p.verifyBatches(req, batches, nameOf)
	}
	at, before := 0, len(appends)
	for i := range req.Topics {
		t := &req.Topics[i]
		out := &p.topics[i]
		out.name, out.id = t.Topic, t.TopicID
		if out.rows != nil {
			at += len(t.Partitions)
			continue
		}
		out.rows = make([]produceRow, len(t.Partitions))
		name := nameOf(i)
		for j := range t.Partitions {
			row := &out.rows[j]
			row.partition = t.Partitions[j].Partition
			sent := &batches[at]
			var verification *batchVerification
			if at < len(p.verifications) {
				verification = &p.verifications[at]
			}
			at++
			switch {
			case rejection != nil:
				p.fail(row, rejection)
			case r.Version >= 13 && name == "":
				row.setError(kerr.UnknownTopicID.Code)
			default:
				part, verified, err := p.check(req, name, i, j, sent, verification)
				if err == nil {
					appends = append(appends, rowAppend{call: p, topic: i, row: j, part: part, verified: verified, batch: sent.Batch})
					continue
				}
				p.fail(row, err)
			}
			p.hasErrors = true
		}
	}
	if h.Links != nil && img.HasLinks() {
		return appends[:before+len(p.forward(img, appends[before:], nameOf))]
	}
	return appends
}

// finish sends the response, or parks the request (delays it without holding a goroutine) until its batches are
// committed.
func (p *produceCall) finish() {
	req := p.r.Body.(*kmsg.ProduceRequest)
	if req.Acks == 0 {
		if p.hasErrors {
			p.r.Close(p.firstError()) // PROD-02: with acks=0, a disconnect is the only way to report an error
		} else {
			p.r.NoReply()
		}
		return
	}
	if !p.wait(time.Duration(req.TimeoutMillis) * time.Millisecond) {
		p.respond()
	}
}

// firstError returns an error that describes the first failed partition. With acks=0, that error is the reason for
// closing the connection.
func (p *produceCall) firstError() error {
	for _, t := range p.topics {
		for _, row := range t.rows {
			if row.code == 0 {
				continue
			}
			name := t.name
			if topic := p.h.Metadata.Image().TopicByID(t.id); topic != nil {
				name = topic.Name
			}
			return fmt.Errorf("a produce request with acks=0 failed for partition %s-%d: %w", name, row.partition,
				kerr.ErrorForCode(row.code))
		}
	}
	return nil
}

// transactionError returns the error with which a request's transactional batches fail the whole request, or nil.
// Such batches need a transactional ID that the client is authorized to use (TXN-18), and must all have the same
// producer ID and epoch (TXN-39).
func (h *Handlers) transactionError(r *wire.Request, req *kmsg.ProduceRequest, batches []parsedBatch) error {
	switch {
	case !transactional(batches):
		return nil
	case req.TransactionID == nil,
		h.Authorizer != nil && !h.mayTransaction(r, kmsg.ACLOperationWrite, *req.TransactionID):
		return kerr.TransactionalIDAuthorizationFailed
	case mixedProducers(batches):
		return &errorWithMessage{kerr.InvalidProducerIDMapping,
			"Transactional records contained more than one producer ID"}
	}
	return nil
}

// rejectUnauthorizedTopics creates error entries for the topics that the client isn't authorized to write to. prepare
// creates the entries of the other topics.
func (p *produceCall) rejectUnauthorizedTopics(req *kmsg.ProduceRequest, nameOf func(i int) string) {
	for i := range req.Topics {
		name := nameOf(i)
		if p.r.Version >= 13 && name == "" || p.h.mayTopic(p.r, kmsg.ACLOperationWrite, name) {
			continue
		}
		rows := make([]produceRow, len(req.Topics[i].Partitions))
		for j := range rows {
			rows[j].partition = req.Topics[i].Partitions[j].Partition
			rows[j].setError(kerr.TopicAuthorizationFailed.Code)
		}
		p.topics[i].rows, p.hasErrors = rows, true
	}
}

// check returns the partition to which a batch must be appended, or the reason for rejecting the batch.
func (p *produceCall) check(req *kmsg.ProduceRequest, topic string, i, j int, sent *parsedBatch,
	verification *batchVerification) (Partition, *storage.TxnPoint, error) {
	part, err := p.h.Partitions.Partition(topic, req.Topics[i].Partitions[j].Partition)
	switch {
	case err != nil:
		return nil, nil, err
	case p.r.Version >= 13 && part.TopicID() != req.Topics[i].TopicID: // the topic was re-created
		return nil, nil, kerr.UnknownTopicID
	case sent.err != nil:
		return nil, nil, sent.err
	case req.Acks < -1 || req.Acks > 1:
		return nil, nil, kerr.InvalidRequiredAcks // see rule PROD-01 in kafka-rules.md
	}
	if err := p.checkRecords(part, topic, sent); err != nil {
		return nil, nil, err
	}
	switch {
	case verification == nil || !sent.IsTransactional():
		return part, nil, nil
	case verification.err != nil:
		return nil, nil, verification.err
	}
	return part, verification.Point(), nil
}

func (p *produceCall) fail(row *produceRow, err error) {
	row.setError(p.h.code(err))
	var rejected *storage.AppendError
	if errors.As(err, &rejected) {
		row.info.LogStartOffset = rejected.LogStartOffset
		row.records = rejected.RecordErrors
		if rejected.Message != "" && (len(rejected.RecordErrors) > 0 || errors.Is(err, storage.ErrTooManyProducers)) {
			row.message = &rejected.Message
		}
	}
	var withMessage *errorWithMessage
	if errors.As(err, &withMessage) {
		row.message = &withMessage.message
	}
	var rejection *metadata.APIError
	if errors.As(err, &rejection) && rejection.Message != "" {
		row.message = &rejection.Message
	}
	p.plain = false
}

// wait parks the request until every append is committed or the timeout expires. It returns false if there is nothing
// to wait for.
func (p *produceCall) wait(timeout time.Duration) bool {
	open := 0
	for _, a := range p.pending {
		if !a.p.Committed(a.offset, a.epoch) {
			p.pending[open] = a
			open++
		}
	}
	if open == 0 {
		return false
	}
	parked := &parkedProduce{produceCall: *p, uncommitted: open}
	parked.pending = p.pending[:open]
	// Copy the topic names, because they point into the request buffer, which is about to be reused.
	for i := range parked.topics {
		parked.topics[i].name = strings.Clone(parked.topics[i].name)
	}
	parked.park(timeout)
	return true
}
