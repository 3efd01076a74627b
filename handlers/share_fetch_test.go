package handlers

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/share"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestShareFetch_SHARE_04_05_10_14_a_record_is_accepted_released_and_rejected(t *testing.T) {
	for v := int16(1); v <= 2; v++ {
		sharing(t, func(t *testing.T, b *shareBroker) {
			b.client.produced(9, "t", values([]byte("a"), []byte("b"), []byte("c")))
			b.client.produced(9, "t", values([]byte("d")))
			b.fetches(v, b.asks("m", 0, 0), "0:[0 3] 0-3*1")
			b.fetches(v, b.asks("m", 1), "")
			b.acked(v, b.acknowledges("m", 2, 0, 2, share.Accept, share.Release, share.Reject), nil)
			b.fetches(v, b.asks("m", 3), "0:[0] 1-1*2")
			b.acked(v, b.acknowledges("m", 4, 0, 0, share.Accept), nil)
			b.acked(v, b.acknowledges("m", 5, 7, 7, share.Accept), kerr.InvalidRequest)
			b.acked(v, b.acknowledges("m", -1, 1, 1, share.Accept), nil)
			synctest.Wait()
			b.acked(v, b.acknowledges("m", 6, 3, 3, share.Accept), kerr.ShareSessionNotFound)
			b.fetches(v, b.asks("n", 0, 0), "0:[3] 3-3*2")
		})
	}
}

// wantShared reads the response of a waiting fetch, and checks when it arrived.
func wantShared(t testing.TB, w waiting[*kmsg.ShareFetchResponse], want string, after time.Duration) {
	t.Helper()
	resp, took := w.get()
	what := describeShareFetch(w.req.(*kmsg.ShareFetchRequest))
	expect.Equal(t, "batches and acquired records of "+what, shared(t, resp), want)
	expect.Equal(t, "response time of "+what, took, after)
}

func TestShareFetch_SHARE_16_waits_for_records_and_for_released_ones(t *testing.T) {
	sharing(t, func(t *testing.T, b *shareBroker) {
		first, second := b.dial(), b.dial()
		wait := func(c *client, member string, epoch int32, partitions ...int32) waiting[*kmsg.ShareFetchResponse] {
			req := b.asks(member, epoch, partitions...)
			req.MaxWaitMillis = 5000
			return send[*kmsg.ShareFetchResponse](c, 2, req)
		}
		one := wait(first, "one", 0, 0, 1)
		time.Sleep(time.Second)
		two := wait(second, "two", 0, 0, 1)
		time.Sleep(time.Second)
		b.fill("t", 1, 10)
		wantShared(t, one, "0:, 1:[0] 0-0*1", 2*time.Second) // only the fetch that has waited longest gets the record
		wantShared(t, two, "0:, 1:", 5*time.Second)

		two = wait(second, "two", 1)
		time.Sleep(time.Second)
		b.client = first
		b.acked(2, b.acknowledges("one", -1, 0, 0), kerr.InvalidRequest) // the session is closed anyway
		wantShared(t, two, "1:[0] 0-0*2", time.Second)

		one = wait(first, "one", 0, 1)
		time.Sleep(time.Second)
		second.conn.Close() // SHARE-13
		wantShared(t, one, "1:[0] 0-0*3", time.Second)

		b.client = b.dial()
		two = wait(b.client, "two", 0, 1) // SHARE-04: the lock expires
		wantShared(t, two, "1:", 5*time.Second)
		time.Sleep(21 * time.Second)
		two = wait(b.client, "two", 1)
		wantShared(t, two, "1:[0] 0-0*4", 4*time.Second)
	})
}

func TestShareFetch_SHARE_16_obeys_min_bytes_max_records_and_batch_size(t *testing.T) {
	sharing(t, func(t *testing.T, b *shareBroker) {
		for range 4 {
			b.client.produced(9, "t", values([]byte("a"), []byte("b"), []byte("c")))
		}
		with := func(epoch int32, change func(*kmsg.ShareFetchRequest), partitions ...int32) *kmsg.ShareFetchRequest {
			req := b.asks("m", epoch, partitions...)
			change(req)
			return req
		}

		b.fetches(1, with(0, func(r *kmsg.ShareFetchRequest) { r.MaxRecords = 4 }, 0), "0:[0 3] 0-5*1")
		b.fetches(2, with(1, func(r *kmsg.ShareFetchRequest) { r.MaxRecords, r.ShareAcquireMode = 1, 1 }), "0:[6] 6-6*1")
		b.fetches(2, with(2, func(r *kmsg.ShareFetchRequest) { r.BatchSize = 1 }), "0:[6 9] 7-8*1 9-11*1")

		b.fill("t", 0, 10)
		many := with(3, func(r *kmsg.ShareFetchRequest) { r.MinBytes, r.MaxWaitMillis = 10_000, 2000 })
		w := send[*kmsg.ShareFetchResponse](b.client, 1, many)
		time.Sleep(time.Second)
		b.fill("t", 0, 10)
		wantShared(t, w, "0:[12 13] 12-13*1", 2*time.Second)

		b.fill("t", 0, 10)
		many = with(4, func(r *kmsg.ShareFetchRequest) { r.MinBytes, r.MaxWaitMillis = 10_000, 2000 })
		w = send[*kmsg.ShareFetchResponse](b.client, 1, many)
		time.Sleep(time.Second)
		b.fill("t", 0, 20_000)
		wantShared(t, w, "0:[14 15] 14-15*1", time.Second)
	})
}

func TestShareFetch_SHARE_15_acknowledgements_are_stored_before_the_response(t *testing.T) {
	sharing(t, func(t *testing.T, b *shareBroker) {
		b.fill("t", 0, 1, 1, 1)
		b.fetches(2, b.asks("m", 0, 0), "0:[0 1 2] 0-2*1")
		b.states.mu.Lock()
		hold := make(chan struct{})
		b.states.hold = hold
		b.states.mu.Unlock()

		req := b.asks("m", 1, 0)
		req.MaxWaitMillis = 0
		req.Topics[0].Partitions[0].AcknowledgementBatches = []kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch{
			{FirstOffset: 0, LastOffset: 0, AcknowledgeTypes: []int8{share.Accept}}}
		w := send[*kmsg.ShareFetchResponse](b.client, 2, req)
		time.Sleep(time.Second)
		other := b.dial() // these two are stored together
		more := send[*kmsg.ShareAcknowledgeResponse](other, 2, b.acknowledges("m", 2, 1, 1, share.Accept))
		time.Sleep(time.Second)
		third := b.dial()
		last := send[*kmsg.ShareAcknowledgeResponse](third, 2, b.acknowledges("m", 3, 2, 2, share.Release))
		time.Sleep(time.Second)

		b.states.mu.Lock()
		b.states.hold = nil
		b.states.mu.Unlock()
		close(hold)
		wantShared(t, w, "0:", 3*time.Second)
		more.get()
		last.get()

		b.states.mu.Lock()
		expect.Equal(t, "writes of the share state for three acknowledgements", b.states.writes, 2)
		b.states.refuse = kerr.UnknownServerError.Code
		b.states.mu.Unlock()
		b.fetches(2, b.asks("m", 4), "0:[2] 2-2*2")
		b.acked(2, b.acknowledges("m", 5, 2, 2, share.Accept), kerr.UnknownServerError)
		b.states.mu.Lock()
		b.states.refuse = 0
		b.states.mu.Unlock()
		b.acked(2, b.acknowledges("m", 6, 2, 2, share.Release), nil) // the member still holds it
		b.fetches(2, b.asks("m", 7), "0:[2] 2-2*3")
	})
}

func TestShareFetch_SHARE_10_11_12_sessions_are_validated_updated_and_limited(t *testing.T) {
	for v := int16(1); v <= 2; v++ {
		sharing(t, func(t *testing.T, b *shareBroker) {
			none, bad := kerr.ShareSessionNotFound.Error(), kerr.InvalidShareSessionEpoch.Error()
			b.fetches(v, b.asks("m", 7, 0), none)
			b.fetches(v, b.asks("m", -1), none)
			b.acked(v, b.acknowledges("m", 7, 0, 0, 1), kerr.ShareSessionNotFound)
			b.acked(v, b.acknowledges("m", 0, 0, 0, 1), kerr.InvalidShareSessionEpoch)
			b.fetches(v, b.asks("m", 0, 0), "0:")
			b.fetches(v, b.asks("m", 5), bad)
			b.acked(v, b.acknowledges("m", 5, 0, 0, 1), kerr.InvalidShareSessionEpoch)
			b.fetches(v, b.asks("m", 1, 1), "1:") // SHARE-19: the response includes newly added partitions
			b.fetches(v, b.asks("m", 2), "")
			forget := b.asks("m", 3)
			forget.ForgottenTopicsData = []kmsg.ShareFetchRequestForgottenTopicsData{
				{TopicID: b.topic, Partitions: []int32{0}}}
			b.fetches(v, forget, "")
			b.fill("t", 0, 1)
			b.fetches(v, b.asks("m", 4), "")
			b.fetches(v, b.asks("m", -1), "")
			b.fetches(v, b.asks("m", 5), none)

			acks := b.asks("m", 0, 0)
			acks.Topics[0].Partitions[0].AcknowledgementBatches =
				[]kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch{{}}
			b.fetches(v, acks, kerr.InvalidRequest.Error())
			for _, change := range []func(*kmsg.ShareFetchRequest){
				func(r *kmsg.ShareFetchRequest) { r.GroupID = nil },
				func(r *kmsg.ShareFetchRequest) { r.MemberID = nil },
				func(r *kmsg.ShareFetchRequest) { r.MemberID = new("") },
				func(r *kmsg.ShareFetchRequest) { r.MemberID = new("0123456789012345678901234567890123456") },
			} {
				req := b.asks("m", 0, 0)
				change(req)
				b.fetches(v, req, kerr.InvalidRequest.Error())
			}

			for i := range 10 {
				b.fetches(v, b.asks(fmt.Sprint(i), 0, 1), "1:")
			}
			w := send[*kmsg.ShareFetchResponse](b.client, v, b.asks("m", 0, 0))
			wantShared(t, w, kerr.ShareSessionLimitReached.Error(), 500*time.Millisecond)

			ctx, stop := context.WithCancel(b.h.Context)
			b.h.Context = ctx
			time.AfterFunc(time.Second, stop) // the broker stops
			req := b.asks("m", 0, 0)
			req.MaxWaitMillis = 60_000
			w = send[*kmsg.ShareFetchResponse](b.client, v, req)
			wantShared(t, w, kerr.ShareSessionLimitReached.Error(), time.Second)
		})
	}
}

func TestShareAcknowledge_SHARE_14_17_invalid_acknowledgements_are_rejected_and_locks_can_be_renewed(t *testing.T) {
	sharing(t, func(t *testing.T, b *shareBroker) {
		b.client.produced(9, "t", values([]byte("a"), []byte("b"), []byte("c"), []byte("d")))
		b.fetches(2, b.asks("m", 0, 0), "0:[0] 0-3*1")
		b.fetches(2, b.asks("n", 0, 0), "0:")
		epoch := map[string]int32{"m": 0, "n": 0}
		try := func(member string, want *kerr.Error, first, last int64, types ...int8) {
			t.Helper()
			epoch[member]++
			b.acked(2, b.acknowledges(member, epoch[member], first, last, types...), want)
		}

		try("n", kerr.InvalidRecordState, 0, 0, share.Accept)
		try("m", kerr.InvalidRequest, 1, 0, share.Accept)
		try("m", kerr.InvalidRequest, 0, 0)
		try("m", kerr.InvalidRequest, 0, 2, share.Accept, share.Accept)
		try("m", kerr.InvalidRequest, 0, 0, 5)
		try("m", kerr.InvalidRequest, 0, 0, share.Renew) // without IsRenewAck
		try("m", kerr.InvalidRequest, 0, 4, share.Accept)
		b.acked(1, b.acknowledges("m", 7, 0, 0, share.Renew), kerr.InvalidRequest)

		time.Sleep(20 * time.Second)
		renew := b.acknowledges("m", 8, 0, 1, share.Renew)
		renew.IsRenewAck = true
		b.acked(2, renew, nil)
		time.Sleep(20 * time.Second)
		epoch["m"] = 8
		try("m", kerr.InvalidRecordState, 2, 2, share.Accept) // its lock has expired
		try("m", nil, 0, 1, share.Accept, share.Reject)

		renewing := b.asks("m", 11)
		renewing.IsRenewAck = true
		b.fetches(2, renewing, kerr.InvalidRequest.Error())
		renewing.MaxBytes, renewing.MinBytes, renewing.MaxRecords, renewing.MaxWaitMillis = 0, 0, 0, 0
		b.fetches(2, renewing, "")
		b.fetches(2, b.asks("m", 12), "0:[0] 2-3*2")
	})
}

func TestShareFetch_SHARE_09_read_committed_skips_aborted_and_open_transactions(t *testing.T) {
	for _, isolation := range []replica.Isolation{replica.ReadUncommitted, replica.ReadCommitted} {
		sharing(t, func(t *testing.T, b *shareBroker) {
			b.settings.Isolation = isolation
			transactional := func(sequence int32) {
				b.append("t", 0, storage.OriginClient, batch.NewBuilder().SetProducer(7, 0, sequence).SetTransactional().
					Append(now(), nil, []byte("t")).Build())
			}
			end := func(kind batch.ControlType) {
				b.append("t", 0, storage.OriginCoordinator, batch.EndTxnMarker(now(), 7, 0, kind, 0))
			}
			transactional(0)
			end(batch.ControlAbort)
			b.fill("t", 0, 1)
			transactional(1)
			end(batch.ControlCommit)
			transactional(2) // stays open
			want := "0:[0 1 2 3 4 5] 0-5*1"
			if isolation == replica.ReadCommitted {
				want = "0:[1 2 3 4] 1-4*1" // markers are delivered too: the member acknowledges them as gaps
			}
			b.fetches(2, b.asks("m", 0, 0), want)
			end(batch.ControlAbort)
			transactional(3)
			end(batch.ControlAbort)
			w := send[*kmsg.ShareFetchResponse](b.client, 2, b.asks("m", 1))
			if isolation == replica.ReadCommitted {
				wantShared(t, w, "0:[6 7 8] 6-6*1 8-8*1", 0)
			} else {
				wantShared(t, w, "0:[6 7 8] 6-8*1", 0)
			}
		})
	}
}

func TestShareFetch_SHARE_08_20_21_a_group_starts_at_its_reset_offset_and_resumes_from_its_state(t *testing.T) {
	sharing(t, func(t *testing.T, b *shareBroker) {
		b.fill("t", 0, 1, 1)
		time.Sleep(5 * time.Minute)
		b.fill("t", 0, 1, 1)
		for want, reset := range map[string]share.Reset{
			"0:[0 1 2 3] 0-3*1": {Earliest: true}, "0:": {}, "0:[2 3] 2-3*1": {Since: time.Minute},
		} {
			b.settings.Reset = reset
			b.fetches(2, b.asks("m", 0, 0), want)
			b.fetches(2, b.asks("m", -1), "")
			synctest.Wait()
			b.states.mu.Lock()
			clear(b.states.states)
			b.states.mu.Unlock()
		}

		b.settings.Reset = share.Reset{Earliest: true}
		b.fetches(2, b.asks("m", 0, 0), "0:[0 1 2 3] 0-3*1")
		b.acked(2, b.acknowledges("m", 1, 1, 2, share.Accept, share.Release), nil)
		b.info("t", 0, func(p *metadata.PartitionInfo) { p.LeaderEpoch++ })
		synctest.Wait()
		b.fetches(2, b.asks("m", 2), "0:[0 1 2 3] 0-0*1 2-2*2 3-3*1") // the locks on offsets 0 and 3 are lost
		b.deleteRecords("t", 0, 3)
		b.fill("t", 0, 1)
		b.fetches(2, b.asks("m", 3), "0:[4] 4-4*1")
		b.acked(2, b.acknowledges("m", 4, 0, 2, share.Accept), nil) // already deleted from the log
		b.acked(2, b.acknowledges("m", 5, 3, 4, share.Accept), nil)
	})
}

func TestShareFetch_errors_affect_only_their_partition(t *testing.T) {
	sharing(t, func(t *testing.T, b *shareBroker) {
		b.join()
		b.fill("t", 0, 1)
		req := b.asks("m", 0, 0, 5)
		req.Topics = append(req.Topics, kmsg.ShareFetchRequestTopic{TopicID: [16]byte{9},
			Partitions: []kmsg.ShareFetchRequestTopicPartition{{}}})
		got := shared(t, do[*kmsg.ShareFetchResponse](b.client, 2, req))
		want := []string{"0:[0] 0-0*1, 5:UNKNOWN_TOPIC_OR_PARTITION, 0:UNKNOWN_TOPIC_ID",
			"0:UNKNOWN_TOPIC_ID, 0:[0] 0-0*1, 5:UNKNOWN_TOPIC_OR_PARTITION"}
		if !slices.Contains(want, got) {
			t.Errorf("known and unknown partitions: got %q, want one of %q", got, want)
		}

		b.fetches(2, b.asks("n", 0, 0), "0:")
		waits := b.asks("n", 1)
		waits.MaxWaitMillis = 5000
		w := send[*kmsg.ShareFetchResponse](b.client, 2, waits)
		time.Sleep(time.Second)
		b.leadElsewhere("t", 0)
		resp, took := w.get()
		row := resp.Topics[0].Partitions[0]
		expect.ErrorCode(t, "parked ShareFetch after a leader change", row.ErrorCode, kerr.NotLeaderForPartition)
		expect.Equal(t, "its response time", took, time.Second)
		expect.Equal(t, "its current leader", row.CurrentLeader.LeaderID, 2)
		expect.RequireEqual(t, "its node endpoints", len(resp.NodeEndpoints), 1)
		expect.Equal(t, "node ID of its endpoint", resp.NodeEndpoints[0].NodeID, 2)

		ack := do[*kmsg.ShareAcknowledgeResponse](b.client, 2, b.acknowledges("n", 2, 0, 0, share.Accept))
		acked := ack.Topics[0].Partitions[0]
		expect.ErrorCode(t, "ShareAcknowledge after a leader change", acked.ErrorCode, kerr.NotLeaderForPartition)
		expect.Equal(t, "its current leader", acked.CurrentLeader.LeaderID, 2)
		expect.Equal(t, "its node endpoints", len(ack.NodeEndpoints), 1)
	})
}

func TestShareFetch_SHARE_10_a_session_that_is_replaced_on_its_connection_releases_its_records(t *testing.T) {
	sharing(t, func(t *testing.T, b *shareBroker) {
		b.fill("t", 0, 10)
		b.fetches(2, b.asks("m", 0, 0), "0:[0] 0-0*1")
		b.fetches(2, b.asks("m", 0, 0), "0:[0] 0-0*2")

		b.client = b.dial() // a member that has reconnected may still be working on its records
		b.fetches(2, b.asks("m", 0, 0), "0:")
		b.acked(2, b.acknowledges("m", 1, 0, 0, share.Accept), nil)
	})
}

// The epochs of a deleted group start again, so the share coordinator would accept the old state's writes.
func TestShareAcknowledge_SHARE_22_isnt_written_after_the_state_was_initialized_again(t *testing.T) {
	sharing(t, func(t *testing.T, b *shareBroker) {
		b.fill("t", 0, 10)
		b.fetches(2, b.asks("m", 0, 0), "0:[0] 0-0*1")
		other := b.dial()
		b.fill("t", 0, 10)
		wantShared(t, send[*kmsg.ShareFetchResponse](other, 2, b.asks("n", 0, 0)), "0:[1] 1-1*1", 0)

		b.states.hold = make(chan struct{})
		inFlight := send[*kmsg.ShareAcknowledgeResponse](other, 2, b.acknowledges("n", 1, 1, 1, share.Accept))
		time.AfterFunc(2*time.Second, func() {
			b.h.SharePartitions.Reload("g", share.Key{Topic: b.topic})
			close(b.states.hold)
		})
		time.Sleep(time.Second)
		b.acked(2, b.acknowledges("m", 1, 0, 0, share.Accept), kerr.InvalidRecordState)
		inFlight.get()
		expect.Equal(t, "writes to the share coordinator", b.states.writes, 1)
	})
}
