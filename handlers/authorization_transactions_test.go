package handlers

import (
	"testing"

	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/txncoord"
	"github.com/kbroker/kbroker/storage"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// acceptingTransactions is a transaction coordinator that accepts every request. It has the transaction t, with the
// topics open and hidden.
type acceptingTransactions struct{}

func (acceptingTransactions) InitProducerID(r txncoord.InitProducerID) {
	r.Reply(txncoord.Producer{}, 0)
}
func (acceptingTransactions) AddPartitions(r *txncoord.AddPartitions) { r.Reply(0) }
func (acceptingTransactions) VerifyPartitions(r *txncoord.VerifyPartitions) {
	r.Reply(make([]int16, len(r.Partitions)))
}
func (acceptingTransactions) EndTxn(r txncoord.EndTxn) { r.Reply(txncoord.Producer{}, 0) }

func (acceptingTransactions) DescribeTransaction(id string, done func(txncoord.Description, int16)) {
	done(txncoord.Description{ID: id,
		Partitions: []storage.TopicPartition{{Topic: "hidden"}, {Topic: "open"}, {Topic: "open", Partition: 1}}}, 0)
}

func (acceptingTransactions) NumIDs() int { return 0 }

func (acceptingTransactions) List() (list []txncoord.Description, loading bool) {
	return []txncoord.Description{{ID: "t"}, {ID: "other"}}, false
}

// acceptingMarkers reports success without writing a marker.
type acceptingMarkers struct{}

func (acceptingMarkers) WriteMarker(_ storage.TopicPartition, _ coord.Marker, done func(error)) {
	done(nil)
}

func TestAuthorization_ACL_07_a_producer_ID_needs_a_write_permission(t *testing.T) {
	guarded(t, func(t *testing.T, b *dataBroker, _ *accepting, _, _ [16]byte) {
		b.h.Transactions = acceptingTransactions{}
		idempotent := func() kmsg.Request { return kmsg.NewPtrInitProducerIDRequest() }
		wrong := func() kmsg.Request {
			r := kmsg.NewPtrInitProducerIDRequest()
			r.ProducerID = 5 // without an epoch
			return r
		}
		transactional := func(id string) func() kmsg.Request {
			return func() kmsg.Request {
				r := kmsg.NewPtrInitProducerIDRequest()
				r.TransactionalID, r.TransactionTimeoutMillis = &id, 1000
				return r
			}
		}
		b.checkPermissions([]permissionCase{
			{"no permission", []string{"read topic open", "alter cluster"}, between(0, 5), idempotent, "31"},
			{"any topic", []string{"write topic something"}, between(0, 5), idempotent, "0"},
			{"the cluster", []string{"idempotent_write cluster"}, between(0, 5), idempotent, "0"},
			{"authorization precedes validation", nil, between(3, 5), wrong, "31"},
			{"another transaction", []string{"write transactional_id t"}, between(0, 5), transactional("u"), "53"},
			{"an empty id", []string{"write transactional_id t"}, between(0, 5), transactional(""), "53"},
			{"allowed", []string{"write transactional_id t"}, between(0, 5), transactional("t"), "0"},
		})
	})
}

func TestAuthorization_ACL_06_transactions_need_permissions_on_their_ID_group_and_topics(t *testing.T) {
	guarded(t, func(t *testing.T, b *dataBroker, _ *accepting, open, hidden [16]byte) {
		b.h.Transactions, b.h.Admission, b.h.Markers = acceptingTransactions{}, acceptingTransactions{}, acceptingMarkers{}
		b.create(offsetsTopic, 1)
		add := func(topics ...string) func() kmsg.Request {
			return func() kmsg.Request {
				r := kmsg.NewPtrAddPartitionsToTxnRequest()
				r.TransactionalID = "t"
				txn := kmsg.AddPartitionsToTxnRequestTransaction{TransactionalID: "t"}
				for _, t := range topics {
					r.Topics = append(r.Topics, kmsg.AddPartitionsToTxnRequestTopic{Topic: t, Partitions: []int32{0}})
					txn.Topics = append(txn.Topics,
						kmsg.AddPartitionsToTxnRequestTransactionTopic{Topic: t, Partitions: []int32{0}})
				}
				r.Transactions = append(r.Transactions, txn)
				return r
			}
		}
		offsets := func() kmsg.Request {
			r := kmsg.NewPtrAddOffsetsToTxnRequest()
			r.TransactionalID, r.Group = "t", "g"
			return r
		}
		commit := func() kmsg.Request {
			r := kmsg.NewPtrTxnOffsetCommitRequest()
			r.TransactionalID, r.Group = "t", "g"
			one := []kmsg.TxnOffsetCommitRequestTopicPartition{{}}
			r.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: "hidden", TopicID: hidden, Partitions: one},
				{Topic: "open", TopicID: open, Partitions: one}}
			return r
		}
		end := func() kmsg.Request {
			r := kmsg.NewPtrEndTxnRequest()
			r.TransactionalID = "t"
			return r
		}
		markers := func() kmsg.Request {
			r := kmsg.NewPtrWriteTxnMarkersRequest()
			r.Markers = []kmsg.WriteTxnMarkersRequestMarker{{ProducerID: 7,
				Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: "open", Partitions: []int32{0}}}}}
			return r
		}
		describe := func() kmsg.Request {
			r := kmsg.NewPtrDescribeTransactionsRequest()
			r.TransactionalIDs = []string{"t", "other", ""}
			return r
		}
		list := func() kmsg.Request { return kmsg.NewPtrListTransactionsRequest() }
		txn, group, topic := "write transactional_id t", "read group g", "write topic open"
		b.checkPermissions([]permissionCase{
			{"no transaction", []string{topic}, between(0, 3), add("open", "hidden"), "(hidden(0:53) open(0:53))"},
			{"a topic denied", []string{txn, topic}, between(0, 3), add("open", "hidden"), "(hidden(0:29) open(0:55))"},
			{"a missing topic looks like a hidden one", []string{txn, topic}, between(0, 3), add("open", "missing"),
				"(missing(0:29) open(0:55))"},
			{"internal topics are denied despite a permission", []string{txn, "write topic *"}, between(0, 3),
				add(offsetsTopic), "(__consumer_offsets(0:29))"},
			{"allowed", []string{txn, topic}, between(0, 3), add("open"), "(open(0:0))"},
			{"brokers only", []string{txn, topic}, between(4, 5), add("open"), "31"},
			{"as a broker", []string{"cluster_action cluster"}, between(4, 5), add("hidden"), "(t(hidden(0:0)))"},

			{"no transaction", []string{group}, between(0, 4), offsets, "53"},
			{"no group", []string{txn}, between(0, 4), offsets, "30"},
			{"allowed", []string{txn, group}, between(0, 4), offsets, "0"},

			{"no transaction", []string{group}, between(0, 5), commit, "(hidden(0:53) open(0:53))"},
			{"no group", []string{txn}, between(0, 5), commit, "(hidden(0:30) open(0:30))"},
			{"no topic", []string{txn, group}, between(0, 5), commit, "(hidden(0:29) open(0:29))"},
			{"a topic denied", []string{txn, group, "read topic open"}, between(0, 5), commit, "(hidden(0:29) open(0:0))"},
			{"by id", []string{txn, group, "read topic open"}, between(6, 6), commit, "((0:0) (0:29))"},

			{"no transaction", []string{"describe transactional_id t"}, between(0, 4), end, "53"},
			{"allowed", []string{txn}, between(0, 4), end, "0"},

			{"denied", []string{"describe cluster"}, between(1, 2), markers, "((open(0:31)))"},
			{"operators", []string{"alter cluster"}, between(1, 2), markers, "((open(0:0)))"},
			{"brokers", []string{"cluster_action cluster"}, between(1, 2), markers, "((open(0:0)))"},

			{"others denied, a topic hidden", []string{txn, topic}, between(0, 0), describe, "(53 other:53 t(open))"},
			{"others hidden", []string{txn}, between(0, 2), list, "(t)"},
		})
	})
}

// A client that isn't authorized to describe a group or transactional ID can't find its coordinator, and doesn't
// trigger the creation of the internal topic.
func TestAuthorization_ACL_06_FindCoordinator_needs_a_permission_on_the_key(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		find := func(kind int8, key string) func() kmsg.Request {
			return func() kmsg.Request {
				r := kmsg.NewPtrFindCoordinatorRequest()
				r.CoordinatorType, r.CoordinatorKey, r.CoordinatorKeys = kind, key, []string{key, "other"}
				return r
			}
		}
		const shared = "g:AAAAAAAAAAAAAAAAAAAAAA:0"
		b.checkPermissions([]permissionCase{
			{"no group", []string{"describe transactional_id *"}, between(0, 3), find(coordinatorGroup, "g"), "30"},
			{"no group", nil, between(4, 6), find(coordinatorGroup, "g"), "(g:30 other:30)"},
			{"no transaction", []string{"describe group *"}, between(1, 3), find(coordinatorTransaction, "t"), "53"},
			{"no transaction", nil, between(4, 6), find(coordinatorTransaction, "t"), "(other:53 t:53)"},
			{"no broker", []string{"describe group *"}, between(6, 6), find(coordinatorShare, shared),
				"(" + shared + ":31 other:31)"},
		})
		for _, name := range []string{offsetsTopic, transactionStateTopic, shareStateTopic} {
			expect.Equal(t, name+" exists after unauthorized requests", b.node.Image().Topic(name) != nil, false)
		}

		b.checkPermissions([]permissionCase{
			{"allowed", []string{"describe group g"}, between(0, 3), find(coordinatorGroup, "g"), "0"},
			{"one allowed", []string{"describe group g"}, between(4, 6), find(coordinatorGroup, "g"), "(g:0 other:30)"},
			{"one allowed", []string{"write transactional_id t"}, between(4, 6), find(coordinatorTransaction, "t"),
				"(other:53 t:0)"},
			{"a broker", []string{"cluster_action cluster"}, between(6, 6), find(coordinatorShare, shared),
				"(" + shared + ":0 other:42)"},
		})

		b.h.Authorizer = allow()
		r := find(coordinatorGroup, "g")().(*kmsg.FindCoordinatorRequest)
		message := do[*kmsg.FindCoordinatorResponse](b.client, 3, r).ErrorMessage
		expect.Equal(t, "error message of FindCoordinator v3", message, new("Group authorization failed."))
	})
}
