package handlers

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/base/offsetspec"
	"github.com/kbroker/kbroker/internal/txncoord"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	topicDenied   = 29 // TOPIC_AUTHORIZATION_FAILED
	groupDenied   = 30 // GROUP_AUTHORIZATION_FAILED
	clusterDenied = 31 // CLUSTER_AUTHORIZATION_FAILED
)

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
			if got := produceCodes(resp); !slices.Equal(got, []int16{0, 0, topicDenied, topicDenied}) {
				t.Errorf("v%d: errors %v", version, got)
			}
			if p := resp.Topics[1].Partitions[1]; p.Partition != 1 || p.BaseOffset != -1 || p.LogAppendTime != -1 {
				t.Errorf("v%d: %+v", version, p)
			}
			if requested := may.checks(); !slices.Equal(requested, []string{"write topic mine", "write topic other"}) {
				t.Errorf("v%d asked %q", version, requested)
			}
			if end, kept := b.logEnd("mine", 1), b.logEnd("other", 1); end != int64(n+1) || kept != 0 {
				t.Errorf("v%d: the logs end at %d and %d", version, end, kept)
			}
		}

		// Authorization is checked after an unknown topic ID, but before all other errors of an entry.
		wantCode(t, "no such topic", b.client.produced(9, "none", values([]byte("v"))).ErrorCode, topicDenied)
		wantCode(t, "no batch", b.client.produced(9, "other", []byte("no batch")).ErrorCode, topicDenied)
		unknown := produceRequestTo("", [16]byte{1}, values([]byte("v")))
		wantCode(t, "no such id", produceCodes(do[*kmsg.ProduceResponse](b.client, 13, unknown))[0], kerr.UnknownTopicID.Code)

		req := produceOf("other", values([]byte("v")))
		req.Acks = 0
		send[*kmsg.ProduceResponse](b.client, 9, req)
		b.client.closed()
	})
}

func TestProduce_ACL_06_PROD_30_internal_topics_need_a_right_of_the_admin_client_too(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("__consumer_offsets", 1)
		may := allow()
		b.h.Authorizer = may
		admin := b.dial()
		admin.id = "__admin_client"
		produced := func(c *client) int16 { return c.produced(9, "__consumer_offsets", values([]byte("v"))).ErrorCode }
		wantCode(t, "without a right", produced(admin), topicDenied)
		may.set("write topic __consumer_offsets")
		wantCode(t, "another client", produced(b.client), kerr.InvalidTopicException.Code)
		if end := b.logEnd("__consumer_offsets", 0); end != 0 {
			t.Errorf("the log ends at %d", end)
		}
	})
}

func TestProduce_ACL_06_TXN_18_transactions_need_their_id(t *testing.T) {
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
		if got := produced(record, "other"); !slices.Equal(got, []int16{53, 53}) {
			t.Errorf("without a right on the id: errors %v", got)
		}
		if got := produced(values([]byte("v")), "other"); !slices.Equal(got, []int16{0, topicDenied}) {
			t.Errorf("records outside a transaction: errors %v", got)
		}
		may.set("write topic t", "write transactional_id txn")
		coordinator := &busyCoordinator{}
		b.h.Admission = coordinator
		if got := produced(record, "other"); got[0] == 53 || got[1] != topicDenied {
			t.Errorf("with a right on the id: errors %v", got)
		}
		wantRows(t, "added to the transaction", coordinator.added, "t-0")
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

func wantRows(t testing.TB, what string, got []string, want ...string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("%s:\n%q, want\n%q", what, got, want)
	}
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
		wantRows(t, "v12", fetchRows(t, resp), "mine/0: error 0, 1 batches", "mine/1: error 0, 1 batches",
			"other/0: error 29, 0 batches", "none/0: error 29, 0 batches", "other/1: error 29, 0 batches")
		wantRows(t, "asked", may.checks(), "read topic other", "read topic mine", "read topic none")

		resp = do[*kmsg.FetchResponse](b.client, 17, fetchOf(0, byID(fetchTopicOf("", 0, 0), other),
			byID(fetchTopicOf("", 0, 0), [16]byte{1}), byID(fetchTopicOf("", 0, 0), mine)))
		wantRows(t, "v17", fetchRows(t, resp), "/0: error 0, 1 batches", "/0: error 100, 0 batches",
			"/0: error 29, 0 batches")
		if resp.Topics[2].TopicID != other {
			t.Error("the last row is another topic's")
		}

		req := fetchOf(0, fetchTopicOf("other", 0, 0))
		req.IsolationLevel = 7
		wantCode(t, "an unknown isolation level", b.client.fetched(11, req).ErrorCode, topicDenied)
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
		wantRows(t, "as before", rows(fetch(0)), "u/0: error 29, 0 batches")
		may.set("read topic u")
		wantRows(t, "the other way round", rows(fetch(0)), "u/0: error 0, 0 batches", "t/0: error 29, 0 batches")

		may.set("read topic t", "read topic u")
		wantRows(t, "both", rows(fetch(0)), "t/0: error 0, 0 batches")
		w := fetch(10_000)
		time.Sleep(time.Second)
		may.set("read topic u")
		b.fill("t", 0, 10)
		wantRows(t, "a wait that began with the right", rows(w), "t/0: error 29, 0 batches")
		may.set("read topic t", "read topic u")
		wantRows(t, "both again", rows(fetch(0)), "t/0: error 0, 1 batches")
	})
}

func TestFetch_ACL_06_FETCH_31_followers_need_a_right_on_the_cluster(t *testing.T) {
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
		wantRows(t, "v11", fetch(11, 5), "t/0: error 29, 0 batches", "none/0: error 29, 0 batches")
		wantRows(t, "v17", fetch(17, 5), "/0: error 29, 0 batches", "/0: error 29, 0 batches")
		wantRows(t, "a debugging consumer", fetch(11, debugReplica), "t/0: error 0, 1 batches", "none/0: error 29, 0 batches")
		may.set("cluster_action cluster")
		wantRows(t, "v11 with the right", fetch(11, 5), "t/0: error 6, 0 batches", "none/0: error 3, 0 batches")
		wantRows(t, "v17 with the right", fetch(17, 5), "/0: error 6, 0 batches", "/0: error 100, 0 batches")
	})
}

func TestOffsets_ACL_06_unauthorized_topics(t *testing.T) {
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
		wantRows(t, "ListOffsets", rows, "mine: 0 at 0", "other: 29 at -1", "none: 29 at -1", "other: 29 at -1")
		epochEnds := func() (rows []string) {
			for _, topic := range do[*kmsg.OffsetForLeaderEpochResponse](b.client, 4, ends).Topics {
				rows = append(rows, fmt.Sprintf("%s: %d", topic.Topic, topic.Partitions[0].ErrorCode))
			}
			return rows
		}
		wantRows(t, "OffsetForLeaderEpoch", epochEnds(), "other: 29", "mine: 0", "none: 29", "other: 29")
		may.set("cluster_action cluster")
		wantRows(t, "OffsetForLeaderEpoch of a follower", epochEnds(), "other: 0", "mine: 0", "none: 3", "other: 0")
	})
}
