package handlers

import (
	"errors"
	"sync"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/base/clients"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Clients pipeline produce requests. Requests that have arrived together are handled as a group, so that their batches
// for the same partition can be written to the log with one system call.

// rowAppend is an accepted batch that is yet to be appended, and its entry in the response.
type rowAppend struct {
	call  *produceCall
	row   *produceRow
	topic int32 // the index in call.topics
	taken bool  // appendToPartition has taken the batch

	part     Partition
	batch    batch.Batch
	verified *storage.TxnPoint // see replica.AppendRequest
}

// produceGroup holds the state of a group of pipelined requests until they are completed or parked. It is pooled,
// because it is larger than all other allocations of a small request combined.
type produceGroup struct {
	calls   [storage.MaxBatchesPerAppend]produceCall
	appends [storage.MaxBatchesPerAppend]rowAppend // if the calls have more batches, those move to a larger slice

	// These hold the batches, the arguments and the results of one call of Partition.AppendBatches.
	taken    [storage.MaxBatchesPerAppend]*rowAppend
	requests [storage.MaxBatchesPerAppend]replica.AppendRequest
	results  [storage.MaxBatchesPerAppend]storage.Appended
}

var produceGroups = sync.Pool{New: func() any { return new(produceGroup) }}

// producePipelined handles r and the produce requests that are pipelined behind it. If it has read a request that can't
// be part of the group, it returns that request, which must be handled next. Otherwise it returns nil.
func (h *Handlers) producePipelined(r *wire.Request) (later *wire.Request) {
	group := produceGroups.Get().(*produceGroup)
	calls, appends := group.calls[:0], group.appends[:0]
	produced := r.Conn.Client().Producing()

	for r != nil {
		alone := mustProduceAlone(r)
		if alone && len(calls) > 0 {
			later = r
			break
		}

		calls = append(calls, produceCall{h: h, r: r})
		appends = calls[len(calls)-1].prepare(appends)
		if alone || len(calls) == len(group.calls) {
			break
		}
		r = r.NextPipelined()
	}

	group.appendAll(appends, &produced)
	produced.Flush()

	for i := range calls {
		calls[i].finish()
	}

	// The pool must not keep the requests and their buffers alive.
	clear(calls)
	clear(group.appends[:min(len(appends), len(group.appends))])
	produceGroups.Put(group)
	return later
}

// mustProduceAlone reports whether a request can't be grouped with others. A transactional request can be verified only
// after the earlier batches have been appended. With acks=0, an error closes the connection, and later requests must
// then have no effect.
func mustProduceAlone(r *wire.Request) bool {
	req := r.Body.(*kmsg.ProduceRequest)
	return req.TransactionID != nil || req.Acks == acksNone
}

// appendAll appends all batches, preserving the order within each partition (rule PROD-31 in kafka-rules.md).
func (g *produceGroup) appendAll(appends []rowAppend, produced *clients.Tally) {
	singlePartition := true // all batches are for the same partition
	for i := range appends {
		singlePartition = singlePartition && appends[i].part == appends[0].part
	}

	for i := range appends {
		if !appends[i].taken {
			bytes := g.appendToPartition(appends[i:], singlePartition)
			produced.Add(appends[i].part.TopicID(), bytes)
		}
	}
}

// maxLookahead is how many batches appendToPartition scans to find more batches for the same partition.
const maxLookahead = 32

// appendToPartition appends the first batch, together with following ones that have the same partition and acks. It
// returns the bytes that the log has taken.
func (g *produceGroup) appendToPartition(appends []rowAppend, singlePartition bool) (bytes int64) {
	part, acks := appends[0].part, appends[0].call.request().Acks
	taken, requests := g.taken[:0], g.requests[:0]
	for i := range min(len(appends), maxLookahead) {
		a := &appends[i]
		if a.taken || a.part != part {
			continue
		}
		if len(taken) == len(g.taken) || a.call.request().Acks != acks {
			break // the partition's later batches must not overtake this one
		}

		a.taken = true
		taken = append(taken, a)
		requests = append(requests, replica.AppendRequest{Batch: a.batch, Acks: acks, Origin: storage.OriginClient,
			Verified: a.verified, SinglePartition: singlePartition})
	}

	results := g.results[:len(requests)]
	part.AppendBatches(requests, results)
	for i, a := range taken {
		a.call.recordAppend(a.row, part, results[i])
		bytes += int64(a.row.info.Bytes)
	}

	clear(taken)
	clear(requests)
	clear(results)
	return bytes
}

// recordAppend records the result of an append in its response entry. With acks=all, a successful append becomes
// pending: the response must wait for its commit.
func (p *produceCall) recordAppend(row *produceRow, part Partition, result storage.Appended) {
	if result.Err != nil {
		p.fail(row, result.Err)
		if errors.Is(result.Err, replica.ErrNotEnoughReplicas) {
			// The log is healthy, so the response includes the log start offset, as it does when the log rejects records (rule
			// PROD-16 in kafka-rules.md).
			row.info.LogStartOffset, _, _ = part.Offsets()
		}
		return
	}

	row.info = result.Info
	if p.request().Acks == acksAll {
		p.pending = append(p.pending,
			pendingAppend{part: part, row: row, lastOffset: result.Info.LastOffset, leaderEpoch: result.Info.LeaderEpoch})
	}
}
