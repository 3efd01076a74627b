package faults

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/control/message"
	"github.com/kbroker/kbroker/wire"
)

// refusalText stands beside the error codes of faults, where answers have a text.
const refusalText = "a test has set this fault"

// ofRows has the errors that Kafka reports of single topics, partitions and resources, not of a whole request.
var ofRows = codes(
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

// atTop has the APIs of whose errors only this one isn't reported in rows.
var atTop = map[int16]*kerr.Error{int16(kmsg.Metadata): kerr.RebootstrapRequired,
	int16(kmsg.AddPartitionsToTxn): kerr.ClusterAuthorizationFailed}

// refusal returns the rule's error for requests of an API.
func (c *checked) refusal(q *request) message.Refusal {
	whole := c.Topic == "" && c.only == nil && !ofRows[c.code]
	if only := atTop[q.api]; only != nil {
		whole = only.Code == c.code
	}
	return message.Refusal{Code: c.code, Message: refusalText, Whole: whole, Match: func(r message.Row) bool {
		return c.matchesRow(named(r, q.topics))
	}}
}

// place is how an error gets into an answer.
type place int

const (
	nowhere place = iota // the answer has no place for it
	// taken: the rows concerned are taken out of the request, and refused.
	taken
	// marked: the request is handled, and rows of its answer become errors.
	marked
	// added: the same, but the answer may lack the rows: in a session, a fetch gets only those with news.
	added
)

func (c *checked) place(q *request) place {
	if q.body == nil {
		return nowhere
	}
	f := c.refusal(q)
	dirs := q.api == int16(kmsg.DescribeLogDirs) // whatever it asks for, the answer has all directories
	switch {
	case isFetch(q.api) && !f.Whole:
		if slices.ContainsFunc(q.rows, func(r message.Row) bool { return r.Partition >= 0 }) {
			return added
		}
	case answersAll[q.api] && !f.Whole:
		if q.all || dirs || slices.ContainsFunc(q.rows, func(r message.Row) bool { return r.Topic != "" }) {
			return marked
		}
	case f.Answer(q.body) != nil:
		return taken
	case dirs || answersAll[q.api] && q.all:
		return marked
	}
	return nowhere
}

func isFetch(api int16) bool { return api == int16(kmsg.Fetch) || api == int16(kmsg.ShareFetch) }

// refuse answers a request with the rule's error, and has the handler do what isn't concerned.
func (c *checked) refuse(q *request, r *wire.Request, handle func(*wire.Request)) {
	f := c.refusal(q)
	change := func(do func(kmsg.Response)) {
		r.OnAnswer(func(a *wire.Answer) {
			if a.Outcome != wire.Replied {
				return
			}
			resp, err := a.Response()
			if err != nil {
				a.Close(err)
				return
			}
			do(resp)
			r.SetResult(c.code)
		})
		handle(r)
	}
	switch c.place(q) {
	case nowhere:
		handle(r)
	case taken:
		refused, rest := f.Take(q.body)
		if p, ok := q.body.(*kmsg.ProduceRequest); ok && p.Acks == 0 { // the client can notice an error only by this
			r.OnAnswer(func(a *wire.Answer) { a.Close(wire.ErrInjected) })
			if !rest {
				r.NoReply()
				return
			}
			handle(r)
			return
		}
		if !rest {
			r.SetResult(c.code)
			r.Reply(refused)
			return
		}
		refused = message.Clone(refused) // the request's memory is used again before the answer is ready
		change(func(resp kmsg.Response) { message.Merge(resp, refused) })
	case marked:
		f.Match = func(row message.Row) bool {
			row.Group = cmp.Or(row.Group, c.Group) // older answers don't repeat the group
			return q.api == int16(kmsg.DescribeLogDirs) || c.matchesRow(named(row, q.topics))
		}
		change(f.Mark)
	case added:
		refused := f.Answer(c.askFor(q))
		change(func(resp kmsg.Response) {
			if !failed(resp) {
				message.Merge(resp, refused)
			}
		})
	}
}

// failed reports whether the answer to a fetch refuses it as a whole. It has no rows then.
func failed(fetched kmsg.Response) bool {
	switch resp := fetched.(type) {
	case *kmsg.FetchResponse:
		return resp.ErrorCode != 0
	case *kmsg.ShareFetchResponse:
		return resp.ErrorCode != 0
	}
	return false
}

// askFor returns a fetch that names the partitions that fail. The fetch itself isn't to wait for records, since an
// error is answered at once.
func (c *checked) askFor(q *request) kmsg.Request {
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
		req.MaxWaitMillis, req.MaxRecords = 0, 0 // whoever gets an error acquires no records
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
