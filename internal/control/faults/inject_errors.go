package faults

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/control/message"
	"github.com/kbroker/kbroker/wire"
)

// injectedErrorMessage is the error message of an injected error, in responses that have a message field.
const injectedErrorMessage = "error injected by a kbroker fault rule"

// rowLevelErrors holds the errors that Kafka reports per topic, partition or other resource, rather than for a whole
// request. In this file, the part of a request or response that concerns one such resource is called a row (see
// message.Row).
var rowLevelErrors = codes(
	kerr.OffsetOutOfRange, kerr.CorruptMessage, kerr.UnknownTopicOrPartition, kerr.InvalidFetchSize,
	kerr.LeaderNotAvailable, kerr.NotLeaderForPartition, kerr.ReplicaNotAvailable, kerr.MessageTooLarge,
	kerr.OffsetMetadataTooLarge, kerr.InvalidTopicException, kerr.RecordListTooLarge, kerr.NotEnoughReplicas,
	kerr.NotEnoughReplicasAfterAppend, kerr.TopicAuthorizationFailed, kerr.InvalidTimestamp, kerr.TopicAlreadyExists,
	kerr.InvalidPartitions, kerr.InvalidReplicationFactor, kerr.InvalidReplicaAssignment, kerr.InvalidConfig,
	kerr.UnsupportedForMessageFormat, kerr.KafkaStorageError, kerr.LogDirNotFound, kerr.ReassignmentInProgress,
	kerr.FencedLeaderEpoch, kerr.UnknownLeaderEpoch, kerr.UnsupportedCompressionType, kerr.OffsetNotAvailable,
	kerr.PreferredLeaderNotAvailable, kerr.EligibleLeadersNotAvailable, kerr.ElectionNotNeeded,
	kerr.NoReassignmentInProgress, kerr.GroupSubscribedToTopic, kerr.InvalidRecord, kerr.UnstableOffsetCommit,
	kerr.ResourceNotFound, kerr.DuplicateResource, kerr.UnknownTopicID, kerr.InconsistentTopicID,
	kerr.OffsetMovedToTieredStorage, kerr.InvalidRecordState,
)

func codes(errs ...*kerr.Error) map[int16]bool {
	all := make(map[int16]bool, len(errs))
	for _, e := range errs {
		all[e.Code] = true
	}
	return all
}

// topLevelError holds the APIs for which only one particular error goes at the top level of the response, and maps each
// of them to that error. All other errors of these APIs are reported per row.
var topLevelError = map[int16]*kerr.Error{int16(kmsg.Metadata): kerr.RebootstrapRequired,
	int16(kmsg.AddPartitionsToTxn): kerr.ClusterAuthorizationFailed}

// rejection describes how the rule's error applies to a request.
func (c *checkedRule) rejection(q *request) message.Rejection {
	topLevel := c.Topic == "" && c.only == nil && !rowLevelErrors[c.code]
	if only := topLevelError[q.api]; only != nil {
		topLevel = only.Code == c.code
	}
	return message.Rejection{Code: c.code, Message: injectedErrorMessage, Whole: topLevel,
		Match: func(r message.Row) bool {
			return c.matchesRow(withTopicName(r, q.topics))
		}}
}

// placement is the method by which an error is inserted into a response.
type placement int

const (
	nowhere placement = iota // the response has no field for the error
	// taken means that the selected rows are removed from the request before it is handled, and get the error in the
	// response.
	taken
	// marked means that the request is handled, and the selected rows of its response are turned into errors.
	marked
	// added is like marked, but also adds the selected rows that the response omits. This is needed because an incremental
	// fetch response has only the partitions that changed.
	added
)

func (c *checkedRule) placement(q *request) placement {
	if q.body == nil {
		return nowhere
	}
	f := c.rejection(q)
	// DescribeLogDirs is a special case: its response always lists all directories, whatever the request names.
	dirs := q.api == int16(kmsg.DescribeLogDirs)
	switch {
	case isFetch(q.api) && !f.Whole:
		if slices.ContainsFunc(q.rows, func(r message.Row) bool { return r.Partition >= 0 }) {
			return added
		}
	case respondsWithAll[q.api] && !f.Whole:
		if q.all || dirs || slices.ContainsFunc(q.rows, func(r message.Row) bool { return r.Topic != "" }) {
			return marked
		}
	case f.Response(q.body) != nil:
		return taken
	case dirs || (respondsWithAll[q.api] && q.all):
		return marked
	}
	return nowhere
}

func isFetch(api int16) bool { return api == int16(kmsg.Fetch) || api == int16(kmsg.ShareFetch) }

// injectError responds with the rule's error for the selected rows, and passes the rest of the request to the handler.
func (c *checkedRule) injectError(q *request, r *wire.Request, handle func(*wire.Request)) {
	f := c.rejection(q)
	MarkInjected(r, wire.Injection{Code: c.code, Topic: c.Topic, Group: c.Group})
	change := func(do func(kmsg.Response)) { changeResponse(r, handle, do) }
	switch c.placement(q) {
	case nowhere:
		handle(r)
	case taken:
		Reject(r, handle, f)
	case marked:
		f.Match = func(row message.Row) bool {
			// Fill in the group ID from the rule, because older response versions don't include it.
			row.Group = cmp.Or(row.Group, c.Group)
			return q.api == int16(kmsg.DescribeLogDirs) || c.matchesRow(withTopicName(row, q.topics))
		}
		change(f.Mark)
	case added:
		rejected := f.Response(c.failingFetch(q))
		change(func(resp kmsg.Response) {
			if !failed(resp) {
				message.Merge(resp, rejected)
			}
		})
	}
}

// MarkInjected tells the request log and the report that an error in a request's response is injected.
func MarkInjected(r *wire.Request, injected wire.Injection) {
	r.OnCompletion(func(a *wire.Completion) { a.Injected = &injected })
}

// Reject responds with an error for some rows of a request, and passes the other rows to the handler.
func Reject(r *wire.Request, handle func(*wire.Request), f message.Rejection) {
	rejected, rest := f.Take(r.Body)
	if rejected == nil { // the topic was deleted a moment ago
		handle(r)
		return
	}
	// With acks=0, closing the connection is the only way to signal an error.
	if p, ok := r.Body.(*kmsg.ProduceRequest); ok && p.Acks == 0 {
		r.OnCompletion(func(a *wire.Completion) { a.Close(wire.ErrInjected) })
		if !rest {
			r.NoReply()
			return
		}
		handle(r)
		return
	}
	if !rest {
		r.Reply(rejected)
		return
	}
	// Copy the rejected rows, because the request's buffer is reused before the response is ready.
	rejected = message.Clone(rejected)
	changeResponse(r, handle, func(resp kmsg.Response) { message.Merge(resp, rejected) })
}

// changeResponse handles a request, and then lets do put an error into its response.
func changeResponse(r *wire.Request, handle func(*wire.Request), do func(kmsg.Response)) {
	r.OnCompletion(func(a *wire.Completion) {
		if a.Outcome != wire.Replied {
			return
		}
		resp, err := a.Response()
		if err != nil {
			a.Close(err)
			return
		}
		do(resp)
	})
	handle(r)
}

// failed reports whether a fetch response has a top-level error, in which case it has no partitions.
func failed(fetched kmsg.Response) bool {
	switch resp := fetched.(type) {
	case *kmsg.FetchResponse:
		return resp.ErrorCode != 0
	case *kmsg.ShareFetchResponse:
		return resp.ErrorCode != 0
	}
	return false
}

// failingFetch returns a fetch request that lists only the partitions that get the injected error. It also sets the
// maximum wait time of the original fetch to 0, because Kafka responds immediately to a fetch that has an error.
func (c *checkedRule) failingFetch(q *request) kmsg.Request {
	var rows []message.Row
	for _, r := range q.rows {
		if r.Partition >= 0 && c.matchesRow(r) {
			rows = append(rows, r)
		}
	}
	switch req := q.body.(type) {
	case *kmsg.FetchRequest:
		req.MaxWaitMillis = 0
		named := kmsg.NewPtrFetchRequest()
		named.Version = req.Version
		for _, r := range rows {
			named.Topics = append(named.Topics, kmsg.FetchRequestTopic{Topic: r.Topic, TopicID: r.TopicID,
				Partitions: []kmsg.FetchRequestTopicPartition{{Partition: r.Partition}}})
		}
		return named
	case *kmsg.ShareFetchRequest:
		req.MaxWaitMillis, req.MaxRecords = 0, 0 // a failed fetch must not acquire records
		named := kmsg.NewPtrShareFetchRequest()
		named.Version = req.Version
		for _, r := range rows {
			named.Topics = append(named.Topics, kmsg.ShareFetchRequestTopic{TopicID: r.TopicID,
				Partitions: []kmsg.ShareFetchRequestTopicPartition{{Partition: r.Partition}}})
		}
		return named
	}
	return q.body
}
