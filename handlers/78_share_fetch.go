package handlers

import (
	"container/list"
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/share"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ShareFetch (key 78), versions 1 and 2: a member of a share group acquires records and acknowledges earlier ones
// (KIP-932).
//
// The fetch reads the partitions in the member's share session. For fairness, each request starts with a different
// partition. If there is too little data, the fetch is parked (share_fetch_parked.go). Records are sent as stored, in
// whole batches, together with the offset ranges that the member has acquired.
//
//	v1  max_records   v2  strict record limit (KIP-1206); lock renewal (KIP-1222)

// shareRow is the response entry for one partition.
type shareRow struct {
	share.SessionPartition
	part      Partition
	sharePart *share.GroupPartition
	code      int16
	fetched   share.Fetched
	wait      *list.Element // set while the fetch is parked

	ack *shareAckPartition // nil if the request has no acknowledgements for the partition
}

// shareFetchCall holds the state of a share fetch until its response is sent.
type shareFetchCall struct {
	h             *Handlers
	r             *wire.Request
	memory        wire.ReadMemory
	group, member string
	epoch         int32

	minBytes, maxBytes    int64
	maxRecords, batchSize int64
	exact                 bool // acquire at most maxRecords, even if that splits a batch
	maxWait               time.Duration

	rows []shareRow
	// readable lists the partitions that this broker leads, as indexes into f.rows, in the order in which they are read.
	readable []int32
	acks     *shareAcks // nil if there are none

	// unfinished counts the operations that must complete before the response is sent: the fetch itself and, if there are
	// any, the acknowledgements.
	unfinished atomic.Int32
}

func (h *Handlers) shareFetch(r *wire.Request) {
	req := r.Body.(*kmsg.ShareFetchRequest)
	f := &shareFetchCall{h: h, r: r, memory: r.ReadMemory(), epoch: req.ShareSessionEpoch,
		maxWait:    time.Duration(req.MaxWaitMillis) * time.Millisecond,
		maxRecords: int64(req.MaxRecords), batchSize: int64(req.BatchSize), exact: req.ShareAcquireMode == 1}
	f.maxBytes = min(int64(req.MaxBytes), h.settings.fetchMaxBytes)
	f.minBytes = min(int64(req.MinBytes), f.maxBytes)
	if rejected := h.checkShareRequest(r, req.GroupID, req.MemberID); rejected != nil {
		f.reject(rejected)
		return
	}
	renews := r.Version >= 2 && req.IsRenewAck
	if renews && (req.MaxBytes != 0 || req.MinBytes != 0 || req.MaxRecords != 0 || req.MaxWaitMillis != 0) {
		f.reject(kerr.InvalidRequest)
		return
	}
	f.group, f.member = *req.GroupID, *req.MemberID
	requested, acknowledges := f.partitions(req)
	session, err := f.session(req, requested, acknowledges)
	if err == kerr.ShareSessionLimitReached && f.maxWait > 0 {
		f.rejectLater(err)
		return
	}
	if err != nil {
		f.reject(err)
		return
	}
	r.Body = nil // the request may be parked for a long time, and the body is no longer needed
	f.unfinished.Store(2)
	if acknowledges {
		h.acknowledgeShares(r, f.acks, f.finished)
	} else {
		f.acks = nil
		f.unfinished.Store(1)
	}
	if !renews {
		f.resolve(session)
	}
	if len(f.readable) == 0 || f.maxBytes <= 0 || f.maxRecords <= 0 || f.poll(f.maxWait <= 0) {
		f.finished()
		return
	}
	f.park()
}

// partitions returns the partitions in the request, and collects its acknowledgements.
func (f *shareFetchCall) partitions(req *kmsg.ShareFetchRequest) (requested []share.Key, acknowledges bool) {
	f.acks = newShareAcks(f.group, f.member, f.r.Version, req.IsRenewAck)
	for i := range req.Topics {
		t := &req.Topics[i]
		for j := range t.Partitions {
			p := shareAckPartition{Key: share.Key{Topic: t.TopicID, Partition: t.Partitions[j].Partition}}
			for _, b := range t.Partitions[j].AcknowledgementBatches {
				p.acks = append(p.acks, share.Acknowledgement{First: b.FirstOffset, Last: b.LastOffset,
					Types: b.AcknowledgeTypes})
			}
			acknowledges = acknowledges || len(p.acks) > 0
			f.acks.partitions = append(f.acks.partitions, p)
			requested = append(requested, p.Key)
		}
	}
	return requested, acknowledges
}

// session opens or continues the member's session, and returns the partitions to read (rules SHARE-10, SHARE-11 in
// kafka-rules.md).
func (f *shareFetchCall) session(req *kmsg.ShareFetchRequest, requested []share.Key, acknowledges bool) (
	[]share.SessionPartition, *kerr.Error) {
	s := f.h.SharePartitions
	if f.epoch != share.OpenEpoch {
		var forgotten []share.Key
		for i := range req.ForgottenTopicsData {
			for _, n := range req.ForgottenTopicsData[i].Partitions {
				forgotten = append(forgotten, share.Key{Topic: req.ForgottenTopicsData[i].TopicID, Partition: n})
			}
		}
		return s.Continue(f.group, f.member, f.epoch, requested, forgotten)
	}
	if acknowledges {
		return nil, kerr.InvalidRequest
	}
	if err := s.Open(f.group, f.member, requested, f.r.Conn); err != nil {
		return nil, err
	}
	all := make([]share.SessionPartition, len(requested))
	for i, k := range requested {
		all[i] = share.SessionPartition{Key: k, Added: true} // the first response includes every partition
	}
	return all, nil
}

// resolve looks up the partitions of the session.
func (f *shareFetchCall) resolve(session []share.SessionPartition) {
	img := f.h.Metadata.Image()
	f.rows = make([]shareRow, len(session))
	f.readable = make([]int32, 0, len(session))
	for n := range session {
		i := (n + int(f.epoch)) % len(session)
		row := &f.rows[i]
		row.SessionPartition = session[i]
		if row.code = f.find(row, img); row.code == 0 {
			f.readable = append(f.readable, int32(i))
		}
	}
}

func (f *shareFetchCall) find(row *shareRow, img *metadata.Image) int16 {
	topic := img.TopicByID(row.Topic)
	if topic == nil {
		return kerr.UnknownTopicID.Code
	}
	if !f.h.mayTopic(f.r, kmsg.ACLOperationRead, topic.Name) {
		return kerr.TopicAuthorizationFailed.Code
	}
	var err error
	if row.part, err = f.h.Partitions.Partition(topic.Name, row.Partition); err != nil {
		return f.h.code(err)
	}
	if err = row.part.Serving(); err != nil {
		return f.h.code(err)
	}
	row.sharePart = f.h.SharePartitions.Partition(f.group, row.Key, row.part)
	return 0
}

// poll acquires records. It reports whether the fetch can complete, which is the case if records were acquired, if
// every partition has an error, or if the next fetch must reload one. If last is true, the wait is over, so the fetch
// can always complete.
func (f *shareFetchCall) poll(last bool) bool {
	if !last && f.minBytes > 1 && !f.hasMinBytes() {
		return false
	}
	if last {
		f.syncProduced()
	}

	left, records, failed := f.maxBytes, f.maxRecords, 0
	mustReload := false
	each := max(1, f.maxBytes/int64(len(f.readable)))
	for _, i := range f.readable {
		row := &f.rows[i]
		if row.code != 0 {
			failed++
			continue
		}
		if records <= 0 || left <= 0 {
			break
		}
		var err error
		row.fetched, err = row.sharePart.Fetch(share.FetchRequest{Member: f.member, MaxBytes: min(each, left),
			AtLeastOne: left == f.maxBytes, MaxRecords: records, Exact: f.exact, BatchSize: f.batchSize, Memory: &f.memory})
		if errors.Is(err, share.ErrReinitialized) {
			mustReload = true
			continue
		}
		if err != nil {
			row.code = f.h.code(err)
			failed++
			continue
		}
		left -= row.fetched.Records.Bytes
		records -= row.fetched.Count
	}
	return last || mustReload || left < f.maxBytes || failed == len(f.readable)
}

// syncProduced lets the next read see all records that have been acknowledged to their producers.
func (f *shareFetchCall) syncProduced() {
	var targets syncTargets
	for _, i := range f.readable {
		if row := &f.rows[i]; row.code == 0 {
			targets.add(row.part)
		}
	}
	targets.sync()
}

// hasMinBytes reports whether at least min_bytes are available to the member across the partitions.
func (f *shareFetchCall) hasMinBytes() bool {
	bytes := int64(0)
	for _, i := range f.readable {
		bytes += f.rows[i].sharePart.Available(f.minBytes, f.maxBytes)
		if bytes >= f.minBytes {
			return true
		}
	}
	return false
}

// reject responds with a top-level error.
func (f *shareFetchCall) reject(err *kerr.Error) {
	resp := kmsg.NewPtrShareFetchResponse()
	resp.ErrorCode = err.Code
	f.r.Reply(resp)
}

// rejectLater rejects the request after max_wait, so that the member doesn't retry in a tight loop. If the broker is
// stopping, it rejects the request immediately.
func (f *shareFetchCall) rejectLater(err *kerr.Error) {
	ctx, cancel := context.WithTimeout(f.h.Context, f.maxWait)
	stop := context.AfterFunc(ctx, func() {
		cancel()
		f.reject(err)
	})
	f.r.OnDisconnect(func() {
		stop()
		cancel()
	})
}

// finished responds when both the fetch and the acknowledgements are complete.
func (f *shareFetchCall) finished() {
	if f.unfinished.Add(-1) > 0 {
		return
	}
	if f.epoch == share.FinalEpoch {
		f.h.SharePartitions.CloseSession(f.group, f.member)
	}
	f.respond()
}
