package handlers

import (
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
// one of its partitions changes. Records are sent as they are stored (fetch_response.go).
//
// A partition returns no records while they are being downloaded from tiered storage. Unless the other partitions
// satisfy min_bytes, the fetch waits for the download. The timeout is then remote.fetch.max.wait.ms instead of max_wait
// (rule FETCH-36 in kafka-rules.md).
//
//	v7   sessions (KIP-227, fetch_session.go)   v11  rack ID
//	v12  flexible; diverging epochs             v13  topic IDs
//	v15  the replica ID is a tagged field       v16  current leader, if another broker leads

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

// fetchRow is the response entry for one partition.
type fetchRow struct {
	request *fetchPartition
	part    Partition
	code    int16
	read    replica.ReadResult

	preferred    int32 // the replica from which the consumer should read instead
	hasPreferred bool  // true if preferred is set

	wasRead    bool  // the partition has been read at least once without an error
	endSegment int64 // the segment that held the last readable offset when the partition was first read
}

// hasRecords reports whether the entry has records.
func (row *fetchRow) hasRecords() bool { return row.code == 0 && row.read.Records.Bytes > 0 }

// fetchCall holds the state of a fetch request until its response is sent.
type fetchCall struct {
	h   *Handlers
	r   *wire.Request
	ctx fetchContext // fetch session state

	minBytes, maxBytes int64
	maxWait            time.Duration
	finalRead          bool // if set, respond after the next read, even if it returns less than min_bytes
	downloading        bool // in the last read, a partition was waiting for tiered storage
	isolation          replica.Isolation
	replicaID          int32
	rack               string // the consumer's rack

	// all holds every response entry, in response order. It starts with the readable partitions (f.rows), followed by the
	// partitions that don't exist or that the client isn't authorized to read. The errors of these remaining partitions
	// don't end the wait for min_bytes (FETCH-07).
	all  []fetchRow
	rows []fetchRow // partitions that exist and may be read, in the order of the request
}

func (h *Handlers) fetch(r *wire.Request) {
	req := r.Body.(*kmsg.FetchRequest)
	f := &fetchCall{
		h: h, r: r, replicaID: req.ReplicaID, isolation: replica.Isolation(req.IsolationLevel),
		maxWait: time.Duration(req.MaxWaitMillis) * time.Millisecond, rack: req.Rack,
	}
	if r.Version >= 15 {
		f.replicaID = req.ReplicaState.ID
	}
	if f.replicaID >= 0 && r.Internal() && r.Version >= replicaFetchSince {
		h.replicaFetch(r, req, f.replicaID, req.ReplicaState.Epoch)
		return
	}
	f.maxBytes = min(int64(req.MaxBytes), h.settings.fetchMaxBytes) // see rule FETCH-12 in kafka-rules.md
	if r.Version < fetchBatchesSince {
		f.maxBytes = min(f.maxBytes, maxLegacyFetchBytes)
	}
	f.maxBytes = h.maxFetchBytes(r, f.maxBytes)
	f.minBytes = min(int64(req.MinBytes), f.maxBytes)
	img := h.Metadata.Image()
	requested, code := f.open(req, img)
	r.Body = nil // the request may be parked for a long time, and the body is no longer needed
	if code != 0 {
		f.respondError(code, nil)
		return
	}
	f.resolve(requested, img)
	anyReadable := len(f.rows) > 0 || f.ctx.skipsIdle
	if anyReadable && f.isolation != replica.ReadUncommitted && f.isolation != replica.ReadCommitted {
		f.respondError(kerr.InvalidRequest.Code, errorRows(req, kerr.InvalidRequest.Code))
		return
	}
	f.finalRead = f.maxWait <= 0
	f.read()
	if f.downloading {
		f.maxWait, f.minBytes = time.Duration(h.settings.remoteFetchMaxWait.Load()), max(f.minBytes, 1)
	}
	if !anyReadable || f.maxWait <= 0 || f.satisfied() {
		f.respond()
		return
	}
	f.park()
}

// resolve finds the partitions of the request that exist and that the client is authorized to read.
func (f *fetchCall) resolve(requested []fetchPartition, img *metadata.Image) {
	f.all = make([]fetchRow, len(requested))
	type missing struct {
		at   int32
		code int16
	}
	var unknownIDs, unknown []missing // unknown also includes the unauthorized partitions
	permissions := topicPermissions{h: f.h, r: f.r, op: kmsg.ACLOperationRead}
	isReplica := f.replicaID >= 0
	unauthorizedReplica := isReplica && !f.h.mayCluster(f.r, kmsg.ACLOperationClusterAction)
	found := 0
	for i := range requested {
		a := &requested[i]
		row := &f.all[found]
		if unauthorizedReplica {
			unknown = append(unknown, missing{int32(i), kerr.TopicAuthorizationFailed.Code})
			continue
		}
		name := a.topic
		if f.r.Version >= 13 {
			if t := img.TopicByID(a.id); t != nil {
				a.resolved = t.Name
			} else if a.resolved == "" {
				unknownIDs = append(unknownIDs, missing{int32(i), kerr.UnknownTopicID.Code})
				continue
			}
			name = a.resolved
		}
		if !isReplica && !permissions.may(name) {
			unknown = append(unknown, missing{int32(i), kerr.TopicAuthorizationFailed.Code})
			continue
		}
		part, err := f.h.Partitions.Partition(name, a.partition)
		if err != nil {
			if row.code = f.h.code(err); row.code == kerr.UnknownTopicOrPartition.Code {
				unknown = append(unknown, missing{int32(i), row.code})
				row.code = 0
				continue
			}
		} else if f.r.Version >= 13 && part.TopicID() != a.id { // the topic was re-created
			row.code = kerr.InconsistentTopicID.Code
		} else {
			row.part = part
		}
		row.request = a
		found++
	}
	f.rows = f.all[:found:found]
	for i, m := range append(unknownIDs, unknown...) { // Kafka lists unknown topic IDs first
		row := &f.all[found+i]
		row.request, row.code = &requested[m.at], m.code
		row.read.Aborted = []storage.AbortedTxn{} // Kafka sends an empty list here, but null for other errors
	}
}

// read reads every partition within the limits of the request (FETCH-01, FETCH-02).
func (f *fetchCall) read() {
	left, atLeastOne := f.maxBytes, true
	f.downloading = false
	var image *metadata.Image
	if f.selectsReplica() {
		image = f.h.Metadata.Image()
	}
	for i := range f.rows {
		row := &f.rows[i]
		switch {
		case row.part == nil: // resolve has already set its error code
			continue
		case f.replicaID >= 0:
			// Follower fetches are only allowed on the inter-broker listener (FETCH-31).
			row.code = kerr.NotLeaderForPartition.Code
			continue
		}
		var err error
		limit := min(int64(row.request.maxBytes), left)
		readReq := replica.ReadRequest{
			Offset: row.request.offset, MaxBytes: max(limit, 0), AtLeastOne: atLeastOne, Isolation: f.isolation,
			CurrentLeaderEpoch: row.request.currentLeaderEpoch, LastFetchedEpoch: row.request.lastFetchedEpoch,
			ToLogEnd:     f.replicaID == debugReplica && f.isolation == replica.ReadUncommitted,
			FromFollower: f.replicaID == consumerReplica && f.r.Version >= followerFetchSince, // see rule FETCH-28
			Acknowledged: f.finalRead,
		}
		if image != nil {
			if row.preferred, row.hasPreferred = f.preferred(row, image); row.hasPreferred {
				readReq.MaxBytes, readReq.AtLeastOne = 0, false // the consumer must read from the preferred replica (FETCH-26)
			}
		}
		switch {
		case f.r.Version < fetchZstdSince && f.rejectsZstdTopic(row.request.topic):
			row.read, err = replica.ReadResult{}, kerr.UnsupportedCompressionType
		case f.r.Version < fetchBatchesSince:
			row.read, err = f.readLegacy(row, readReq)
		case f.replicaID == futureReplica && readReq.Offset < row.part.LocalLogStartOffset():
			row.read, err = readMovedToTier(row.part, readReq)
		default:
			row.read, err = row.part.Read(readReq)
		}
		if err != nil && errors.Is(err, replica.ErrRemotePending) {
			f.downloading = f.downloading || !errors.Is(err, replica.ErrRemoteThrottled)
			err = nil
		}
		row.code = f.h.code(err)
		if leader := row.read.Redirect; leader != nil {
			row.preferred, row.hasPreferred = *leader, true
		}
		if err == nil && !row.wasRead {
			row.wasRead, row.endSegment = true, row.read.EndSegment
		}
		if limit < 0 && row.hasRecords() { // with a negative limit, not even one batch may be sent
			row.release()
			row.code = kerr.InvalidRequest.Code
		}
		if row.hasRecords() {
			left, atLeastOne = max(0, left-row.read.Records.Bytes), false
		}
	}
}

// storageErrorSince is the first version that supports KAFKA_STORAGE_ERROR (KIP-112). Older clients get
// NOT_LEADER_OR_FOLLOWER.
const storageErrorSince = 6

// replicaFetchSince is the oldest version that followers use. It is the first version that includes the follower's
// broker epoch (KIP-903).
const replicaFetchSince = 15

// debugReplica is the replica ID of a debugging consumer, which may read up to the log end offset.
const debugReplica = -2

// satisfied reports whether the response can be sent before max_wait expires (FETCH-07, FETCH-10).
func (f *fetchCall) satisfied() bool {
	bytes := int64(0)
	for i := range f.rows {
		row := &f.rows[i]
		if row.code != 0 || row.hasPreferred || row.read.Diverging != nil || row.read.OlderSegment ||
			row.read.EndSegment > row.endSegment || row.exceedsLimit(f.isolation) {
			return true
		}
		bytes += row.read.Records.Bytes
	}
	return bytes >= f.minBytes
}

// exceedsLimit reports whether the partition has more data than its size limit allows, in which case waiting would not
// add anything to the response (FETCH-11).
func (row *fetchRow) exceedsLimit(iso replica.Isolation) bool {
	readable := row.read.HighWatermark
	if iso == replica.ReadCommitted {
		readable = row.read.LastStableOffset
	}
	return row.read.Records.Bytes > 0 && row.read.Records.Next < readable
}

// reauthorize rejects the partitions for which the client has lost its read permission since the fetch arrived.
func (f *fetchCall) reauthorize() {
	if f.h.Authorizer == nil || f.replicaID >= 0 {
		return
	}
	permissions := topicPermissions{h: f.h, r: f.r, op: kmsg.ACLOperationRead}
	for i := range f.rows {
		row := &f.rows[i]
		name := row.request.topic
		if f.r.Version >= 13 {
			name = row.request.resolved
		}
		if !permissions.may(name) {
			row.release()
			row.code, row.hasPreferred, row.read.Aborted = kerr.TopicAuthorizationFailed.Code, false, []storage.AbortedTxn{}
		}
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
	if req.Version >= 13 {
		return nil
	}
	topics := make([]kmsg.FetchResponseTopic, 0, len(req.Topics))
	for i := range req.Topics {
		rt := kmsg.NewFetchResponseTopic()
		rt.Topic = req.Topics[i].Topic
		for j := range req.Topics[i].Partitions {
			rp := kmsg.NewFetchResponseTopicPartition()
			rp.Partition, rp.ErrorCode, rp.RecordBatches = req.Topics[i].Partitions[j].Partition, code, []byte{}
			rp.HighWatermark, rp.LastStableOffset, rp.LogStartOffset, rp.PreferredReadReplica = -1, -1, -1, -1
			rp.AbortedTransactions = []kmsg.FetchResponseTopicPartitionAbortedTransaction{}
			rt.Partitions = append(rt.Partitions, rp)
		}
		topics = append(topics, rt)
	}
	return topics
}

// respond sends the records that were read. An incremental fetch omits the partitions without changes. It fails if a
// newer request has arrived for the same session.
func (f *fetchCall) respond() {
	if f.throttled() {
		return
	}
	rows := f.all
	id, code := f.ctx.finish(&rows)
	if code != 0 {
		f.release()
		f.respondError(code, nil)
		return
	}
	for i := range rows {
		row := &rows[i]
		if row.code == kerr.KafkaStorageError.Code && f.r.Version < storageErrorSince {
			row.code = kerr.NotLeaderForPartition.Code
		}
		if row.hasRecords() {
			row.part.CountSent(row.read.Records.Bytes)
		}
	}
	f.r.ReplyBody(f.body(id, rows))
}
