package handlers

import (
	"errors"
	"sync"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Clients pipeline produce requests. Requests that have arrived together are handled as a group, so that their batches
// for the same partition can be written to the log with one system call.

// rowAppend is a batch to append, and its entry in the response.
type rowAppend struct {
	call       *produceCall
	topic, row int
	part       Partition // nil after the append
	verified   *storage.TxnPoint
	batch      batch.Batch
}

// produceGroup holds the state of a group of pipelined requests until they are completed or parked. It is pooled,
// because it is larger than all other allocations of a small request combined.
type produceGroup struct {
	calls    [storage.MaxBatchesPerAppend]produceCall
	appends  [storage.MaxBatchesPerAppend]rowAppend
	rows     [storage.MaxBatchesPerAppend]*rowAppend
	requests [storage.MaxBatchesPerAppend]replica.AppendRequest
	done     [storage.MaxBatchesPerAppend]storage.Appended
}

var produceGroups = sync.Pool{New: func() any { return new(produceGroup) }}

// producePipelined handles r and the produce requests that are pipelined behind it. If it has read a request that can't
// be part of the group, it returns that request, which must be handled next. Otherwise it returns nil.
func (h *Handlers) producePipelined(r *wire.Request) (later *wire.Request) {
	round := produceGroups.Get().(*produceGroup)
	calls, appends, n := &round.calls, round.appends[:0], 0
	for r != nil {
		// Two kinds of requests are never grouped. A transactional request is handled on its own, because it can be verified
		// only after the earlier batches have been appended. A request with acks=0 is handled on its own, because an error
		// closes the connection, and later requests must then have no effect.
		req := r.Body.(*kmsg.ProduceRequest)
		ungrouped := req.TransactionID != nil || req.Acks == 0
		if ungrouped && n > 0 {
			later = r
			break
		}
		calls[n] = produceCall{h: h, r: r}
		appends = calls[n].prepare(appends)
		n++
		if ungrouped || n == len(calls) {
			break
		}
		r = r.NextPipelined()
	}
	round.append(appends)
	for i := range calls[:n] {
		calls[i].finish()
	}
	clear(calls[:n])
	clear(round.appends[:min(len(appends), len(round.appends))])
	produceGroups.Put(round)
	return later
}

// append appends all batches, preserving the order within each partition.
func (round *produceGroup) append(appends []rowAppend) {
	singlePartition := true // all batches are for the same partition
	for i := range appends {
		singlePartition = singlePartition && appends[i].part == appends[0].part
	}
	for i := range appends {
		if appends[i].part != nil {
			round.appendGroup(appends[i:], singlePartition)
		}
	}
}

// maxLookahead is how many batches appendGroup scans to find more batches for the same partition.
const maxLookahead = 32

// appendGroup appends the first batch and the following ones for the same partition.
func (round *produceGroup) appendGroup(appends []rowAppend, singlePartition bool) {
	rows, requests, done := &round.rows, &round.requests, &round.done
	part, acks, n := appends[0].part, appends[0].acks(), 0
	for i := range appends[:min(len(appends), maxLookahead)] {
		a := &appends[i]
		if a.part != part {
			continue
		}
		if n == len(rows) || a.acks() != acks {
			break
		}
		requests[n] = replica.AppendRequest{Batch: a.batch, Acks: acks, Origin: storage.OriginClient,
			Verified: a.verified, SinglePartition: singlePartition}
		a.part, rows[n] = nil, a
		n++
	}
	part.AppendBatches(requests[:n], done[:n])
	for i, a := range rows[:n] {
		a.call.appended(a, part, done[i])
	}
	clear(rows[:n])
	clear(requests[:n])
	clear(done[:n])
}

func (a *rowAppend) acks() int16 { return a.call.r.Body.(*kmsg.ProduceRequest).Acks }

// appended records the result of an append in its response entry.
func (p *produceCall) appended(a *rowAppend, part Partition, done storage.Appended) {
	row := &p.topics[a.topic].rows[a.row]
	if done.Err != nil {
		p.fail(row, done.Err)
		p.hasErrors = true
		if errors.Is(done.Err, replica.ErrNotEnoughReplicas) {
			// The log is healthy, so the response includes the log start offset, as it does when the log rejects records (rule
			// PROD-16 in kafka-rules.md).
			row.info.LogStartOffset, _, _ = part.Offsets()
		}
		return
	}
	row.info = done.Info
	if a.acks() == -1 {
		p.pending = append(p.pending, pendingAppend{part, a.topic, a.row, done.Info.LastOffset, done.Info.LeaderEpoch})
	}
}
