package handlers

import (
	"fmt"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/base/offsetspec"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/txncoord"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const topicDenied = 29 // TOPIC_AUTHORIZATION_FAILED

// produceCodes returns the error of each partition, in the order of the response.
func produceCodes(resp *kmsg.ProduceResponse) (codes []int16) {
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			codes = append(codes, p.ErrorCode)
		}
	}
	return codes
}

func TestProduce_ACL_06_unauthorized_topics_do_not_affect_others(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		mine, other := b.create("mine", 2), b.create("other", 2)
		may := allow("write topic mine")
		b.h.Authorizer = may
		for n, version := range []int16{3, 9, 13} {
			req := produceRequestTo("mine", mine, values([]byte("v")), values([]byte("v")))
			req.Topics = append(req.Topics, produceRequestTo("other", other, values([]byte("v")), values([]byte("v"))).Topics...)
			resp := do[*kmsg.ProduceResponse](b.client, version, req)

			what := fmt.Sprintf("Produce v%d", version)
			expect.Equal(t, what+": error codes", produceCodes(resp), []int16{0, 0, topicDenied, topicDenied})
			denied := resp.Topics[1].Partitions[1]
			expect.Equal(t, what+": index of the denied partition", denied.Partition, 1)
			expect.Equal(t, what+": base offset of the denied partition", denied.BaseOffset, -1)
			expect.Equal(t, what+": log append time of the denied partition", denied.LogAppendTime, -1)
			expect.Equal(t, what+": authorization checks", may.checks(), []string{"write topic mine", "write topic other"})
			expect.Equal(t, what+": log end offset of the allowed topic", b.logEnd("mine", 1), int64(n+1))
			expect.Equal(t, what+": log end offset of the denied topic", b.logEnd("other", 1), 0)
		}

		// Authorization is checked after an unknown topic ID, but before all other errors of an entry.
		row := b.client.produced(9, "none", values([]byte("v")))
		expect.ErrorCode(t, "Produce to an unknown topic", row.ErrorCode, kerr.TopicAuthorizationFailed)
		row = b.client.produced(9, "other", []byte("no batch"))
		expect.ErrorCode(t, "Produce of an invalid batch", row.ErrorCode, kerr.TopicAuthorizationFailed)
		unknown := producedTo(b.client, 13, "", [16]byte{1}, values([]byte("v")))
		expect.ErrorCode(t, "Produce to an unknown topic ID", produceCodes(unknown)[0], kerr.UnknownTopicID)

		req := produceOf("other", values([]byte("v")))
		req.Acks = 0
		send[*kmsg.ProduceResponse](b.client, 9, req)
		b.client.wantClosed("an unauthorized Produce with acks=0")
	})
}

func TestProduce_ACL_06_PROD_30_the_admin_client_needs_a_permission_for_internal_topics_too(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("__consumer_offsets", 1)
		may := allow()
		b.h.Authorizer = may
		admin := b.dial()
		admin.id = "__admin_client"
		produced := func(c *client) int16 { return c.produced(9, "__consumer_offsets", values([]byte("v"))).ErrorCode }

		expect.ErrorCode(t, "Produce of the admin client without a permission", produced(admin),
			kerr.TopicAuthorizationFailed)
		may.set("write topic __consumer_offsets")
		expect.ErrorCode(t, "Produce of another client with the permission", produced(b.client), kerr.InvalidTopicException)
		expect.Equal(t, "log end offset", b.logEnd("__consumer_offsets", 0), 0)
	})
}

func TestProduce_ACL_06_TXN_18_transactions_need_a_permission_on_their_ID(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("t", 1)
		b.create("other", 1)
		may := allow("write topic t")
		b.h.Authorizer = may
		id := "txn"
		produced := func(records []byte, topics ...string) []int16 {
			req := produceOf("t", records)
			for _, topic := range topics {
				req.Topics = append(req.Topics, produceTopicOf(topic, 0, records))
			}
			req.TransactionID = &id
			return produceCodes(do[*kmsg.ProduceResponse](b.client, 12, req))
		}
		record := batch.NewBuilder().SetProducer(7, 0, 0).SetTransactional().Append(now(), nil, []byte("v")).Build()
		const idDenied = 53 // TRANSACTIONAL_ID_AUTHORIZATION_FAILED

		expect.Equal(t, "error codes without a permission on the ID", produced(record, "other"), []int16{idDenied, idDenied})
		got := produced(values([]byte("v")), "other")
		expect.Equal(t, "error codes of records outside a transaction", got, []int16{0, topicDenied})

		may.set("write topic t", "write transactional_id txn")
		coordinator := &busyCoordinator{}
		b.h.Admission = coordinator
		got = produced(record, "other")
		if got[0] == idDenied {
			t.Error("the allowed topic: got TRANSACTIONAL_ID_AUTHORIZATION_FAILED, although the ID is allowed")
		}
		expect.ErrorCode(t, "the denied topic, with a permission on the ID", got[1], kerr.TopicAuthorizationFailed)
		expect.Equal(t, "partitions added to the transaction while topic other is denied", coordinator.added, []string{"t-0"})
	})
}

// busyCoordinator records which partitions it is asked to add to a transaction, and adds none.
type busyCoordinator struct {
	Admission
	added []string
}

func (c *busyCoordinator) AddPartitions(r *txncoord.AddPartitions) {
	for _, tp := range r.Partitions {
		c.added = append(c.added, tp.String())
	}
	r.Reply(kerr.ConcurrentTransactions.Code)
}

// fetchRows formats each partition of a response, in order: topic, partition, error, and the number of batches.
func fetchRows(t testing.TB, resp *kmsg.FetchResponse) (rows []string) {
	t.Helper()
	for _, topic := range resp.Topics {
		for _, p := range topic.Partitions {
			rows = append(rows, fmt.Sprintf("%s/%d: error %d, %d batches", topic.Topic, p.Partition, p.ErrorCode,
				len(batches(t, p.RecordBatches))))
		}
	}
	return rows
}

func TestFetch_ACL_06_unauthorized_topics_come_last(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		mine, other := b.create("mine", 2), b.create("other", 2)
		b.fill("mine", 0, 10)
		b.fill("mine", 1, 10)
		b.fill("other", 0, 10)
		may := allow("read topic mine")
		b.h.Authorizer = may

		resp := do[*kmsg.FetchResponse](b.client, 12, fetchOf(0, fetchTopicOf("other", 0, 0), fetchTopicOf("mine", 0, 0),
			fetchTopicOf("none", 0, 0), fetchTopicOf("other", 1, 0), fetchTopicOf("mine", 1, 0)))
		expect.Equal(t, "partitions in Fetch v12", fetchRows(t, resp), []string{
			"mine/0: error 0, 1 batches",
			"mine/1: error 0, 1 batches",
			"other/0: error 29, 0 batches",
			"none/0: error 29, 0 batches",
			"other/1: error 29, 0 batches",
		})
		expect.Equal(t, "authorization checks", may.checks(),
			[]string{"read topic other", "read topic mine", "read topic none"})

		resp = do[*kmsg.FetchResponse](b.client, 17, fetchOf(0, byID(fetchTopicOf("", 0, 0), other),
			byID(fetchTopicOf("", 0, 0), [16]byte{1}), byID(fetchTopicOf("", 0, 0), mine)))
		expect.Equal(t, "partitions in Fetch v17", fetchRows(t, resp), []string{
			"/0: error 0, 1 batches",
			"/0: error 100, 0 batches",
			"/0: error 29, 0 batches",
		})
		expect.Equal(t, "topic ID of the last entry", resp.Topics[2].TopicID, other)

		req := fetchOf(0, fetchTopicOf("other", 0, 0))
		req.IsolationLevel = 7
		row := b.client.fetched(11, req)
		expect.ErrorCode(t, "unauthorized Fetch with an unknown isolation level", row.ErrorCode,
			kerr.TopicAuthorizationFailed)
	})
}

func TestFetch_ACL_10_sessions_and_waits_obey_changes_immediately(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("t", 1)
		b.create("u", 1)
		may := allow("read topic t")
		b.h.Authorizer = may
		id := b.client.opened(11, fetchTopicOf("t", 0, 0), fetchTopicOf("u", 0, 0))
		next := int32(1)
		fetch := func(wait int32) waiting[*kmsg.FetchResponse] {
			req := inSession(id, next)
			req.MaxWaitMillis = wait
			next++
			return send[*kmsg.FetchResponse](b.client, 11, req)
		}
		rows := func(w waiting[*kmsg.FetchResponse]) []string {
			resp, _ := w.get()
			return fetchRows(t, resp)
		}

		expect.Equal(t, "partitions while only t is allowed", rows(fetch(0)), []string{"u/0: error 29, 0 batches"})
		may.set("read topic u")
		expect.Equal(t, "partitions while only u is allowed", rows(fetch(0)),
			[]string{"u/0: error 0, 0 batches", "t/0: error 29, 0 batches"})

		may.set("read topic t", "read topic u")
		expect.Equal(t, "partitions while both are allowed", rows(fetch(0)), []string{"t/0: error 0, 0 batches"})
		w := fetch(10_000)
		time.Sleep(time.Second)
		may.set("read topic u")
		b.fill("t", 0, 10)
		expect.Equal(t, "partitions after t was denied during the wait", rows(w), []string{"t/0: error 29, 0 batches"})
		may.set("read topic t", "read topic u")
		expect.Equal(t, "partitions after t is allowed again", rows(fetch(0)), []string{"t/0: error 0, 1 batches"})
	})
}

func TestFetch_ACL_06_FETCH_31_followers_need_a_permission_on_the_cluster(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		id := b.create("t", 1)
		b.fill("t", 0, 10)
		may := allow("read topic t")
		b.h.Authorizer = may
		fetch := func(version int16, replica int32) []string {
			req := fetchOf(0, byID(fetchTopicOf("t", 0, 0), id), byID(fetchTopicOf("none", 0, 0), [16]byte{1}))
			req.ReplicaID, req.ReplicaState.ID = replica, replica
			return fetchRows(t, do[*kmsg.FetchResponse](b.client, version, req))
		}

		expect.Equal(t, "Fetch v11 of a follower without the permission", fetch(11, 5),
			[]string{"t/0: error 29, 0 batches", "none/0: error 29, 0 batches"})
		expect.Equal(t, "Fetch v17 of a follower without the permission", fetch(17, 5),
			[]string{"/0: error 29, 0 batches", "/0: error 29, 0 batches"})
		expect.Equal(t, "Fetch of a debugging consumer", fetch(11, debugReplica),
			[]string{"t/0: error 0, 1 batches", "none/0: error 29, 0 batches"})

		may.set("cluster_action cluster")
		expect.Equal(t, "Fetch v11 of a follower with the permission", fetch(11, 5),
			[]string{"t/0: error 6, 0 batches", "none/0: error 3, 0 batches"})
		expect.Equal(t, "Fetch v17 of a follower with the permission", fetch(17, 5),
			[]string{"/0: error 6, 0 batches", "/0: error 100, 0 batches"})
	})
}

func TestOffsets_ACL_06_are_returned_only_for_authorized_topics(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("mine", 1)
		b.create("other", 1)
		may := allow("describe topic mine")
		b.h.Authorizer = may
		list := kmsg.NewPtrListOffsetsRequest()
		list.ReplicaID = consumerReplica
		ends := kmsg.NewPtrOffsetForLeaderEpochRequest()
		for _, topic := range []string{"other", "mine", "none", "other"} {
			lt := kmsg.NewListOffsetsRequestTopic()
			lt.Topic = topic
			lp := kmsg.NewListOffsetsRequestTopicPartition()
			lp.Timestamp = offsetspec.Latest
			lt.Partitions = append(lt.Partitions, lp)
			list.Topics = append(list.Topics, lt)
			et := kmsg.NewOffsetForLeaderEpochRequestTopic()
			et.Topic = topic
			et.Partitions = append(et.Partitions, kmsg.NewOffsetForLeaderEpochRequestTopicPartition())
			ends.Topics = append(ends.Topics, et)
		}

		var rows []string
		for _, topic := range do[*kmsg.ListOffsetsResponse](b.client, 7, list).Topics {
			row := topic.Partitions[0]
			rows = append(rows, fmt.Sprintf("%s: %d at %d", topic.Topic, row.ErrorCode, row.Offset))
		}
		expect.Equal(t, "error codes and offsets of ListOffsets", rows,
			[]string{"mine: 0 at 0", "other: 29 at -1", "none: 29 at -1", "other: 29 at -1"})

		epochEnds := func() (rows []string) {
			for _, topic := range do[*kmsg.OffsetForLeaderEpochResponse](b.client, 4, ends).Topics {
				rows = append(rows, fmt.Sprintf("%s: %d", topic.Topic, topic.Partitions[0].ErrorCode))
			}
			return rows
		}
		expect.Equal(t, "error codes of OffsetForLeaderEpoch", epochEnds(),
			[]string{"other: 29", "mine: 0", "none: 29", "other: 29"})
		may.set("cluster_action cluster")
		expect.Equal(t, "error codes of OffsetForLeaderEpoch for a follower", epochEnds(),
			[]string{"other: 0", "mine: 0", "none: 3", "other: 0"})
	})
}
