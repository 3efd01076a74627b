package handlers

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// replicated creates a topic whose partitions have a follower in sync, broker 2.
func (b *dataBroker) replicated(topic string, partitions int32, settings ...string) metadata.TopicID {
	b.t.Helper()
	id := b.create(topic, partitions, settings...)
	b.join()
	for p := range partitions {
		b.hold(topic, p)
	}
	return id
}

// asReplica returns a fetch of broker 2 in a session.
func asReplica(session, epoch int32, wait time.Duration, topics ...kmsg.FetchRequestTopic) *kmsg.FetchRequest {
	req := inSession(session, epoch, topics...)
	req.MaxWaitMillis = int32(wait / time.Millisecond)
	req.ReplicaState.ID, req.ReplicaState.Epoch = 2, 1
	for i := range req.Topics {
		for j := range req.Topics[i].Partitions {
			p := &req.Topics[i].Partitions[j]
			p.CurrentLeaderEpoch, p.LogStartOffset = 0, 0
		}
	}
	return req
}

// replicaRows formats a response: for each entry, the partition, the error or the offsets of its batches, and the high
// watermark.
func replicaRows(t *testing.T, resp *kmsg.FetchResponse) string {
	t.Helper()
	s := ""
	for _, topic := range resp.Topics {
		for _, row := range topic.Partitions {
			if row.ErrorCode != 0 {
				s += fmt.Sprintf("%d:error %d ", row.Partition, row.ErrorCode)
				continue
			}
			s += fmt.Sprintf("%d:%v hw %d ", row.Partition, batches(t, row.RecordBatches), row.HighWatermark)
		}
	}
	return s
}

// replicaClient is a connection of broker 2 with a session.
type replicaClient struct {
	*client
	session, epoch int32
}

func (b *dataBroker) follower(topics ...kmsg.FetchRequestTopic) (*replicaClient, string) {
	b.t.Helper()
	c := b.dialAsBroker()
	resp := do[*kmsg.FetchResponse](c, 18, asReplica(0, 0, 0, topics...))
	if resp.ErrorCode != 0 || resp.SessionID == 0 {
		b.t.Fatalf("follower's first fetch: got error code %d and session ID %d, want a new session", resp.ErrorCode,
			resp.SessionID)
	}
	return &replicaClient{c, resp.SessionID, 1}, replicaRows(b.t, resp)
}

// fetches sends the session's next fetch.
func (r *replicaClient) fetches(wait time.Duration, topics ...kmsg.FetchRequestTopic) waiting[*kmsg.FetchResponse] {
	r.t.Helper()
	w := send[*kmsg.FetchResponse](r.client, 18, asReplica(r.session, r.epoch, wait, topics...))
	r.epoch++
	return w
}

// wantReplica reads the response of a follower's fetch, and checks when it arrived. want has the form that replicaRows
// returns.
func wantReplica(t *testing.T, what string, w waiting[*kmsg.FetchResponse], want string, after time.Duration) {
	t.Helper()
	resp, took := w.get()
	what = "follower's fetch, " + what
	expect.ErrorCode(t, what, resp.ErrorCode, nil)
	expect.Equal(t, what+": base offsets and high watermarks", replicaRows(t, resp), want)
	expect.Equal(t, what+": response time", took, after)
}

// wantAcknowledged reads the response of a waiting produce, and checks that it succeeded and when it arrived.
func wantAcknowledged(t *testing.T, what string, w waiting[*kmsg.ProduceResponse], after time.Duration) {
	t.Helper()
	resp, took := w.get()
	expect.ErrorCode(t, what, resp.Topics[0].Partitions[0].ErrorCode, nil)
	expect.Equal(t, what+": response time", took, after)
}

func TestFetch_REPL_16_FETCH_31_only_brokers_fetch_as_replicas(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		id := b.replicated("t", 1)
		b.fill("t", 0, 1)
		for v := int16(fetchMin); v <= fetchMax; v++ { // on the clients' listener, it doesn't count as a broker
			req := asReplica(0, 0, 0, byID(fetchTopicOf("t", 0, 0), id))
			req.ReplicaID = 2
			c := b.dial()
			wantFetchError(t, fmt.Sprintf("Fetch v%d as a replica on the clients' listener", v), c.fetched(v, req),
				kerr.NotLeaderForPartition)
		}

		req := asReplica(0, 0, 0, byID(fetchTopicOf("t", 0, 0), id))
		req.ReplicaState.ID = 9
		b.dialAsBroker().wantRejected("an unregistered broker", 18, req, kerr.BrokerIDNotRegistered)
		_, rows := b.follower(byID(fetchTopicOf("t", 0, 0), id))
		expect.Equal(t, "response to a registered follower", rows, "0:[0] hw 0 ")
	})
}

// A fetch reports the follower's position. Records that all replicas have are committed immediately, and the followers
// get the new high watermark.
func TestFetch_REPL_01_04_PROD_25_what_followers_have_is_committed(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		id := b.replicated("t", 1)
		at := func(offset int64) kmsg.FetchRequestTopic { return byID(fetchTopicOf("t", 0, offset), id) }
		r, rows := b.follower(at(0))
		expect.RequireEqual(t, "response to the follower's first fetch", rows, "0:[] hw 0 ")

		w := r.fetches(5 * time.Second)
		time.Sleep(time.Second)
		p := send[*kmsg.ProduceResponse](b.client, 9, produceOf("t", values([]byte("a"))))
		wantReplica(t, "an append ends the wait", w, "0:[0] hw 0 ", time.Second)

		time.Sleep(time.Second)
		w = r.fetches(5*time.Second, at(1))
		wantAcknowledged(t, "Produce once the follower has the record", p, time.Second)
		wantReplica(t, "a new high watermark", w, "0:[] hw 1 ", highWatermarkLinger)
		wantReplica(t, "no change", r.fetches(2*time.Second), "", 2*time.Second)
	})
}

// A high watermark update is delayed briefly, so that it can be sent together with records.
func TestFetch_high_watermark_updates_wait_for_records(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		id := b.replicated("t", 2)
		at := func(p, offset int64) kmsg.FetchRequestTopic { return byID(fetchTopicOf("t", p, offset), id) }
		b.fill("t", 0, 1)
		b.fill("t", 1, 1)
		r, _ := b.follower(at(0, 0), at(1, 0))
		wantReplica(t, "a new high watermark without records", r.fetches(time.Second, at(0, 1)), "0:[] hw 1 ",
			highWatermarkLinger)

		w := r.fetches(time.Second, at(1, 1))
		time.Sleep(highWatermarkLinger - 1)
		b.fill("t", 0, 1)
		wantReplica(t, "a new high watermark with records", w, "1:[] hw 1 0:[1] hw 1 ", highWatermarkLinger-1)

		time.Sleep(time.Second)
		w = r.fetches(time.Second, at(0, 2))
		time.Sleep(highWatermarkLinger / 2)
		second := r.fetches(time.Second) // completes w, but doesn't extend the delay of the high watermark update
		wantReplica(t, "completed by the next request", w, "", highWatermarkLinger/2)
		wantReplica(t, "the delayed high watermark", second, "0:[] hw 2 ", highWatermarkLinger/2)
		wantReplica(t, "no change", r.fetches(time.Second), "", time.Second)
	})
}

// While a follower is processing a partition's records, nothing more is sent for it. Other partitions continue.
func TestFetch_a_partition_is_sent_again_when_it_is_named(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		id := b.replicated("t", 2)
		at := func(p, offset int64) kmsg.FetchRequestTopic { return byID(fetchTopicOf("t", p, offset), id) }
		r, _ := b.follower(at(0, 0), at(1, 0))
		b.fill("t", 0, 1)
		wantReplica(t, "records of partition 0", r.fetches(time.Second), "0:[0] hw 0 ", 0)
		b.fill("t", 0, 1)
		w := r.fetches(time.Second)
		time.Sleep(time.Second / 2)
		b.fill("t", 1, 1)
		wantReplica(t, "records of partition 1 while partition 0 is in progress", w, "1:[0] hw 0 ", time.Second/2)
		wantReplica(t, "the same offset after a failed append", r.fetches(time.Second, at(0, 0)), "0:[0 1] hw 0 ", 0)
		wantReplica(t, "the next offset", r.fetches(time.Second, at(0, 2)), "0:[] hw 2 ", highWatermarkLinger)
	})
}

// A new request completes the previous one, which gets its response first.
func TestFetch_a_follower_with_a_new_position_does_not_wait(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		id := b.replicated("t", 2)
		r, _ := b.follower(byID(fetchTopicOf("t", 0, 0), id))
		first := r.fetches(5 * time.Second)
		time.Sleep(time.Second)
		second := r.fetches(5*time.Second, byID(fetchTopicOf("t", 1, 0), id))
		wantReplica(t, "completed by the next request", first, "", time.Second)
		wantReplica(t, "a new partition", second, "1:[] hw 0 ", 0)
	})
}

// Records that don't fit into a response are sent in the following ones, and nothing is omitted.
func TestFetch_FETCH_35_REPL_records_beyond_the_limit_reach_a_follower_in_later_responses(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		const partitions = 5
		id := b.replicated("t", partitions)
		var all []kmsg.FetchRequestTopic
		for p := range int64(partitions) {
			b.fill("t", int32(p), 1000, 1000)
			all = append(all, byID(fetchTopicOf("t", p, 0), id))
		}

		c := b.dialAsBroker()
		req := asReplica(0, 0, 0, all...)
		req.MaxBytes = 2500
		resp := do[*kmsg.FetchResponse](c, 18, req)
		got := replicaRows(t, resp)
		for epoch := int32(1); epoch <= 2; epoch++ {
			req := asReplica(resp.SessionID, epoch, time.Second)
			req.MaxBytes = 2500
			got += "| " + replicaRows(t, do[*kmsg.FetchResponse](c, 18, req))
		}

		// The first response also has the high watermarks of the partitions whose records didn't fit.
		expect.Equal(t, "three responses to the follower", got,
			"0:[0 1] hw 0 1:[] hw 0 2:[] hw 0 3:[] hw 0 4:[] hw 0 | 1:[0 1] hw 0 | 2:[0 1] hw 0 ")
	})
}

func TestFetch_SESS_05_a_follower_has_one_session_which_ends_with_its_connection(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		id := b.replicated("t", 1)
		ask := byID(fetchTopicOf("t", 0, 0), id)
		r, _ := b.follower(ask)
		r.wantRejected("another session's id", 18, asReplica(r.session+1, 1, 0), kerr.FetchSessionIDNotFound)
		r.wantRejected("another epoch", 18, asReplica(r.session, 2, 0), kerr.InvalidFetchSessionEpoch)

		waits := r.fetches(5 * time.Second)
		synctest.Wait()
		again, _ := b.follower(ask) // the follower has restarted, and its old connection is still open
		wantReplica(t, "parked in the replaced session", waits, "", 0)
		r.wantRejected("the old session", 18, asReplica(r.session, r.epoch, 0), kerr.FetchSessionIDNotFound)

		again.fetches(5 * time.Second)
		_ = again.conn.Close()
		synctest.Wait()
		expect.Equal(t, "followers' sessions after the disconnect", len(b.h.replicas.byReplica), 0)
		b.fill("t", 0, 1) // no request waits for this any more
	})
}

// An error is reported immediately, and not again until a request lists the partition.
func TestFetch_FETCH_24_32_errors_in_a_followers_session_are_reported_once(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		id := b.replicated("t", 2)
		ask := func(partitionAndOffset ...int64) kmsg.FetchRequestTopic {
			return byID(fetchTopicOf("t", partitionAndOffset...), id)
		}
		r, _ := b.follower(ask(0, 0))
		named := func(epoch int32, offset int64, fetched int32) waiting[*kmsg.FetchResponse] {
			req := asReplica(r.session, r.epoch, time.Second, ask(0, offset))
			req.Topics[0].Partitions[0].CurrentLeaderEpoch, req.Topics[0].Partitions[0].LastFetchedEpoch = epoch, fetched
			r.epoch++
			return send[*kmsg.FetchResponse](r.client, 18, req)
		}

		wantReplica(t, "a newer epoch", named(1, 0, -1), "0:error 75 ", 0)
		wantReplica(t, "no change after the error", r.fetches(time.Second), "", time.Second)
		wantReplica(t, "beyond the end", named(0, 7, -1), "0:error 1 ", 0)
		b.info("t", 0, func(p *metadata.PartitionInfo) { p.LeaderEpoch = 1 })
		wantReplica(t, "an older epoch", named(0, 0, -1), "0:error 74 ", 0)

		b.fill("t", 0, 1)
		resp, _ := named(1, 5, 0).get()
		diverging := resp.Topics[0].Partitions[0].DivergingEpoch
		expect.Equal(t, "diverging epoch", diverging.Epoch, 0)
		expect.Equal(t, "end offset of the diverging epoch", diverging.EndOffset, 0)
		wantReplica(t, "no change after the diverging epoch", r.fetches(time.Second), "", time.Second)
		w := named(1, 1, 1)
		wantReplica(t, "caught up", w, "0:[] hw 1 ", highWatermarkLinger)

		w = r.fetches(5 * time.Second)
		time.Sleep(time.Second)
		b.leadElsewhere("t", 0)
		wantReplica(t, "a leader change", w, "0:error 6 ", time.Second)
		w = r.fetches(5*time.Second, ask(1, 0))
		wantReplica(t, "another partition", w, "1:[] hw 0 ", 0)

		w = r.fetches(5 * time.Second)
		time.Sleep(time.Second)
		b.delete("t")
		wantReplica(t, "the topic is deleted", w, "1:error 3 ", time.Second)
		wantReplica(t, "the deleted topic is listed again", r.fetches(time.Second, ask(1, 0)), "1:error 100 ", 0)
	})
}

// A follower that isn't in sync is throttled if the topic's configs list the replica as throttled. One that is in sync
// never is (KIP-73).
func TestFetch_REPL_08_QUOTA_13_a_leader_throttles_only_followers_that_are_out_of_sync(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		id := b.replicated("t", 2, "leader.replication.throttled.replicas", "0:1")
		row := do[*kmsg.IncrementalAlterConfigsResponse](b.client, 1,
			alterRequest(metadata.ResourceBroker, "1", metadata.ConfigSet, "leader.replication.throttled.rate",
				"1000")).Resources[0]
		expect.ErrorCode(t, "setting leader.replication.throttled.rate", row.ErrorCode, nil)
		for p := range int64(2) {
			b.info("t", int32(p), func(p *metadata.PartitionInfo) { p.ISR = []int32{1} })
			for range 5 {
				b.fill("t", int32(p), 2000)
			}
		}
		at := func(p, offset int64) kmsg.FetchRequestTopic {
			t := byID(fetchTopicOf("t", p, offset), id)
			t.Partitions[0].PartitionMaxBytes = 2500
			return t
		}

		r, rows := b.follower(at(0, 0), at(1, 0))
		expect.RequireEqual(t, "response to the follower's first fetch", rows, "0:[0] hw 5 1:[0] hw 5 ")
		wantReplica(t, "the unthrottled partition", r.fetches(10*time.Second, at(1, 1), at(0, 1)), "1:[1] hw 5 ", 0)
		resp, took := r.fetches(10 * time.Second).get()
		expect.Equal(t, "response with the throttled partition", replicaRows(t, resp), "0:[1] hw 5 ")
		if took < time.Second || took > 2*time.Second {
			t.Errorf("response time of the throttled partition: got %v, want 1s to 2s", took)
		}

		b.info("t", 0, func(p *metadata.PartitionInfo) { p.ISR = []int32{1, 2} })
		wantReplica(t, "in sync", r.fetches(10*time.Second, at(0, 2)), "0:[2] hw 5 ", 0)
	})
}

// A follower that is caught up stays in sync, even if the partition is idle for a long time.
func TestFetch_REPL_05_an_idle_follower_stays_in_sync(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		id := b.replicated("t", 1)
		b.fill("t", 0, 1)
		r, _ := b.follower(byID(fetchTopicOf("t", 0, 0), id))
		r.fetches(0, byID(fetchTopicOf("t", 0, 1), id)).get()
		for range 300 {
			r.fetches(500 * time.Millisecond).get()
		}

		w := r.fetches(5 * time.Second)
		synctest.Wait()
		b.fill("t", 0, 1)
		wantReplica(t, "records after the idle time", w, "0:[1] hw 1 ", 0)
		time.Sleep(20 * time.Second) // the follower processes the records, for less than replica.lag.time.max.ms
		expect.Equal(t, "ISR", b.node.Image().Partition("t", 0).ISR, []int32{1, 2})
	})
}

// A follower that can't append its records fetches them again. It stops delaying producers before
// replica.lag.time.max.ms has elapsed (REPL-05).
func TestFetch_REPL_05_a_follower_without_space_is_not_waited_for(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		id := b.replicated("t", 1)
		b.change(func(img *metadata.Image) []metadata.Record {
			third := *img.Broker(2)
			third.ID = 3
			return []metadata.Record{metadata.BrokerRecord{BrokerInfo: third}}
		})
		b.info("t", 0, func(p *metadata.PartitionInfo) { p.Replicas, p.ISR = []int32{1, 2, 3}, []int32{1, 2, 3} })
		at := func(offset int64) kmsg.FetchRequestTopic { return byID(fetchTopicOf("t", 0, offset), id) }
		full, _ := b.follower(at(0))
		third := b.dialAsBroker()
		thirdFetches := func(offset int64) {
			req := asReplica(0, 0, 0, at(offset))
			req.ReplicaState.ID = 3
			do[*kmsg.FetchResponse](third, 18, req)
		}
		isr := func() []int32 { return b.node.Image().Partition("t", 0).ISR }

		thirdFetches(0)
		p := send[*kmsg.ProduceResponse](b.client, 9, produceOf("t", values([]byte("a"))))
		wantReplica(t, "the records", full.fetches(time.Second), "0:[0] hw 0 ", 0)
		thirdFetches(1)
		for range 3 {
			time.Sleep(100 * time.Millisecond)
			wantReplica(t, "the same offset again", full.fetches(time.Second, at(0)), "0:[0] hw 0 ", 0)
		}
		wantAcknowledged(t, "Produce while a follower repeats its fetch", p, 300*time.Millisecond)
		synctest.Wait() // the node publishes a new image only after it has applied it
		expect.Equal(t, "ISR after the repeated fetches", isr(), []int32{1, 3})

		full.fetches(0, at(1)).get() // the follower has free disk space again
		time.Sleep(time.Minute)
		expect.Equal(t, "size of the ISR once the follower has free space", len(isr()), 3)

		b.change(func(img *metadata.Image) []metadata.Record {
			second := *img.Broker(2)
			second.Full = true
			return []metadata.Record{metadata.BrokerRecord{BrokerInfo: second}}
		})
		thirdFetches(1)
		full.fetches(0, at(1)).get()
		p = send[*kmsg.ProduceResponse](b.client, 9, produceOf("t", values([]byte("b"))))
		wantReplica(t, "the second record", full.fetches(time.Second), "0:[1] hw 1 ", 0)
		thirdFetches(2)
		moved := asReplica(full.session, full.epoch, 0, at(1))
		moved.Topics[0].Partitions[0].LogStartOffset = 1
		do[*kmsg.FetchResponse](full.client, 18, moved)
		full.epoch++
		synctest.Wait()
		expect.Equal(t, "size of the ISR after the follower's log start has moved", len(isr()), 3)
		full.fetches(0, at(1)).get() // reports a different log start offset again
		full.fetches(0, at(1)).get()
		wantAcknowledged(t, "Produce when the controller knows that the follower is full", p, 0)
	})
}

// A broker that has registered again is back in sync, in all partitions that it follows, as soon as it has fetched with
// its new epoch. It doesn't have to wait for the leader's periodic refresh (KIP-903).
func TestFetch_REPL_05_KIP_903_a_follower_that_registered_again_joins_immediately(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		const partitions = 3
		id := b.replicated("t", partitions)
		var all []kmsg.FetchRequestTopic
		for p := range int64(partitions) {
			all = append(all, byID(fetchTopicOf("t", p, 0), id))
		}
		r, _ := b.follower(all...)
		r.fetches(0).get()
		lives := func(epoch int64, fenced bool) {
			b.change(func(img *metadata.Image) []metadata.Record {
				next := *img.Broker(2)
				next.Epoch, next.Fenced = epoch, fenced
				return []metadata.Record{metadata.BrokerRecord{BrokerInfo: next}}
			})
		}

		lives(1, true)
		for p := range int32(partitions) {
			b.info("t", p, func(p *metadata.PartitionInfo) { p.ISR = []int32{1} })
		}
		r.fetches(0).get() // this fetch has seen the changes
		lives(2, false)
		inSync := func() (n int) {
			for p := range int32(partitions) {
				if len(b.node.Image().Partition("t", p).ISR) == 2 {
					n++
				}
			}
			return n
		}
		time.Sleep(100 * time.Millisecond) // less than the time until the next refresh
		expect.Equal(t, "partitions in sync before a fetch with the new broker epoch", inSync(), 0)

		req := asReplica(r.session, r.epoch, 0)
		req.ReplicaState.Epoch = 2
		do[*kmsg.FetchResponse](r.client, 18, req)
		time.Sleep(100 * time.Millisecond)
		expect.Equal(t, "partitions in sync after that fetch", inSync(), partitions)
	})
}

// A leader redirects a consumer to a replica in the consumer's rack that is in sync and has the offset. If the leader
// is in that rack, it serves the consumer itself (KIP-392).
func TestFetch_FETCH_07_26_28_REPL_13_consumers_read_from_their_rack(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		id := b.replicated("t", 1)
		b.fill("t", 0, 1)
		b.fill("t", 0, 1)
		ask := func(version int16, rack string, offset int64) (preferred int32, records string, took time.Duration) {
			req := fetchOf(1000, byID(fetchTopicOf("t", 0, offset), id))
			req.Rack = rack
			resp, took := send[*kmsg.FetchResponse](b.client, version, req).get()
			row := resp.Topics[0].Partitions[0]
			expect.ErrorCode(t, fmt.Sprintf("Fetch v%d from rack %q", version, rack), row.ErrorCode, nil)
			return row.PreferredReadReplica, fmt.Sprint(batches(t, row.RecordBatches)), took
		}

		preferred, _, _ := ask(18, "r2", 0)
		expect.Equal(t, "preferred read replica before the follower has fetched", preferred, -1)

		r, _ := b.follower(byID(fetchTopicOf("t", 0, 0), id))
		r.fetches(0, byID(fetchTopicOf("t", 0, 1), id)).get()
		for _, c := range []struct {
			what      string
			version   int16
			rack      string
			offset    int64
			preferred int32
			records   string
			took      time.Duration
		}{
			{"the follower is in its rack", 18, "r2", 0, 2, "[]", 0},
			{"where the follower's log ends", 11, "r2", 1, 2, "[]", 0},
			{"the leader is in its rack", 18, "r1", 0, -1, "[0]", 0},
			{"no replica is in its rack", 18, "r3", 0, -1, "[0]", 0},
			{"it has no rack", 18, "", 0, -1, "[0]", 0},
			{"its version has no rack", 10, "r2", 0, -1, "[0]", 0},
		} {
			p, records, took := ask(c.version, c.rack, c.offset)
			if c.version < 11 {
				p = -1
			}
			expect.Equal(t, c.what+": preferred read replica", p, c.preferred)
			expect.Equal(t, c.what+": base offsets", records, c.records)
			expect.Equal(t, c.what+": response time", took, c.took)
		}

		r.fetches(0, byID(fetchTopicOf("t", 0, 2), id)).get()
		// Fence the broker, because a fenced one doesn't return to the ISR by itself.
		if _, err := b.node.Do(context.Background(),
			metadata.FenceBroker{BrokerID: 2, BrokerEpoch: b.node.Image().Broker(2).Epoch}); err != nil {
			t.Fatal(err)
		}
		preferred, records, _ := ask(18, "r2", 0)
		expect.Equal(t, "preferred read replica while the follower is out of sync", preferred, -1)
		expect.Equal(t, "base offsets while the follower is out of sync", records, "[0 1]")
	}, "replica.selector.class", "org.apache.kafka.common.replica.RackAwareReplicaSelector")
}

func TestFetch_FETCH_27_a_rack_alone_changes_nothing(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		id := b.replicated("t", 1)
		b.fill("t", 0, 1)
		r, _ := b.follower(byID(fetchTopicOf("t", 0, 0), id))
		r.fetches(0, byID(fetchTopicOf("t", 0, 1), id)).get()
		req := fetchOf(0, byID(fetchTopicOf("t", 0, 0), id))
		req.Rack = "r2"
		row := b.client.fetched(18, req)
		expect.Equal(t, "preferred read replica without a replica selector", row.PreferredReadReplica, -1)
		expect.Equal(t, "batches", len(batches(t, row.RecordBatches)), 1)
	})
}

// A new leader doesn't know how far its log is committed until its followers have fetched (KIP-207).
func TestListOffsets_LOFF_11_a_new_leader_doesnt_know_its_offsets_yet(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		id := b.replicated("t", 1)
		b.fill("t", 0, 1)
		b.info("t", 0, func(p *metadata.PartitionInfo) { p.LeaderEpoch = 1 })
		for v := int16(listOffsetsMin); v <= listOffsetsMax; v++ {
			want := kerr.OffsetNotAvailable
			if v < 5 {
				want = kerr.LeaderNotAvailable
			}
			for _, timestamp := range []int64{-1, now() - 1000} {
				wantOffset(b.client, v, fmt.Sprint("at ", timestamp),
					b.client.listed(v, listOf(0, offsetQuery{"t", 0, -1, timestamp})), want, -1, -1, -1)
			}
			wantOffset(b.client, v, "the earliest", b.client.listed(v, listOf(0, offsetQuery{"t", 0, -1, -2})), nil, 0, -1, 0)
		}

		r, _ := b.follower()
		req := asReplica(r.session, 1, 0, byID(fetchTopicOf("t", 0, 1), id))
		req.Topics[0].Partitions[0].CurrentLeaderEpoch = 1
		do[*kmsg.FetchResponse](r.client, 18, req)
		wantOffset(b.client, 7, "after the follower's fetch", b.client.listed(7, listOf(0, offsetQuery{"t", 0, -1, -1})), nil,
			1, -1, 1)
	})
}
