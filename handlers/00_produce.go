package handlers

import (
	"errors"
	"fmt"
	"slices"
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
// The request has one batch for each partition. It goes through three steps on the connection's goroutine, together
// with the requests that are pipelined behind it (produce_pipelined.go):
//
//  1. produceCall.prepare creates the response entries, and checks each batch.
//  2. produceGroup.appendAll appends the accepted batches to their partitions, in arrival order.
//  3. produceCall.finish completes the request. With acks=0 there is no response, and an error closes the connection.
//     With acks=1 the response is sent immediately.
//
// With acks=all (-1), the response must wait until every batch is committed, which means below its partition's high
// watermark. If one isn't yet, finish parks the request, and the connection goes on with its next requests. The
// followers' fetches report how far they have replicated (replica_read.go), and so advance the high watermark. When it
// passes a batch, the partition calls parkedProduce.settle, and the call for the last batch sends the response
// (produce_parked.go).
//
//	v5   log start offset              v8   record errors and error message
//	v9   flexible                      v10  current leader, if another broker leads (KIP-951)
//	v13  topic IDs instead of names

// The versions that introduced zstd (KIP-110), the current leader in the response, and topic IDs.
const (
	produceZstdSince       = 7
	produceLeaderHintSince = 10
	produceTopicIDsSince   = 13
)

// The valid values of a request's acks.
const (
	acksAll    = -1
	acksNone   = 0
	acksLeader = 1
)

// maxStackBatches is the maximum number of batches per request that can be parsed without a heap allocation.
const maxStackBatches = 4

// produceRow is the response entry for one partition.
type produceRow struct {
	partition    int32
	code         int16
	info         storage.AppendInfo
	recordErrors []storage.RecordError
	message      *string
}

// produceTopic is the response entry for one topic. Like the request, it has either a name or an ID.
type produceTopic struct {
	name string
	id   metadata.TopicID
	rows []produceRow
}

func (row *produceRow) failed() bool { return row.code != 0 }

// setError sets the entry's error. The entry's offsets and log append time become -1 (PROD-16).
func (row *produceRow) setError(code int16) {
	row.code = code
	row.info = storage.AppendInfo{FirstOffset: -1, LastOffset: -1, LogAppendTimeMillis: -1, LogStartOffset: -1}
}

// setError sets the error of all the topic's partitions.
func (t *produceTopic) setError(code int16) {
	for i := range t.rows {
		t.rows[i].setError(code)
	}
}

// produceCall holds the state of a produce request until its response is sent.
type produceCall struct {
	h       *Handlers
	r       *wire.Request
	topics  []produceTopic  // the response entries, in request order
	pending []pendingAppend // what the response must wait for
	// needsFullResponse is set if an entry may have an error message, record errors or a current leader, none of which
	// plainProduceBody can encode.
	needsFullResponse bool
	// transactional is set if the request has a transactional ID.
	transactional bool
}

// pendingAppend is an append that must be committed before the request completes.
type pendingAppend struct {
	part        Partition
	row         *produceRow
	lastOffset  int64
	leaderEpoch int32 // the leader epoch of the append
	settled     bool  // the partition has reported the commit or its failure to the parked request
}

// produce handles a produce request and any produce requests that are pipelined behind it.
func (h *Handlers) produce(r *wire.Request) {
	for r != nil {
		r = h.producePipelined(r)
	}
}

// request returns the request's body. It must not be called for a parked request, whose body has been reused.
func (p *produceCall) request() *kmsg.ProduceRequest { return p.r.Body.(*kmsg.ProduceRequest) }

// prepare creates the response entries and checks the batches. A rejected batch gets its error in its entry. The
// batches that this broker must write to its logs are added to appends, which prepare returns.
func (p *produceCall) prepare(appends []rowAppend) []rowAppend {
	h, req := p.h, p.request()
	img := h.produceImage(p.r)
	p.transactional = req.TransactionID != nil

	// The checks of the whole request apply to all batches that the client sent, including duplicates.
	var few [maxStackBatches]parsedBatch // avoids a heap allocation for small requests
	batches := h.parseBatches(few[:0], req)
	requestErr := h.transactionError(p.r, req, batches)
	if dedupPartitions(req) {
		batches = h.parseBatches(batches[:0], req)
	}

	// From here on, batches has one element for each partition's entry, in the same order.
	p.topics = newProduceTopics(req)
	if requestErr != nil {
		p.failAll(requestErr)
		return appends
	}

	// Authorize first, because verification can add a partition to the transaction.
	if h.Authorizer != nil {
		p.rejectUnauthorizedTopics(img)
	}
	if p.transactional {
		p.verifyBatches(img, batches)
	}

	firstOwn := len(appends) // the earlier elements belong to other requests of the group
	for i := range p.topics {
		partitions := len(p.topics[i].rows)
		appends = p.checkTopic(appends, img, i, batches[:partitions])
		batches = batches[partitions:]
	}

	if h.Links != nil && img.HasLinks() {
		local := p.forward(img, appends[firstOwn:])
		appends = appends[:firstOwn+len(local)]
	}
	return appends
}

// newProduceTopics returns a response entry for each topic and partition of a request.
func newProduceTopics(req *kmsg.ProduceRequest) []produceTopic {
	topics := make([]produceTopic, len(req.Topics))
	for i := range req.Topics {
		requested := &req.Topics[i]
		rows := make([]produceRow, len(requested.Partitions))
		for j := range rows {
			rows[j].partition = requested.Partitions[j].Partition
		}
		topics[i] = produceTopic{name: requested.Topic, id: requested.TopicID, rows: rows}
	}
	return topics
}

// topicName returns the name of a topic of the request. ok is false if the request has a topic ID that is unknown.
func (p *produceCall) topicName(img *metadata.Image, t *produceTopic) (name string, ok bool) {
	if p.r.Version < produceTopicIDsSince {
		return t.name, true
	}
	if topic := img.TopicByID(t.id); topic != nil {
		return topic.Name, true
	}
	return "", false
}

// transactionError returns the error with which a request's transactional batches fail the whole request, or nil.
// Such batches need a transactional ID that the client is authorized to use (TXN-18), and must all have the same
// producer ID and epoch (TXN-39).
func (h *Handlers) transactionError(r *wire.Request, req *kmsg.ProduceRequest, batches []parsedBatch) error {
	if !transactional(batches) {
		return nil
	}
	if req.TransactionID == nil || !h.mayTransaction(r, kmsg.ACLOperationWrite, *req.TransactionID) {
		return kerr.TransactionalIDAuthorizationFailed
	}
	if mixedProducers(batches) {
		return &errorWithMessage{kerr.InvalidProducerIDMapping,
			"Transactional records contained more than one producer ID"}
	}
	return nil
}

// rejectUnauthorizedTopics fails the entries of the topics that the client isn't authorized to write to.
func (p *produceCall) rejectUnauthorizedTopics(img *metadata.Image) {
	for i := range p.topics {
		t := &p.topics[i]
		name, known := p.topicName(img, t)
		if !known {
			continue // there is no name to authorize; checkTopic rejects the ID
		}
		if !p.h.mayTopic(p.r, kmsg.ACLOperationWrite, name) {
			t.setError(kerr.TopicAuthorizationFailed.Code)
		}
	}
}

// checkTopic checks the batches of p.topics[topic], one for each of its partitions. It adds the accepted ones to
// appends, which it returns.
func (p *produceCall) checkTopic(appends []rowAppend, img *metadata.Image, topic int,
	batches []parsedBatch) []rowAppend {
	t := &p.topics[topic]
	name, known := p.topicName(img, t)
	if !known {
		t.setError(kerr.UnknownTopicID.Code) // PROD-28
		return appends
	}

	for i := range t.rows {
		row, sent := &t.rows[i], &batches[i]
		if row.failed() {
			continue // the topic is unauthorized
		}
		part, err := p.checkBatch(name, t.id, row.partition, sent)
		if err != nil {
			p.fail(row, err)
			continue
		}

		accepted := rowAppend{call: p, topic: int32(topic), row: row, part: part, batch: sent.Batch}
		if sent.verification != nil {
			accepted.verified = sent.verification.Point()
		}
		appends = append(appends, accepted)
	}
	return appends
}

// checkBatch returns the partition to which a batch must be appended, or the reason for rejecting the batch. If there
// are several reasons, the order of the checks decides which one the client sees. Leadership and the batch's contents
// are checked later, by the append.
func (p *produceCall) checkBatch(topic string, id metadata.TopicID, partition int32,
	sent *parsedBatch) (Partition, error) {
	part, err := p.h.Partitions.Partition(topic, partition)
	if err != nil {
		return nil, err
	}
	if p.r.Version >= produceTopicIDsSince && part.TopicID() != id { // the topic was re-created
		return nil, kerr.UnknownTopicID
	}

	if sent.err != nil {
		return nil, sent.err
	}
	if acks := p.request().Acks; acks != acksAll && acks != acksNone && acks != acksLeader {
		return nil, kerr.InvalidRequiredAcks // see rule PROD-01 in kafka-rules.md
	}
	if err := p.checkRecords(part, topic, sent); err != nil {
		return nil, err
	}
	if sent.verification != nil && sent.verification.err != nil {
		return nil, sent.verification.err
	}
	return part, nil
}

// fail sets an entry's error code, and the details that err has for the client.
func (p *produceCall) fail(row *produceRow, err error) {
	p.needsFullResponse = true
	if errors.Is(err, storage.ErrBatchLost) {
		p.failLost(row, err)
		return
	}

	row.setError(p.h.code(err))
	if rejected, ok := errors.AsType[*storage.AppendError](err); ok {
		row.info.LogStartOffset = rejected.LogStartOffset
		row.recordErrors = rejected.RecordErrors
		sendsMessage := len(rejected.RecordErrors) > 0 || errors.Is(err, storage.ErrTooManyProducers)
		if sendsMessage && rejected.Message != "" {
			row.message = &rejected.Message
		}
	}
	if withMessage, ok := errors.AsType[*errorWithMessage](err); ok {
		row.message = &withMessage.message
	}
	if rejected, ok := errors.AsType[*metadata.APIError](err); ok && rejected.Message != "" {
		row.message = &rejected.Message
	}
}

// failAll fails every entry.
func (p *produceCall) failAll(err error) {
	for _, t := range p.topics {
		for i := range t.rows {
			p.fail(&t.rows[i], err)
		}
	}
}

// finish is called after the appends. It completes the request, or parks it until its batches are committed.
func (p *produceCall) finish() {
	req := p.request()
	if req.Acks == acksNone {
		if err := p.firstError(); err != nil {
			p.r.Close(err) // PROD-02: with acks=0, a disconnect is the only way to report an error
		} else {
			p.r.NoReply()
		}
		return
	}

	// An append may be committed already, for example if its partition has no followers.
	p.pending = slices.DeleteFunc(p.pending, func(a pendingAppend) bool {
		return a.part.Committed(a.lastOffset, a.leaderEpoch)
	})
	if len(p.pending) == 0 {
		p.respond()
		return
	}
	p.park(time.Duration(req.TimeoutMillis) * time.Millisecond)
}

// firstError returns an error that describes the first failed partition of a request with acks=0, or nil if none has
// failed.
func (p *produceCall) firstError() error {
	for _, t := range p.topics {
		for i := range t.rows {
			row := &t.rows[i]
			if !row.failed() {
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
