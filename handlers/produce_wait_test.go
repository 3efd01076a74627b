package handlers

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/base/offsetspec"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/storage/vfs"
)

// held makes a partition's appends wait for their commit until the test calls commit.
type held struct {
	mu      sync.Mutex
	waiting map[int]func(error)
	next    int
	asked   atomic.Int64
}

type heldPartition struct {
	Partition
	held *held
}

func (h *held) wrapper(p Partition) (Partition, error) { return heldPartition{p, h}, nil }

func (p heldPartition) Committed(int64, int32) bool { return false }

func (p heldPartition) AwaitCommitted(_ int64, _ int32, done func(error)) (bool, func()) {
	h := p.held
	h.asked.Add(1)
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.waiting == nil {
		h.waiting = map[int]func(error){}
	}
	h.next++
	n := h.next
	h.waiting[n] = done
	return false, func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		delete(h.waiting, n)
	}
}

// commit completes all waits with err, which may be nil.
func (h *held) commit(err error) {
	h.mu.Lock()
	waiting := h.waiting
	h.waiting = nil
	h.mu.Unlock()
	for _, done := range waiting {
		done(err)
	}
}

func (h *held) count() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.waiting)
}

func TestProduce_PROD_25_acks_all_waits_for_the_high_watermark_of_every_partition(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		id := b.create("t", 3)
		for v := int16(3); v <= 13; v++ {
			b.hold("t", 0)
			b.hold("t", 1)
			c := b.dial()
			w := send[*kmsg.ProduceResponse](c, v, produceRequestTo("t", id, values([]byte("v")), values([]byte("v")),
				values([]byte("v")), values([]byte("v"))))
			c.wantNoResponse(time.Second)
			b.shrinkISR("t", 0)
			c.wantNoResponse(time.Second)
			b.shrinkISR("t", 1)
			resp, took := w.get()

			what := fmt.Sprintf("Produce v%d", v)
			expect.Equal(t, what+": response time", took, 2*time.Second)
			for i, row := range resp.Topics[0].Partitions {
				if i == 3 {
					expect.ErrorCode(t, what+": unknown partition", row.ErrorCode, kerr.UnknownTopicOrPartition)
					continue
				}
				expect.ErrorCode(t, fmt.Sprintf("%s: partition %d", what, i), row.ErrorCode, nil)
				expect.Equal(t, fmt.Sprintf("%s: base offset of partition %d", what, i), row.BaseOffset, int64(v-3))
			}
			wantTopic(t, what, v, resp.Topics[0].Topic, resp.Topics[0].TopicID, "t", id)
		}
	})
}

func TestProduce_PROD_25_uncommitted_partitions_time_out_and_keep_their_records(t *testing.T) {
	for _, c := range []struct {
		timeout int32
		want    time.Duration
	}{{3000, 3 * time.Second}, {1500, 1500 * time.Millisecond}, {0, minCommitWait}, {-1, minCommitWait}} {
		bubble(t, func(t *testing.T, b *dataBroker) {
			b.create("t", 2)
			b.hold("t", 0)
			req := produceRequestTo("t", metadata.TopicID{}, values([]byte("v")), values([]byte("v")))
			req.TimeoutMillis = c.timeout
			resp, took := send[*kmsg.ProduceResponse](b.client, 9, req).get()

			what := fmt.Sprintf("Produce with a timeout of %d ms", c.timeout)
			expect.Equal(t, what+": response time", took, c.want)
			rows := resp.Topics[0].Partitions
			expect.ErrorCode(t, what+": uncommitted partition", rows[0].ErrorCode, kerr.RequestTimedOut)
			expect.Equal(t, what+": base offset of the uncommitted partition", rows[0].BaseOffset, -1)
			expect.Equal(t, what+": log end offset of the uncommitted partition", b.logEnd("t", 0), 1)
			expect.ErrorCode(t, what+": committed partition", rows[1].ErrorCode, nil)
			expect.Equal(t, what+": base offset of the committed partition", rows[1].BaseOffset, 0)
		})
	}
}

func TestProduce_PROD_25_acks_1_does_not_wait_for_followers(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("t", 1)
		b.hold("t", 0)
		req := produceOf("t", values([]byte("v")))
		req.Acks = 1
		resp, took := send[*kmsg.ProduceResponse](b.client, 9, req).get()
		expect.ErrorCode(t, "Produce with acks=1", resp.Topics[0].Partitions[0].ErrorCode, nil)
		expect.Equal(t, "response time", took, 0)
	})
}

func TestProduce_PROD_23_an_isr_that_became_too_small_is_reported(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("t", 1, "min.insync.replicas", "2")
		b.hold("t", 0)
		c := b.dial()
		w := send[*kmsg.ProduceResponse](c, 9, produceOf("t", values([]byte("v"))))
		c.wantNoResponse(time.Second)

		b.shrinkISR("t", 0)
		resp, _ := w.get()
		expect.ErrorCode(t, "parked Produce after the ISR has shrunk", resp.Topics[0].Partitions[0].ErrorCode,
			kerr.NotEnoughReplicasAfterAppend)
		expect.Equal(t, "log end offset", b.logEnd("t", 0), 1)
	})
}

func TestProduce_a_topic_deleted_while_a_produce_waits_completes_it(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("t", 1)
		b.hold("t", 0)
		c := b.dial()
		w := send[*kmsg.ProduceResponse](c, 9, produceOf("t", values([]byte("v"))))
		c.wantNoResponse(time.Second)

		b.delete("t")
		resp, took := w.get()
		expect.ErrorCode(t, "parked Produce after the deletion", resp.Topics[0].Partitions[0].ErrorCode,
			kerr.UnknownTopicOrPartition)
		expect.Equal(t, "topic name", resp.Topics[0].Topic, "t")
		expect.Equal(t, "response time", took, time.Second)
	})
}

func TestProduce_CONN_20_a_stopping_broker_completes_parked_requests_with_a_retriable_error(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		ctx, stop := context.WithCancel(b.h.Context)
		defer stop()
		b.h.Context = ctx // notify the handlers that the broker is stopping, but keep the connections open
		b.create("t", 1)
		held := &held{}
		b.faults.wrap("t", 0, held.wrapper)
		w := send[*kmsg.ProduceResponse](b.client, 9, produceOf("t", values([]byte("v"))))
		synctest.Wait()
		expect.RequireEqual(t, "commit waits while the request is parked", held.count(), 1)

		stop()
		resp, took := w.get()
		if err := kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode); !kerr.IsRetriable(err) {
			t.Errorf("parked Produce when the broker stops: got the error %v, want a retriable one", err)
		}
		expect.Equal(t, "response time", took, 0)
		expect.Equal(t, "commit waits after the response", held.count(), 0)
	})
}

func TestProduce_CONN_19_a_disconnect_cancels_the_waits_of_a_parked_request(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("t", 2)
		held := &held{}
		b.faults.wrap("t", 0, held.wrapper)
		b.faults.wrap("t", 1, held.wrapper)
		c := b.dial()
		send[*kmsg.ProduceResponse](c, 9, produceRequestTo("t", metadata.TopicID{}, values([]byte("v")), values([]byte("v"))))
		synctest.Wait()
		expect.RequireEqual(t, "commit waits while the request is parked", held.count(), 2)

		c.conn.Close()
		synctest.Wait()
		expect.Equal(t, "commit waits after the disconnect", held.count(), 0)
		expect.Equal(t, "log end offset", b.logEnd("t", 0), 1)
	})
}

// A produce request's buffer and structs are reused for the next request, so a parked request must not refer to them.
func TestProduce_a_parked_request_does_not_refer_to_reused_buffers(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		const requests = 20
		name := func(i int) string { return strings.Repeat(string(rune('a'+i)), 60) }
		ids := map[string]metadata.TopicID{}
		holds := &held{}
		for i := range requests {
			ids[name(i)] = b.create(name(i), 2)
			b.faults.wrap(name(i), 0, holds.wrapper)
		}

		for _, v := range []int16{3, 9, 12, 13} {
			var requested []waiting[*kmsg.ProduceResponse]
			for i := range requests {
				req := produceRequestTo(name(i), ids[name(i)], values([]byte(name(i))), []byte(name(i)))
				requested = append(requested, send[*kmsg.ProduceResponse](b.client, v, req))
			}
			synctest.Wait()
			expect.RequireEqual(t, fmt.Sprintf("Produce v%d: commit waits", v), holds.count(), requests)

			go holds.commit(nil)
			for i, w := range requested {
				resp, _ := w.get()
				rt := resp.Topics[0]
				what := fmt.Sprintf("Produce v%d, response %d", v, i)
				wantTopic(t, what, v, rt.Topic, rt.TopicID, name(i), ids[name(i)])
				expect.RequireEqual(t, what+": partitions", len(rt.Partitions), 2)
				expect.ErrorCode(t, what+": valid batch", rt.Partitions[0].ErrorCode, nil)
				expect.ErrorCode(t, what+": invalid batch", rt.Partitions[1].ErrorCode, kerr.CorruptMessage)
				expect.Equal(t, what+": partition of the invalid batch", rt.Partitions[1].Partition, 1)
			}
		}

		for i := range requests {
			rest := b.stored(name(i), 0)
			for len(rest) > 0 {
				h := firstBatch(t, "a batch of topic "+name(i), rest)
				if !bytes.Contains(rest[:h.Size()], []byte(name(i))) {
					t.Fatalf("a batch of topic %s: got %q, want the topic's name as its value", name(i), rest[:h.Size()])
				}
				rest = rest[h.Size():]
			}
		}
	})
}

// Appends commit, timeouts expire, connections close and the broker stops, all at the same moment. Each request must
// get at most one response, and none may wait forever.
func TestProduce_concurrent_completions_end_a_parked_request_once(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("t", 3)
		holds := [3]*held{{}, {}, {}}
		for i, h := range holds {
			b.faults.wrap("t", int32(i), h.wrapper)
		}
		const clients = 12
		for round := range 10 {
			var conns []*client
			var responses sync.WaitGroup
			for i := range clients {
				c := b.dial()
				conns = append(conns, c)
				req := produceRequestTo("t", metadata.TopicID{}, values([]byte("v")), values([]byte("v")), values([]byte("v")))
				req.TimeoutMillis = 1000
				send[*kmsg.ProduceResponse](c, 9, req)
				responses.Go(func() {
					buf := make([]byte, 4096)
					n := 0
					for {
						m, err := c.conn.Read(buf)
						n += m
						if err != nil {
							break
						}
					}
					if i%2 == 1 && n < 4 { // these clients don't disconnect
						t.Errorf("round %d: client %d got %d bytes, want a response", round, i, n)
					}
				})
			}
			synctest.Wait()

			time.Sleep(time.Second - time.Nanosecond)
			var at sync.WaitGroup
			for i, h := range holds {
				at.Go(func() {
					time.Sleep(time.Nanosecond)
					h.commit(map[bool]error{true: errors.New("x"), false: nil}[i == 0])
				})
			}
			for i, c := range conns {
				if i%2 == 0 {
					at.Go(func() { time.Sleep(time.Nanosecond); c.conn.Close() })
				}
			}
			at.Wait()
			synctest.Wait()

			time.Sleep(time.Second)
			for i, h := range holds {
				expect.Equal(t, fmt.Sprintf("round %d: remaining commit waits of partition %d", round, i), h.count(), 0)
			}
			for _, c := range conns {
				c.conn.Close()
			}
			responses.Wait()
		}
	})
}

// syncGate blocks each sync of a topic's log until the test sends its result.
type syncGate struct {
	topic string
	open  chan error
}

func (g *syncGate) fault(op vfs.Op) error {
	if op.Kind != vfs.OpSync || !strings.Contains(op.Name, "/"+g.topic+"-") || !strings.HasSuffix(op.Name, ".log") {
		return nil
	}
	return <-g.open
}

func TestProduce_PROD_25_in_fsync_mode_records_are_acknowledged_and_readable_only_after_the_sync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var fs *vfs.Mem
		b := startDataIn(t, []string{"/data", "/b"}, func(cfg *cluster.Config) {
			cfg.Durability = cluster.DurabilityFsync
			fs = cfg.FS.(*vfs.Mem)
		})
		b.create("beside", 1)
		b.create("t", 1) // not in the directory of the metadata, so that the broker survives its failure
		gate := &syncGate{topic: "t", open: make(chan error)}
		fs.SetFault(gate.fault)

		for i := range 3 {
			c := b.dial()
			w := send[*kmsg.ProduceResponse](c, 9, produceOf("t", values([]byte("v"))))
			c.wantNoResponse(4 * time.Second)
			row := b.client.fetched(12, fetchOf(0, fetchTopicOf("t", 0, int64(i))))
			what := fmt.Sprintf("record %d", i)
			expect.Equal(t, what+": high watermark before the sync", row.HighWatermark, int64(i))
			expect.Equal(t, what+": fetched bytes before the sync", len(row.RecordBatches), 0)

			gate.open <- nil
			resp, took := w.get()
			expect.ErrorCode(t, what+": Produce", resp.Topics[0].Partitions[0].ErrorCode, nil)
			expect.Equal(t, what+": base offset", resp.Topics[0].Partitions[0].BaseOffset, int64(i))
			expect.Equal(t, what+": response time", took, 4*time.Second)

			synctest.Wait()
			row = b.client.fetched(12, fetchOf(0, fetchTopicOf("t", 0, int64(i))))
			expect.Equal(t, what+": high watermark after the sync", row.HighWatermark, int64(i+1))
			expect.Equal(t, what+": fetched base offsets after the sync", batches(t, row.RecordBatches), []int64{int64(i)})
		}

		// PROD_34: a failed sync takes the directory offline, and requests that wait for the sync get the error.
		c := b.dial()
		w := send[*kmsg.ProduceResponse](c, 9, produceOf("t", values([]byte("v"))))
		c.wantNoResponse(time.Second)
		gate.open <- errors.New("disk")
		resp, took := w.get()
		expect.ErrorCode(t, "Produce whose sync fails", resp.Topics[0].Partitions[0].ErrorCode, kerr.KafkaStorageError)
		expect.Equal(t, "its response time", took, time.Second)
		fs.SetFault(nil)

		// The response stays the same, both before the controller knows of the failure and after it has removed this broker
		// as the leader.
		produce := func(topic string) int16 { return b.client.produced(9, topic, values([]byte("v"))).ErrorCode }
		expect.ErrorCode(t, "Produce to the failed log", produce("t"), kerr.KafkaStorageError)
		synctest.Wait()
		expect.Equal(t, "leader of the failed log", b.node.Image().Partition("t", 0).Leader, -1)
		expect.ErrorCode(t, "Produce to the failed log without a leader", produce("t"), kerr.KafkaStorageError)
		expect.ErrorCode(t, "Produce to a log in another directory", produce("beside"), nil)
	})
}

// A record that was acknowledged without a sync, or sent with acks=0, is visible to the next request.
func TestProduce_PROD_25_in_fsync_mode_records_with_acks_0_or_1_are_visible_to_the_next_request(t *testing.T) {
	for _, acks := range []int16{0, 1} {
		synctest.Test(t, func(t *testing.T) {
			var fs *vfs.Mem
			b := startDataAs(t, func(cfg *cluster.Config) {
				cfg.Durability = cluster.DurabilityFsync
				fs = cfg.FS.(*vfs.Mem)
			})
			b.create("t", 1)
			fs.SetFault(func(vfs.Op) error {
				for range 1000 { // a sync takes longer than a request; sleeping here would stop the bubble's clock
					runtime.Gosched()
				}
				return nil
			})

			for i := range int64(20) {
				req := produceOf("t", values([]byte("v")))
				req.Acks = acks
				if w := send[*kmsg.ProduceResponse](b.client, 9, req); acks != 0 {
					w.get()
				}

				what := fmt.Sprintf("after record %d with acks=%d", i, acks)
				switch i % 3 {
				case 0:
					row := b.client.listed(5, listOf(0, offsetQuery{"t", 0, -1, offsetspec.Latest}))
					expect.RequireEqual(t, "latest offset "+what, row.Offset, i+1)
				case 1:
					row := b.client.fetched(12, fetchOf(0, fetchTopicOf("t", 0, i)))
					expect.RequireEqual(t, "fetched base offsets "+what, batches(t, row.RecordBatches), []int64{i})
				case 2:
					del := kmsg.NewPtrDeleteRecordsRequest()
					dt, dp := kmsg.NewDeleteRecordsRequestTopic(), kmsg.NewDeleteRecordsRequestTopicPartition()
					dt.Topic, dp.Offset = "t", i+1
					dt.Partitions = append(dt.Partitions, dp)
					del.Topics = append(del.Topics, dt)
					row := do[*kmsg.DeleteRecordsResponse](b.client, 2, del).Topics[0].Partitions[0]
					expect.ErrorCode(t, "DeleteRecords "+what, row.ErrorCode, nil)
				}
			}
		})
	}
}

// earlyCommitPartition is a partition whose append is committed, or whose wait ends, during the call of AwaitCommitted.
type earlyCommitPartition struct {
	Partition
	await func(done func(error)) (already bool)
	left  *atomic.Int32 // waits that haven't been withdrawn
}

func (p earlyCommitPartition) Committed(int64, int32) bool { return false }

func (p earlyCommitPartition) AwaitCommitted(_ int64, _ int32, done func(error)) (bool, func()) {
	already := p.await(done)
	if !already {
		p.left.Add(1)
	}
	return already, func() { p.left.Add(-1) }
}

func TestProduce_PROD_25_an_event_during_parking_completes_the_request(t *testing.T) {
	for name, c := range map[string]struct {
		await func(b *dataBroker, stop func(), done func(error)) (already bool)
		code  *kerr.Error
	}{
		"committed meanwhile": {func(_ *dataBroker, _ func(), _ func(error)) bool { return true }, nil},
		"committed before it returns": {func(_ *dataBroker, _ func(), done func(error)) bool { done(nil); return false },
			nil},
		"failed before it returns": {func(_ *dataBroker, _ func(), done func(error)) bool {
			done(replica.ErrNotEnoughReplicasAfterAppend)
			return false
		}, kerr.NotEnoughReplicasAfterAppend},
		"notified twice": {func(_ *dataBroker, _ func(), done func(error)) bool {
			done(nil)
			done(errors.New("again"))
			return true
		}, nil},
		"the broker stops meanwhile": {func(_ *dataBroker, stop func(), _ func(error)) bool {
			stop()
			time.Sleep(time.Microsecond) // until all other goroutines are blocked
			return false
		}, kerr.RequestTimedOut},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, b *dataBroker) {
				ctx, stop := context.WithCancel(b.h.Context)
				defer stop()
				b.h.Context = ctx
				b.create("t", 2)
				left := &atomic.Int32{}
				for p := range int32(2) {
					b.faults.wrap("t", p, func(p Partition) (Partition, error) {
						return &earlyCommitPartition{p, func(done func(error)) bool { return c.await(b, stop, done) }, left}, nil
					})
				}

				resp, took := send[*kmsg.ProduceResponse](b.client, 9,
					produceRequestTo("t", metadata.TopicID{}, values([]byte("v")), values([]byte("v")))).get()
				for _, row := range resp.Topics[0].Partitions {
					expect.ErrorCode(t, fmt.Sprintf("partition %d", row.Partition), row.ErrorCode, c.code)
				}
				if took > time.Millisecond {
					t.Errorf("response time: got %v, want at most 1ms", took)
				}
				time.Sleep(time.Second)
				if c.code == kerr.RequestTimedOut {
					expect.Equal(t, "commit waits after the response", left.Load(), 0)
				}
			})
		})
	}
}
