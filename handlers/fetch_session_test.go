package handlers

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// inSession returns a fetch that belongs to a session and doesn't wait.
func inSession(id, epoch int32, topics ...kmsg.FetchRequestTopic) *kmsg.FetchRequest {
	req := fetchOf(0, topics...)
	req.SessionID, req.SessionEpoch = id, epoch
	return req
}

func forget(req *kmsg.FetchRequest, topic string, partitions ...int32) *kmsg.FetchRequest {
	f := kmsg.NewFetchRequestForgottenTopic()
	f.Topic, f.Partitions = topic, partitions
	req.ForgottenTopics = append(req.ForgottenTopics, f)
	return req
}

// opened creates a session and returns its ID.
func (c *client) opened(version int16, topics ...kmsg.FetchRequestTopic) int32 {
	c.t.Helper()
	resp := do[*kmsg.FetchResponse](c, version, inSession(0, 0, topics...))
	if resp.ErrorCode != 0 || resp.SessionID <= 0 {
		c.t.Fatalf("Fetch v%d at session epoch 0: got error code %d and session ID %d, want a new session", version,
			resp.ErrorCode, resp.SessionID)
	}
	return resp.SessionID
}

// wantRows checks the entries of a response in a session. want has the form that offsets returns.
func (c *client) wantRows(what string, version int16, req *kmsg.FetchRequest, want string) *kmsg.FetchResponse {
	c.t.Helper()
	resp := do[*kmsg.FetchResponse](c, version, req)
	what = fmt.Sprintf("Fetch v%d, %s", version, what)
	expect.ErrorCode(c.t, what, resp.ErrorCode, nil)
	expect.Equal(c.t, what+": base offsets by partition", offsets(c.t, resp), want)
	return resp
}

// wantRejected checks that the whole request fails with an error, without any entries.
func (c *client) wantRejected(what string, version int16, req *kmsg.FetchRequest, code *kerr.Error) {
	c.t.Helper()
	resp := do[*kmsg.FetchResponse](c, version, req)
	what = fmt.Sprintf("Fetch v%d, %s", version, what)
	expect.ErrorCode(c.t, what, resp.ErrorCode, code)
	expect.Equal(c.t, what+": session ID", resp.SessionID, 0)
	expect.Equal(c.t, what+": topics", resp.Topics, nil, cmpopts.EquateEmpty())
}

func (b *dataBroker) sessions() int {
	b.h.fetches.mu.Lock()
	defer b.h.fetches.mu.Unlock()
	return len(b.h.fetches.sessions)
}

func TestFetchSession_SESS_01_02_03_epoch_0_creates_a_session_and_the_final_epoch_closes_it(t *testing.T) {
	for v := int16(7); v <= fetchMax; v++ {
		bubble(t, func(t *testing.T, b *dataBroker) {
			id := b.create("t", 1)
			b.fill("t", 0, 10)
			topic := byID(fetchTopicOf("t", 0, 0), id)

			resp := b.client.wantRows("no session", v, inSession(0, -1, topic), "0:[0] ")
			expect.Equal(t, fmt.Sprintf("v%d: session ID of a sessionless fetch", v), resp.SessionID, 0)
			expect.Equal(t, fmt.Sprintf("v%d: sessions after a sessionless fetch", v), b.sessions(), 0)

			first := b.client.opened(v, topic)
			second := b.client.wantRows("epoch 0 with a session ID", v, inSession(first, 0, topic), "0:[0] ").SessionID
			if second == first || second == 0 {
				t.Errorf("v%d: session ID after epoch 0 in session %d: got %d, want a new one", v, first, second)
			}
			expect.Equal(t, fmt.Sprintf("v%d: sessions after one has replaced another", v), b.sessions(), 1)
			b.client.wantRejected("the replaced session", v, inSession(first, 1), kerr.FetchSessionIDNotFound)

			resp = b.client.wantRows("epoch -1 with a session ID", v, inSession(second, -1, topic), "0:[0] ")
			expect.Equal(t, fmt.Sprintf("v%d: session ID after the final epoch", v), resp.SessionID, 0)
			expect.Equal(t, fmt.Sprintf("v%d: sessions after the final epoch", v), b.sessions(), 0)
			b.client.wantRejected("the closed session", v, inSession(second, 1), kerr.FetchSessionIDNotFound)
		})
	}
	bubble(t, func(t *testing.T, b *dataBroker) { // versions below 7 have no sessions
		b.create("t", 1)
		for v := int16(fetchMin); v < 7; v++ {
			b.client.wantRows("epoch 0", v, inSession(0, 0, fetchTopicOf("t", 0, 0)), "0:[] ")
		}
		expect.Equal(t, "sessions of versions below 7", b.sessions(), 0)
	})
}

func TestFetchSession_SESS_04_08_responses_contain_only_changes(t *testing.T) {
	for _, v := range []int16{7, 11, 12, 13, 15, 18} {
		t.Run(fmt.Sprint("v", v), func(t *testing.T) {
			bubble(t, func(t *testing.T, b *dataBroker) {
				id := b.create("t", 3)
				ask := func(partitionsAndOffsets ...int64) kmsg.FetchRequestTopic {
					return byID(fetchTopicOf("t", partitionsAndOffsets...), id)
				}
				b.fill("t", 0, 10)
				s := do[*kmsg.FetchResponse](b.client, v, inSession(0, 0, ask(0, 0, 1, 0)))
				expect.Equal(t, "base offsets by partition in the full response", offsets(t, s), "0:[0] 1:[] ")

				next := int32(0)
				step := func(what, want string, topics ...kmsg.FetchRequestTopic) *kmsg.FetchResponse {
					t.Helper()
					next++
					resp := b.client.wantRows(what, v, inSession(s.SessionID, next, topics...), want)
					expect.Equal(t, what+": session ID", resp.SessionID, s.SessionID)
					return resp
				}
				step("partition 0 still has records at 0", "0:[0] ")
				step("the offset of partition 0 advances", "", ask(0, 1))
				step("no change", "")
				b.fill("t", 1, 10)
				step("partition 1 has records", "1:[0] ")
				step("partition 1 still has records", "1:[0] ")
				step("the offset of partition 1 advances, and partition 2 is added", "2:[] ", ask(1, 1, 2, 0))
				b.fill("t", 2, 10)
				b.deleteRecords("t", 2, 0)
				step("partition 2 has records", "2:[0] ")
				step("the offset of partition 2 advances", "", ask(2, 1))
				b.fill("t", 0, 10)
				b.deleteRecords("t", 0, 1)
				step("partition 0 has records and a new log start offset", "0:[1] ")
				step("the offset of partition 0 advances again", "", ask(0, 2))
				b.deleteRecords("t", 0, 2)
				resp := step("only the log start offset changes", "0:[] ")
				expect.Equal(t, "log start offset", resp.Topics[0].Partitions[0].LogStartOffset, 2)
				step("no change after the log start offset", "")
			})
		})
	}
}

func TestFetchSession_SESS_05_SESS_07_only_the_next_epoch_of_a_known_session_is_accepted(t *testing.T) {
	for _, v := range []int16{7, 12, 13, 18} {
		bubble(t, func(t *testing.T, b *dataBroker) {
			topic := byID(fetchTopicOf("t", 0, 0), b.create("t", 1))
			b.client.wantRejected("an unknown session", v, inSession(123, 1), kerr.FetchSessionIDNotFound)
			b.client.wantRejected("session ID 0", v, inSession(0, 1, topic), kerr.FetchSessionIDNotFound)
			b.client.wantRejected("epoch -2", v, inSession(0, -2, topic), kerr.FetchSessionIDNotFound)

			id := b.client.opened(v, topic)
			b.client.wantRejected("a later epoch", v, inSession(id, 2), kerr.InvalidFetchSessionEpoch)
			b.client.wantRows("the next epoch", v, inSession(id, 1), "")
			b.client.wantRejected("a repeated epoch", v, inSession(id, 1), kerr.InvalidFetchSessionEpoch)
			b.client.wantRejected("a negative epoch", v, inSession(id, -2), kerr.InvalidFetchSessionEpoch)

			b.h.fetches.sessions[id].epoch = math.MaxInt32
			b.client.wantRows("the highest epoch", v, inSession(id, math.MaxInt32), "")
			b.client.wantRows("epoch 1 after the highest", v, inSession(id, 1), "")
		})
	}
}

func TestFetchSession_SESS_06_names_and_ids_do_not_mix(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		topic := byID(fetchTopicOf("t", 0, 0), b.create("t", 1))
		byName, byIDs := b.client.opened(12, topic), b.client.opened(13, topic)
		b.client.wantRejected("ids in a session of names", 13, inSession(byName, 1, topic), kerr.FetchSessionTopicIDError)
		b.client.wantRejected("names in a session of ids", 12, inSession(byIDs, 1, topic), kerr.FetchSessionTopicIDError)
		b.client.wantRows("the session of names after the rejection", 12, inSession(byName, 1), "")
		b.client.wantRows("the session of IDs after the rejection", 13, inSession(byIDs, 1), "")
	})
}

func TestFetchSession_SESS_08_09_errors_are_always_reported_and_so_is_recovery(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("t", 2)
		id := b.client.opened(12, fetchTopicOf("t", 0, 0, 1, 50))
		code := func(req *kmsg.FetchRequest) (codes []int16) {
			for _, topic := range do[*kmsg.FetchResponse](b.client, 12, req).Topics {
				for _, row := range topic.Partitions {
					codes = append(codes, row.ErrorCode)
				}
			}
			return codes
		}

		for epoch := int32(1); epoch < 4; epoch++ {
			expect.Equal(t, fmt.Sprintf("error codes at epoch %d", epoch), code(inSession(id, epoch)),
				[]int16{kerr.OffsetOutOfRange.Code})
		}
		expect.Equal(t, "error codes with a valid offset", code(inSession(id, 4, fetchTopicOf("t", 1, 0))), []int16{0})
		expect.Equal(t, "error codes after the recovery was reported", code(inSession(id, 5)), nil)

		b.faults.broken("t", 0, replica.ErrNotLeader)
		expect.Equal(t, "error codes after a leader change", code(inSession(id, 6)), []int16{kerr.NotLeaderForPartition.Code})
		b.faults.wrap("t", 0, nil)
		expect.Equal(t, "error codes when this broker leads again", code(inSession(id, 7)), []int16{0})
	})
}

func TestFetchSession_FETCH_29_a_diverging_epoch_is_reported_until_the_client_truncates(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("t", 1)
		b.fill("t", 0, 10)
		topic := fetchTopicOf("t", 0, 7)
		topic.Partitions[0].LastFetchedEpoch = 0
		id := b.client.opened(12, topic)
		for epoch := int32(1); epoch < 3; epoch++ {
			resp := do[*kmsg.FetchResponse](b.client, 12, inSession(id, epoch))
			expect.RequireEqual(t, fmt.Sprintf("topics at session epoch %d", epoch), len(resp.Topics), 1)
			diverging := resp.Topics[0].Partitions[0].DivergingEpoch
			expect.Equal(t, fmt.Sprintf("end offset of the diverging epoch at session epoch %d", epoch), diverging.EndOffset, 1)
		}
		b.client.wantRows("after the truncation", 12, inSession(id, 3, fetchTopicOf("t", 0, 1)), "0:[] ")
		b.client.wantRows("no change after the truncation", 12, inSession(id, 4), "")
	})
}

func TestFetchSession_SESS_04_10_forgotten_partitions_are_removed_and_an_empty_session_is_closed(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("t", 3)
		for p := range int32(3) {
			b.fill("t", p, 10)
		}
		id := b.client.opened(12, fetchTopicOf("t", 0, 0, 1, 0, 2, 0))
		b.client.wantRows("partition 0 is forgotten", 12, forget(inSession(id, 1), "t", 0), "1:[0] 2:[0] ")
		b.client.wantRows("unknown partitions are forgotten", 12, forget(inSession(id, 2), "t", 0, 77), "1:[0] 2:[0] ")
		b.client.wantRows("partition 2 is changed and forgotten", 12,
			forget(inSession(id, 3, fetchTopicOf("t", 2, 0)), "t", 2), "1:[0] ")
		resp := b.client.wantRows("the last partition is forgotten", 12, forget(inSession(id, 4), "t", 1), "")
		expect.Equal(t, "session ID without partitions", resp.SessionID, 0)
		expect.Equal(t, "sessions", b.sessions(), 0)
		b.client.wantRejected("the closed session", 12, inSession(id, 5), kerr.FetchSessionIDNotFound)
	})
}

func TestFetchSession_can_start_without_partitions(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) { // Kafka also creates a session without partitions
		b.create("t", 1)
		b.fill("t", 0, 10)
		id := b.client.opened(12)
		b.client.wantRows("a partition is added", 12, inSession(id, 1, fetchTopicOf("t", 0, 0)), "0:[0] ")

		id = b.client.opened(12)
		resp := b.client.wantRows("no partition is added", 12, inSession(id, 1), "")
		expect.Equal(t, "session ID if the session stays empty", resp.SessionID, 0)
	})
}

func TestFetchSession_SESS_11_only_idle_or_smaller_old_sessions_are_evicted(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("t", 4)
		small, large := fetchTopicOf("t", 0, 0, 1, 0), fetchTopicOf("t", 0, 0, 1, 0, 2, 0)
		rejected := func(what string, topic kmsg.FetchRequestTopic) {
			t.Helper()
			resp := do[*kmsg.FetchResponse](b.client, 12, inSession(0, 0, topic))
			expect.ErrorCode(t, what, resp.ErrorCode, nil)
			expect.Equal(t, what+": session ID", resp.SessionID, 0)
			expect.Equal(t, what+": topics", len(resp.Topics), 1)
		}

		first, second := b.client.opened(12, small), b.client.opened(12, small)
		rejected("a third session for two slots", small)
		rejected("a larger session while the others are new", large)

		epochs := map[int32]int32{}
		use := func(id int32) {
			t.Helper()
			epochs[id]++
			b.client.wantRows("a session in use", 12, inSession(id, epochs[id]), "")
		}

		time.Sleep(sessionEvictionAge)
		use(first)
		use(second)
		rejected("a larger session while the others are at the eviction age", large)
		time.Sleep(time.Second)
		use(first)
		use(second)
		rejected("a session of the same size as the old ones", small)

		third := b.client.opened(12, large) // evicts a smaller session that is older than the limit
		alive := 0
		for _, id := range []int32{first, second} {
			if resp := do[*kmsg.FetchResponse](b.client, 12, inSession(id, epochs[id]+1)); resp.ErrorCode == 0 {
				alive++
				first = id
				epochs[id]++
			}
		}
		expect.Equal(t, "small sessions after a larger one was created", alive, 1)

		time.Sleep(sessionEvictionAge / 2)
		use(third)
		time.Sleep(sessionEvictionAge/2 + time.Second)
		fourth := b.client.opened(12, fetchTopicOf("t", 0, 0)) // evicts first, which has been idle for long enough
		b.client.wantRejected("the idle session", 12, inSession(first, epochs[first]+1), kerr.FetchSessionIDNotFound)
		use(third)
		use(fourth)
		expect.Equal(t, "sessions", b.sessions(), 2)
	}, "max.incremental.fetch.session.cache.slots", "2")
	bubble(t, func(t *testing.T, b *dataBroker) { // SESS-15
		b.create("t", 1)
		resp := do[*kmsg.FetchResponse](b.client, 12, inSession(0, 0, fetchTopicOf("t", 0, 0)))
		expect.Equal(t, "session ID without cache slots", resp.SessionID, 0)
	}, "max.incremental.fetch.session.cache.slots", "0")
}

func TestFetchSession_memory_is_bounded(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("t", 1)
		id := b.client.opened(12, fetchTopicOf("t", 0, 0))
		b.h.fetches.partitions = maxSessionPartitions - 1 // as if other sessions had that many partitions
		resp := do[*kmsg.FetchResponse](b.client, 12, inSession(0, 0, fetchTopicOf("t", 0, 0, 1, 0)))
		expect.Equal(t, "session ID beyond the limit of partitions", resp.SessionID, 0)
		b.client.wantRejected("a session that grows beyond the limit", 12, inSession(id, 1, fetchTopicOf("t", 1, 0, 2, 0)),
			kerr.FetchSessionIDNotFound)
		expect.Equal(t, "sessions", b.sessions(), 0)
		expect.Equal(t, "partitions of all sessions", b.h.fetches.partitions, maxSessionPartitions-2)

		long := strings.Repeat("x", maxSessionTopicName+1)
		resp = do[*kmsg.FetchResponse](b.client, 12, inSession(0, 0, fetchTopicOf(long, 0, 0)))
		expect.Equal(t, "session ID with an overlong topic name", resp.SessionID, 0)
		expect.ErrorCode(t, "the overlong topic name", resp.Topics[0].Partitions[0].ErrorCode, kerr.UnknownTopicOrPartition)
		id = b.client.opened(12, fetchTopicOf("t", 0, 0))
		b.client.wantRejected("an overlong topic name is added", 12, inSession(id, 1, fetchTopicOf(long, 0, 0)),
			kerr.FetchSessionIDNotFound)
	})
}

func TestFetchSession_SESS_13_the_epoch_is_checked_again_after_the_wait(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("t", 1)
		id := b.client.opened(12, fetchTopicOf("t", 0, 0))
		waiting := inSession(id, 1)
		waiting.MaxWaitMillis = 60_000
		first := send[*kmsg.FetchResponse](b.client, 12, waiting)
		synctest.Wait()

		other := b.dial() // the session can continue on another connection
		other.wantRows("the next epoch", 12, inSession(id, 2), "")
		resp, took := first.get()
		expect.ErrorCode(t, "the overtaken fetch", resp.ErrorCode, kerr.InvalidFetchSessionEpoch)
		expect.Equal(t, "topics of the overtaken fetch", resp.Topics, nil, cmpopts.EquateEmpty())
		expect.Equal(t, "response time of the overtaken fetch", took, 0)

		b.fill("t", 0, 10)
		other.wantRows("records after the overtaken fetch", 12, inSession(id, 3), "0:[0] ")
	})
}

func TestFetchSession_SESS_14_sessions_outlive_connections(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("t", 1)
		c := b.dial()
		id := c.opened(12, fetchTopicOf("t", 0, 0))
		c.conn.Close()
		b.fill("t", 0, 10)
		b.client.wantRows("the session on another connection", 12, inSession(id, 1), "0:[0] ")
	})
}

func TestFetchSession_FETCH_35_partitions_with_records_go_to_the_end(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("t", 4)
		for p := range int32(4) {
			b.fill("t", p, 1000)
		}
		id := b.client.opened(12, fetchTopicOf("t", 0, 0, 1, 0, 2, 0, 3, 0))
		seen := map[string]int{}
		for epoch := int32(1); epoch <= 8; epoch++ {
			req := inSession(id, epoch)
			req.MaxBytes = 1
			seen[offsets(t, do[*kmsg.FetchResponse](b.client, 12, req))]++
		}

		for p := range 4 {
			expect.Equal(t, fmt.Sprintf("responses for partition %d among %v", p, seen), seen[fmt.Sprintf("%d:[0] ", p)], 2)
		}
		s := b.h.fetches.sessions[id]
		if limit := 2*len(s.partitions) + 16; len(s.order) > limit {
			t.Errorf("entries for %d partitions: got %d, want at most %d", len(s.partitions), len(s.order), limit)
		}
	})
}

func TestFetchSession_FETCH_23_deleted_and_recreated_topics_are_reported(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		id := b.create("t", 1)
		row := func(version int16, req *kmsg.FetchRequest) int16 {
			t.Helper()
			resp := do[*kmsg.FetchResponse](b.client, version, req)
			if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
				t.Fatalf("Fetch v%d: got error code %d and the topics %+v, want one partition", version, resp.ErrorCode,
					resp.Topics)
			}
			return resp.Topics[0].Partitions[0].ErrorCode
		}
		byIDs := b.client.opened(13, byID(fetchTopicOf("", 0, 0), id))
		byName := b.client.opened(12, fetchTopicOf("t", 0, 0))
		unknown := b.client.opened(13, byID(fetchTopicOf("", 0, 0), metadata.TopicID{7}))

		b.delete("t")
		expect.ErrorCode(t, "a deleted topic, by ID", row(13, inSession(byIDs, 1)), kerr.UnknownTopicOrPartition)
		expect.ErrorCode(t, "a deleted topic that is listed again, by ID",
			row(13, inSession(byIDs, 2, byID(fetchTopicOf("", 0, 0), id))), kerr.UnknownTopicOrPartition)
		expect.ErrorCode(t, "a deleted topic, by name", row(12, inSession(byName, 1)), kerr.UnknownTopicOrPartition)

		b.create("t", 1)
		b.fill("t", 0, 10)
		expect.ErrorCode(t, "a recreated topic, by its old ID", row(13, inSession(byIDs, 3)), kerr.InconsistentTopicID)
		expect.ErrorCode(t, "a recreated topic, by name", row(12, inSession(byName, 2)), nil)
		expect.ErrorCode(t, "an ID that never existed", row(13, inSession(unknown, 1)), kerr.UnknownTopicID)
	})
}
