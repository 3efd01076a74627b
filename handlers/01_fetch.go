package handlers

import (
	"cmp"
	"errors"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Fetch, v4 to v18, and v0 to v3 if --kafka-version is older than 4.0 (fetch_legacy.go).
//
// The partitions are read immediately, in order, within the request's size limits. The first partition with data
// returns at least one batch, regardless of its size. If fewer than min_bytes are available and no partition has an
// error, the fetch is parked for up to max_wait (fetch_parked.go). A parked fetch uses no goroutine; it is woken when
// one of its partitions changes. Records are sent as they are stored (fetch_response.go), but some consumers get
// no batches that compaction has emptied (fetch_empty_batches.go).
//
// A partition returns no records while they are being downloaded from tiered storage. Unless the other partitions
// satisfy min_bytes, the fetch waits for the download. The timeout is then remote.fetch.max.wait.ms instead of max_wait
// (rule FETCH-36 in kafka-rules.md). Such records and converted ones stay in memory until they are sent. A partition
// therefore also returns none while the connection waits for that memory (wire.ReadMemory).
//
//	v7   sessions (KIP-227, fetch_session.go)   v11  rack ID
//	v12  flexible; diverging epochs             v13  topic IDs
//	v15  the replica ID is a tagged field       v16  current leader, if another broker leads

const (
	// storageErrorSince is the first version that supports KAFKA_STORAGE_ERROR (KIP-112). Older clients get
	// NOT_LEADER_OR_FOLLOWER.
	storageErrorSince  = 6
	fetchSessionsSince = 7
	fetchFlexibleSince = 12
	fetchTopicIDsSince = 13
	// replicaFetchSince is the oldest version that followers use. It is the first version that includes the follower's
	// broker epoch (KIP-903).
	replicaFetchSince    = 15
	fetchLeaderHintSince = 16
)

// debugReplica is the replica ID of a debugging consumer, which may read up to the log end offset.
const debugReplica = -2

// fetchPartition is one partition of a fetch, as it appears in the request.
type fetchPartition struct {
	topic     string // empty from v13 on, which uses topic IDs
	id        metadata.TopicID
	partition int32
	resolved  string // the topic name for id, which a session caches; "" if no lookup has found it

	offset             int64
	maxBytes           int32
	currentLeaderEpoch int32
	lastFetchedEpoch   int32
}

// topicName returns the topic's name, whether the request has the name or an ID that has been resolved.
func (p *fetchPartition) topicName() string { return cmp.Or(p.topic, p.resolved) }

// resolveTopicID looks up the name for the topic ID, and reports whether there is one. If the topic has been deleted,
// the name that a session has cached remains.
func (p *fetchPartition) resolveTopicID(img *metadata.Image) bool {
	if t := img.TopicByID(p.id); t != nil {
		p.resolved = t.Name
	}
	return p.resolved != ""
}

// fetchRow is the response entry for one partition.
type fetchRow struct {
	request *fetchPartition
	part    Partition // nil if the lookup has failed with code
	code    int16
	read    replica.ReadResult

	preferred    int32 // the replica from which the consumer should read instead
	hasPreferred bool  // true if preferred is set

	wasRead    bool  // the partition has been read at least once without an error
	endSegment int64 // the segment that held the last readable offset when the partition was first read
	atEnd      readAtEnd
}

// hasRecords reports whether the entry has records.
func (row *fetchRow) hasRecords() bool { return row.code == 0 && row.read.Records.Bytes > 0 }

// fetchCall holds the state of a fetch request until its response is sent.
type fetchCall struct {
	h   *Handlers
	r   *wire.Request
	ctx fetchContext // fetch session state

	memory wire.ReadMemory

	minBytes, maxBytes int64
	maxWait            time.Duration
	finalRead          bool // if set, respond after the next read, even if it returns less than min_bytes
	downloading        bool // in the last read, a partition was waiting for tiered storage
	awaitsMemory       bool // in the last read, a partition was waiting for memory
	isolation          replica.Isolation
	replicaID          int32
	rack               string // the consumer's rack

	// all holds every response entry, in response order. It starts with the readable partitions (f.rows), followed by the
	// rejected ones, which don't exist or which the client isn't authorized to read. The errors of rejected partitions
	// don't end the wait for min_bytes (FETCH-07).
	all  []fetchRow
	rows []fetchRow // partitions that exist and may be read, in the order of the request

	buffers *fetchBuffers // nil unless the entries are in pooled memory
}

func (h *Handlers) fetch(r *wire.Request) {
	req := r.Body.(*kmsg.FetchRequest)
	replicaID := req.ReplicaID
	if r.Version >= replicaFetchSince {
		replicaID = req.ReplicaState.ID
	}
	isFollower := replicaID >= 0 && r.Internal() && r.Version >= replicaFetchSince
	if isFollower {
		h.replicaFetch(r, req, replicaID, req.ReplicaState.Epoch)
		return
	}

	// Find out what to read. In a session, the request lists only the partitions that have changed.
	f := h.newFetchCall(r, req, replicaID)
	img := h.Metadata.Image()
	requested, code := f.openSession(req, img)
	r.Body = nil // the request may be parked for a long time, and the body is no longer needed
	if code != 0 {
		f.respondError(code, nil)
		return
	}
	f.resolve(requested, img)

	anyReadable := len(f.rows) > 0 || f.ctx.skipsIdle
	validIsolation := f.isolation == replica.ReadUncommitted || f.isolation == replica.ReadCommitted
	if anyReadable && !validIsolation {
		f.respondError(kerr.InvalidRequest.Code, errorRows(req, kerr.InvalidRequest.Code))
		return
	}

	f.finalRead = f.maxWait <= 0
	f.read()
	if f.downloading { // wait for tiered storage, even if the client didn't ask to wait (FETCH-36)
		f.maxWait = time.Duration(h.settings.remoteFetchMaxWait.Load())
	}
	if f.downloading || f.awaitsMemory {
		f.minBytes = max(f.minBytes, 1)
	}

	if !anyReadable || f.maxWait <= 0 || f.satisfied() {
		f.respond()
		return
	}
	f.park()
}

// newFetchCall returns the state of a consumer's fetch, with the request's size limits capped at the broker's (rule
// FETCH-12 in kafka-rules.md).
func (h *Handlers) newFetchCall(r *wire.Request, req *kmsg.FetchRequest, replicaID int32) *fetchCall {
	maxBytes := min(int64(req.MaxBytes), h.settings.fetchMaxBytes)
	if r.Version < fetchBatchesSince {
		maxBytes = min(maxBytes, maxLegacyFetchBytes)
	}
	maxBytes = h.maxFetchBytes(r, maxBytes)

	return &fetchCall{
		h:         h,
		r:         r,
		memory:    r.ReadMemory(),
		minBytes:  min(int64(req.MinBytes), maxBytes),
		maxBytes:  maxBytes,
		maxWait:   time.Duration(req.MaxWaitMillis) * time.Millisecond,
		isolation: replica.Isolation(req.IsolationLevel),
		replicaID: replicaID,
		rack:      req.Rack,
	}
}

// resolve sets f.all and f.rows to new entries for the requested partitions. It looks up each partition, and rejects
// those that don't exist or that the client isn't authorized to read.
func (f *fetchCall) resolve(requested []fetchPartition, img *metadata.Image) {
	// A client with a broker's replica ID needs a permission on the cluster, instead of one on each topic.
	isReplica := f.replicaID >= 0
	unauthorizedReplica := isReplica && !f.h.mayCluster(f.r, kmsg.ACLOperationClusterAction)
	permissions := topicPermissions{h: f.h, r: f.r, op: kmsg.ACLOperationRead}

	type rejection struct {
		index int32 // in requested
		code  int16
	}
	var unknownIDs, rejected []rejection
	f.all = f.newRows(len(requested))
	readable := 0
	for i := range requested {
		fp := &requested[i]
		if unauthorizedReplica {
			rejected = append(rejected, rejection{int32(i), kerr.TopicAuthorizationFailed.Code})
			continue
		}
		if f.r.Version >= fetchTopicIDsSince && !fp.resolveTopicID(img) {
			unknownIDs = append(unknownIDs, rejection{int32(i), kerr.UnknownTopicID.Code})
			continue
		}
		if !isReplica && !permissions.may(fp.topicName()) {
			rejected = append(rejected, rejection{int32(i), kerr.TopicAuthorizationFailed.Code})
			continue
		}
		part, code := f.findPartition(fp)
		if code == kerr.UnknownTopicOrPartition.Code {
			rejected = append(rejected, rejection{int32(i), code})
			continue
		}

		// Any other error, such as NOT_LEADER_OR_FOLLOWER, stays among the readable partitions, so that it ends the wait.
		row := &f.all[readable]
		row.request = fp
		row.part, row.code = part, code
		readable++
	}
	f.rows = f.all[:readable:readable]

	for i, r := range append(unknownIDs, rejected...) { // Kafka lists unknown topic IDs first
		row := &f.all[readable+i]
		row.request = &requested[r.index]
		row.code = r.code
		row.read.Aborted = []storage.AbortedTxn{} // Kafka sends an empty list here, but null for other errors
	}
}

// findPartition returns this broker's replica of a partition, or an error code.
func (f *fetchCall) findPartition(fp *fetchPartition) (part Partition, code int16) {
	part, err := f.h.Partitions.Partition(fp.topicName(), fp.partition)
	if err != nil {
		return nil, f.h.code(err)
	}
	if f.r.Version >= fetchTopicIDsSince && part.TopicID() != fp.id { // the topic was re-created
		return nil, kerr.InconsistentTopicID.Code
	}
	return part, 0
}

// read reads every partition within the limits of the request (FETCH-01, FETCH-02).
func (f *fetchCall) read() {
	if f.finalRead {
		f.syncAcknowledged()
	}

	f.downloading, f.awaitsMemory = false, false
	selectsReplica := f.selectsReplica()
	var img *metadata.Image
	if selectsReplica {
		img = f.h.Metadata.Image()
	}

	bytesLeft := f.maxBytes
	atLeastOne := true // until a partition has records, one batch may exceed the limits
	for i := range f.rows {
		row := &f.rows[i]
		if row.part == nil {
			continue // resolve has already set its error code
		}
		if f.replicaID >= 0 { // follower fetches are only allowed on the inter-broker listener (FETCH-31)
			row.code = kerr.NotLeaderForPartition.Code
			continue
		}

		if selectsReplica {
			row.preferred, row.hasPreferred = f.preferred(row, img)
		}
		limit := min(int64(row.request.maxBytes), bytesLeft)
		if selectsReplica && row.hasPreferred {
			f.readRow(row, 0, false) // only the offsets: the consumer must read from the preferred replica (FETCH-26)
		} else {
			f.readRowIfChanged(row, max(limit, 0), atLeastOne)
		}

		if limit < 0 && row.hasRecords() { // with a negative limit, not even one batch may be sent
			row.release()
			row.code = kerr.InvalidRequest.Code
		}
		if row.hasRecords() {
			bytesLeft = max(0, bytesLeft-row.read.Records.Bytes)
			atLeastOne = false
		}
	}
}

// syncAcknowledged lets the next read see all records that have been acknowledged so far.
func (f *fetchCall) syncAcknowledged() {
	var targets syncTargets
	for i := range f.rows {
		if part := f.rows[i].part; part != nil {
			targets.add(part)
		}
	}
	targets.sync()
}

// readRow reads up to maxBytes from a partition into its entry. If atLeastOne is set, the first batch may be larger.
func (f *fetchCall) readRow(row *fetchRow, maxBytes int64, atLeastOne bool) {
	req := replica.ReadRequest{
		Offset:             row.request.offset,
		MaxBytes:           maxBytes,
		AtLeastOne:         atLeastOne,
		Isolation:          f.isolation,
		CurrentLeaderEpoch: row.request.currentLeaderEpoch,
		LastFetchedEpoch:   row.request.lastFetchedEpoch,
		FromFollower:       f.replicaID == consumerReplica && f.r.Version >= followerFetchSince, // FETCH-28
	}
	if f.replicaID == debugReplica && f.isolation == replica.ReadUncommitted {
		req.Reader = replica.ReaderDebug
	}

	var err error
	switch {
	case f.r.Version < fetchZstdSince && f.rejectsZstdTopic(row.request.topic):
		row.read, err = replica.ReadResult{}, kerr.UnsupportedCompressionType
	case f.r.Version < fetchBatchesSince:
		row.read, err = f.readLegacy(row, req)
	case f.replicaID == futureReplica && req.Offset < row.part.LocalLogStartOffset():
		row.read, err = readMovedToTier(row.part, req)
	default:
		req.Memory = &f.memory
		row.read, err = f.readBatches(row.part, req)
	}

	// Records that are in tiered storage are no error for the client. The fetch waits for their download, unless the
	// quota for remote reads has prevented it (FETCH-37).
	if err != nil && errors.Is(err, replica.ErrRemotePending) {
		if !errors.Is(err, replica.ErrRemoteThrottled) {
			f.downloading = true
		}
		err = nil
	}
	if errors.Is(err, replica.ErrMemoryPending) {
		f.awaitsMemory = true
		err = nil
	}
	row.code = f.h.code(err)

	if leader := row.read.Redirect; leader != nil { // this broker is a follower whose log is damaged
		row.preferred, row.hasPreferred = *leader, true
	}
	if err == nil && !row.wasRead {
		row.wasRead = true
		row.endSegment = row.read.EndSegment
	}
}

// satisfied reports whether the response can be sent before max_wait expires.
func (f *fetchCall) satisfied() bool {
	var bytes int64
	for i := range f.rows {
		row := &f.rows[i]
		if row.endsWait(f.isolation) {
			return true
		}
		bytes += row.read.Records.Bytes
	}
	return bytes >= f.minBytes
}

// endsWait reports whether the entry completes its fetch, regardless of min_bytes.
func (row *fetchRow) endsWait(iso replica.Isolation) bool {
	// The consumer has to react: handle the error, change replicas or reset its position (FETCH-07, FETCH-08).
	if row.code != 0 || row.hasPreferred || row.read.Diverging != nil {
		return true
	}

	readableEnd := row.read.HighWatermark
	if iso == replica.ReadCommitted {
		readableEnd = row.read.LastStableOffset
	}

	// The fetch offset is in an inactive segment, or the log has rolled during the wait (FETCH-10).
	rolled := row.read.EndSegment > row.endSegment && row.request.offset < readableEnd
	if row.read.OlderSegment || rolled {
		return true
	}

	// The partition has more data than its size limit allows, so waiting would add nothing (FETCH-11).
	return row.read.Records.Bytes > 0 && row.read.Records.Next < readableEnd
}

// reauthorize rejects the partitions for which the client has lost its read permission since the fetch arrived.
func (f *fetchCall) reauthorize() {
	if f.h.Authorizer == nil || f.replicaID >= 0 {
		return
	}

	permissions := topicPermissions{h: f.h, r: f.r, op: kmsg.ACLOperationRead}
	for i := range f.rows {
		row := &f.rows[i]
		if permissions.may(row.request.topicName()) {
			continue
		}
		row.release()
		row.code = kerr.TopicAuthorizationFailed.Code
		row.hasPreferred = false
		row.read.Aborted = []storage.AbortedTxn{} // the same value that resolve sets
	}
}

// release frees records that were read but won't be sent.
func (f *fetchCall) release() {
	for i := range f.rows {
		f.rows[i].release()
	}
}

func (row *fetchRow) release() {
	if row.read.Records.Release != nil {
		row.read.Records.Release()
	}
	row.read = replica.ReadResult{}
}

// respondError responds with a top-level error.
func (f *fetchCall) respondError(code int16, rows []kmsg.FetchResponseTopic) {
	resp := kmsg.NewPtrFetchResponse()
	resp.ErrorCode, resp.Topics = code, rows
	f.r.Reply(resp)
}

// errorRows returns entries that repeat a top-level error for every partition, because clients before version 13 check
// only partition errors.
func errorRows(req *kmsg.FetchRequest, code int16) []kmsg.FetchResponseTopic {
	if req.Version >= fetchTopicIDsSince {
		return nil
	}

	topics := make([]kmsg.FetchResponseTopic, 0, len(req.Topics))
	for _, requested := range req.Topics {
		rt := kmsg.NewFetchResponseTopic()
		rt.Topic = requested.Topic
		for j := range requested.Partitions {
			rp := kmsg.NewFetchResponseTopicPartition()
			rp.Partition = requested.Partitions[j].Partition
			rp.ErrorCode = code
			rp.HighWatermark, rp.LastStableOffset, rp.LogStartOffset = -1, -1, -1
			rp.PreferredReadReplica = -1
			rp.AbortedTransactions = []kmsg.FetchResponseTopicPartitionAbortedTransaction{}
			rp.RecordBatches = []byte{}
			rt.Partitions = append(rt.Partitions, rp)
		}
		topics = append(topics, rt)
	}
	return topics
}

// respond sends the records that were read. An incremental fetch omits the partitions without changes. It fails if a
// newer request has arrived for the same session.
func (f *fetchCall) respond() {
	if f.respondIfThrottled() {
		return
	}

	rows, sessionID, code := f.ctx.finish(f.all)
	if code != 0 {
		f.release()
		f.respondError(code, nil)
		return
	}

	sent := f.r.Conn.Client().Fetching()
	for i := range rows {
		row := &rows[i]
		if row.code == kerr.KafkaStorageError.Code && f.r.Version < storageErrorSince {
			row.code = kerr.NotLeaderForPartition.Code
		}
		if row.hasRecords() {
			row.part.CountSent(row.read.Records.Bytes)
			sent.Add(row.part.TopicID(), row.read.Records.Bytes)
		}
	}
	sent.Flush()
	f.memory.Responding()
	body := f.body(sessionID, rows)
	f.dropEntries()
	f.r.ReplyBody(body)
}
