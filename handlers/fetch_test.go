package handlers

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/batch/batchtest"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const fetchMin, fetchMax = 4, 18

// offsets formats a response: for each entry, the partition and the base offsets of its batches.
func offsets(t testing.TB, resp *kmsg.FetchResponse) string {
	t.Helper()
	s := ""
	for _, topic := range resp.Topics {
		for _, row := range topic.Partitions {
			s += fmt.Sprintf("%d:%v ", row.Partition, batches(t, row.RecordBatches))
		}
	}
	return s
}

// wantFetched reads the response of a waiting fetch, and checks its batches and when it arrived. want has the form that
// offsets returns. It reports whether both are right.
func wantFetched(t testing.TB, what string, w waiting[*kmsg.FetchResponse], want string, after time.Duration) bool {
	t.Helper()
	resp, took := w.get()
	hasBatches := expect.Equal(t, what+": base offsets by partition", offsets(t, resp), want)
	isOnTime := expect.Equal(t, what+": response time", took, after)
	return hasBatches && isOnTime
}

// wantTopic checks how a Produce or Fetch response identifies a topic: by name before version 13, and then by ID.
func wantTopic(t testing.TB, what string, version int16, gotName string, gotID [16]byte, name string, id [16]byte) {
	t.Helper()
	if version < 13 {
		expect.Equal(t, what+": topic name", gotName, name)
	} else {
		expect.Equal(t, what+": topic ID", gotID, id)
	}
}

func TestFetch_FETCH_04_15_17_18_26_27_33_34_every_version_returns_whole_batches_as_they_were_sent(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		id := b.create("t", 1)
		first, second := values([]byte("a"), []byte("b"), []byte("c")), values([]byte("d"))
		b.client.produced(9, "t", slices.Clone(first))
		b.client.produced(9, "t", slices.Clone(second))

		for v := int16(fetchMin); v <= fetchMax; v++ {
			for _, iso := range []int8{0, 1} {
				for from, want := range map[int64][]int64{0: {0, 3}, 1: {0, 3}, 2: {0, 3}, 3: {3}, 4: nil} {
					req := fetchOf(0, byID(fetchTopicOf("t", 0, from), id))
					req.IsolationLevel, req.Rack = iso, "somewhere"
					resp := do[*kmsg.FetchResponse](b.client, v, req)
					row := resp.Topics[0].Partitions[0]

					what := fmt.Sprintf("Fetch v%d from offset %d with isolation level %d", v, from, iso)
					expect.ErrorCode(t, what, resp.ErrorCode, nil)
					expect.Equal(t, what+": session ID", resp.SessionID, 0)
					expect.Equal(t, what+": node endpoints", resp.Brokers, nil, cmpopts.EquateEmpty())
					wantTopic(t, what, v, resp.Topics[0].Topic, resp.Topics[0].TopicID, "t", id)
					expect.Equal(t, what+": base offsets", batches(t, row.RecordBatches), want)
					expect.Equal(t, what+": the records are null", row.RecordBatches == nil, false)

					wantRow := kmsg.NewFetchResponseTopicPartition()
					wantRow.HighWatermark, wantRow.LastStableOffset, wantRow.RecordBatches = 4, 4, row.RecordBatches
					if v >= 5 { // earlier versions don't have the field
						wantRow.LogStartOffset = 0
					}
					if iso == 1 {
						wantRow.AbortedTransactions = []kmsg.FetchResponseTopicPartitionAbortedTransaction{}
					}
					expect.Equal(t, what+": partition", row, wantRow)
				}
			}
		}

		// FETCH-33: the broker changes only the base offset and the leader epoch, which are in the first 16 bytes.
		got := b.client.fetched(12, fetchOf(0, fetchTopicOf("t", 0, 0))).RecordBatches
		expect.Equal(t, "first batch from its magic byte on", got[16:len(first)], first[16:])
		expect.Equal(t, "second batch from its magic byte on", got[len(first)+16:], second[16:])
	})
}

func TestFetch_FETCH_01_02_12_byte_limits_apply_except_to_the_first_batch(t *testing.T) {
	size := func(n int) int32 { return int32(len(values(make([]byte, n)))) }
	one := size(1000)
	for name, c := range map[string]struct {
		maxBytes, partitionMaxBytes int32
		setting                     string
		want                        string
	}{
		"no limit in the way":            {1 << 20, 1 << 20, "", "1:[0 1 2] 0:[] 2:[0 1 2] 3:[0 1 2] "},
		"the first batch always":         {1, 1, "", "1:[0] 0:[] 2:[] 3:[] "},
		"nothing at all still one batch": {0, 0, "", "1:[0] 0:[] 2:[] 3:[] "},
		"per partition":                  {1 << 20, 2*one + 5, "", "1:[0 1] 0:[] 2:[0 1] 3:[0 1] "},
		"per partition less than one":    {1 << 20, one - 1, "", "1:[0] 0:[] 2:[] 3:[] "},
		"in all":                         {4*one + 9, 1 << 20, "", "1:[0 1 2] 0:[] 2:[0] 3:[] "},
		"in all, exactly":                {4 * one, 3 * one, "", "1:[0 1 2] 0:[] 2:[0] 3:[] "},
		"the broker's own":               {1 << 20, 1 << 20, fmt.Sprint(2 * one), "1:[0 1] 0:[] 2:[] 3:[] "},
	} {
		t.Run(name, func(t *testing.T) {
			setting := c.setting
			if setting == "" {
				setting = "57671680"
			}
			bubble(t, func(t *testing.T, b *dataBroker) {
				b.create("t", 4)
				for p := int32(1); p < 4; p++ {
					b.fill("t", p, 1000, 1000, 1000)
				}
				req := fetchOf(0, fetchTopicOf("t", 1, 0, 0, 0, 2, 0, 3, 0))
				req.MaxBytes = c.maxBytes
				for i := range req.Topics[0].Partitions {
					req.Topics[0].Partitions[i].PartitionMaxBytes = c.partitionMaxBytes
				}
				for _, v := range []int16{4, 12} {
					got := offsets(t, do[*kmsg.FetchResponse](b.client, v, req))
					expect.Equal(t, fmt.Sprintf("Fetch v%d: base offsets by partition", v), got, c.want)
				}
			}, "fetch.max.bytes", setting)
		})
	}
	bubble(t, func(t *testing.T, b *dataBroker) { // Kafka returns UNKNOWN_SERVER_ERROR for these
		b.create("t", 1)
		b.fill("t", 0, 10)
		req := fetchOf(0, fetchTopicOf("t", 0, 0))
		req.MaxBytes = -1
		wantFetchError(t, "Fetch with negative max_bytes", b.client.fetched(12, req), kerr.InvalidRequest)
		req = fetchOf(0, fetchTopicOf("t", 0, 0))
		req.Topics[0].Partitions[0].PartitionMaxBytes = -1
		wantFetchError(t, "Fetch with negative partition_max_bytes", b.client.fetched(12, req), kerr.InvalidRequest)
	})
}

func TestFetch_FETCH_16_the_isolation_level_decides_whether_open_transactions_are_returned(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("t", 1)
		b.fill("t", 0, 10)
		p, err := b.node.Partition("t", 0)
		testkit.Check(t, err)
		open := batch.NewBuilder().SetProducer(9, 0, 0).SetTransactional().Append(now(), nil, []byte("open")).Build()
		if _, err := p.Append(replica.AppendRequest{Batch: batchtest.Parse(open), Acks: 1}); err != nil {
			t.Fatal(err)
		}

		for _, c := range []struct {
			isolation int8
			replica   int32
			want      []int64
		}{{0, -1, []int64{0, 1}}, {1, -1, []int64{0}}, {0, -2, []int64{0, 1}}, {1, -2, []int64{0}}} {
			req := fetchOf(0, fetchTopicOf("t", 0, 0))
			req.IsolationLevel, req.ReplicaID = c.isolation, c.replica
			row := b.client.fetched(11, req)
			what := fmt.Sprintf("Fetch with isolation level %d and replica ID %d", c.isolation, c.replica)
			expect.Equal(t, what+": base offsets", batches(t, row.RecordBatches), c.want)
			expect.Equal(t, what+": high watermark", row.HighWatermark, 2)
			expect.Equal(t, what+": last stable offset", row.LastStableOffset, 1)
		}

		// FETCH-19, FETCH-20: at the last stable offset there is nothing, and no error
		req := fetchOf(0, fetchTopicOf("t", 0, 1))
		req.IsolationLevel = 1
		row := b.client.fetched(11, req)
		expect.ErrorCode(t, "Fetch from the last stable offset", row.ErrorCode, nil)
		expect.Equal(t, "record bytes from the last stable offset", len(row.RecordBatches), 0)

		for v := int16(fetchMin); v <= 12; v += 4 {
			req.IsolationLevel = 9
			resp := do[*kmsg.FetchResponse](b.client, v, req)
			what := fmt.Sprintf("Fetch v%d with isolation level 9", v)
			if v >= 7 {
				expect.ErrorCode(t, what+": the whole request", resp.ErrorCode, kerr.InvalidRequest)
			}
			wantFetchError(t, what, resp.Topics[0].Partitions[0], kerr.InvalidRequest)
		}
	})
}

func TestFetch_FETCH_35_CONN_15_rows_come_in_the_order_of_the_request_and_one_for_each_partition(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("a", 40)
		b.create("b", 1)
		for _, p := range []int32{0, 1, 3} {
			b.fill("a", p, 10, 10)
		}
		b.fill("b", 0, 10)

		resp := do[*kmsg.FetchResponse](b.client, 12,
			fetchOf(0, fetchTopicOf("a", 3, 0, 50, 0, 0, 0), fetchTopicOf("b", 0, 0), fetchTopicOf("a", 1, 1)))
		s := ""
		for _, topic := range resp.Topics {
			for _, row := range topic.Partitions {
				s += fmt.Sprintf("%s%d%v ", topic.Topic, row.Partition, batches(t, row.RecordBatches))
			}
		}
		// As in Kafka, unknown partitions come last, and neighboring partitions of a topic share its entry.
		expect.Equal(t, "partitions and base offsets", s, "a3[0 1] a0[0 1] b0[0] a1[1] a50[] ")
		expect.Equal(t, "topic entries", len(resp.Topics), 3)

		twice := fetchTopicOf("a", 0, 0, 1, 0, 0, 1)
		b.client.wantRows("a partition that is listed twice", 12, fetchOf(0, twice), "0:[1] 1:[0 1] ")

		for p := int64(4); p < 4+2*maxLinearSearch; p++ {
			twice.Partitions = append(twice.Partitions, fetchTopicOf("a", p, 0).Partitions[0])
		}
		rows := do[*kmsg.FetchResponse](b.client, 12, fetchOf(0, twice)).Topics[0].Partitions
		expect.RequireEqual(t, "entries if one of many partitions is listed twice", len(rows), 2+2*maxLinearSearch)
		expect.Equal(t, "base offsets of that partition", batches(t, rows[0].RecordBatches), []int64{1})
	})
}

// Long polls.

func TestFetch_FETCH_07_a_fetch_waits_only_if_more_records_could_help(t *testing.T) {
	const long = 5000
	for name, c := range map[string]struct {
		req   func(b *dataBroker) *kmsg.FetchRequest
		waits bool
	}{
		"no wait wanted":  {req: func(*dataBroker) *kmsg.FetchRequest { return fetchOf(0, fetchTopicOf("t", 0, 0)) }},
		"a negative wait": {req: func(*dataBroker) *kmsg.FetchRequest { return fetchOf(-1, fetchTopicOf("t", 0, 0)) }},
		"no partitions":   {req: func(*dataBroker) *kmsg.FetchRequest { return fetchOf(long) }},
		"min_bytes 0": {req: func(*dataBroker) *kmsg.FetchRequest {
			r := fetchOf(long, fetchTopicOf("t", 0, 0))
			r.MinBytes = 0
			return r
		}},
		"out of range": {req: func(*dataBroker) *kmsg.FetchRequest { return fetchOf(long, fetchTopicOf("t", 0, 0, 1, 50)) }},
		"enough data": {req: func(b *dataBroker) *kmsg.FetchRequest {
			b.fill("t", 1, 10)
			return fetchOf(long, fetchTopicOf("t", 0, 0, 1, 0))
		}},
		"unknown alone": {req: func(*dataBroker) *kmsg.FetchRequest { return fetchOf(long, fetchTopicOf("missing", 0, 0)) }},
		"unknown beside a parked": {req: func(*dataBroker) *kmsg.FetchRequest {
			return fetchOf(long, fetchTopicOf("missing", 0, 0), fetchTopicOf("t", 0, 0))
		}, waits: true},
		"nothing there": {req: func(*dataBroker) *kmsg.FetchRequest { return fetchOf(long, fetchTopicOf("t", 0, 0)) },
			waits: true},
		"FETCH-08 too little": {req: func(b *dataBroker) *kmsg.FetchRequest {
			b.fill("t", 0, 100)
			r := fetchOf(long, fetchTopicOf("t", 0, 0))
			r.MinBytes = 1000
			return r
		}, waits: true},
		"FETCH-12 min_bytes beyond max_bytes": {req: func(b *dataBroker) *kmsg.FetchRequest {
			b.fill("t", 0, 1000)
			r := fetchOf(long, fetchTopicOf("t", 0, 0))
			r.MinBytes, r.MaxBytes = 5000, 500
			return r
		}},
		"FETCH-11 a partition is full": {req: func(b *dataBroker) *kmsg.FetchRequest {
			b.fill("t", 0, 1000, 1000, 1000)
			r := fetchOf(long, fetchTopicOf("t", 0, 0))
			r.MinBytes, r.Topics[0].Partitions[0].PartitionMaxBytes = 50_000, 1500
			return r
		}},
		"FETCH-10 an older segment": {req: func(b *dataBroker) *kmsg.FetchRequest {
			b.create("s", 1, "segment.bytes", "1048576")
			b.fill("s", 0, 700_000, 700_000)
			r := fetchOf(long, fetchTopicOf("s", 0, 0))
			r.MinBytes, r.MaxBytes, r.Topics[0].Partitions[0].PartitionMaxBytes = 1<<25, 1<<25, 1<<25
			return r
		}},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, b *dataBroker) {
				b.create("t", 2)
				_, took := send[*kmsg.FetchResponse](b.client, 12, c.req(b)).get()
				want := time.Duration(0)
				if c.waits {
					want = long * time.Millisecond
				}
				expect.Equal(t, "response time", took, want)
			})
		})
	}
}

func TestFetch_FETCH_08_09_a_parked_fetch_is_woken_when_enough_is_there(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("t", 2)
		one := len(values(make([]byte, 100)))
		req := fetchOf(60_000, fetchTopicOf("t", 0, 0, 1, 0))
		req.MinBytes = int32(3 * one)
		w := send[*kmsg.FetchResponse](b.client, 12, req)
		for _, p := range []int32{0, 1} {
			b.client.wantNoResponse(time.Second)
			b.fill("t", p, 100)
		}
		b.client.wantNoResponse(time.Second)
		b.fill("t", 1, 100)
		wantFetched(t, "fetch that gets min_bytes", w, "0:[0] 1:[0 1] ", 3*time.Second)

		// After max_wait, a fetch gets the available data.
		req = fetchOf(1000, fetchTopicOf("t", 0, 1, 1, 1))
		req.MinBytes = 1 << 20
		wantFetched(t, "fetch that times out", send[*kmsg.FetchResponse](b.client, 12, req), "0:[] 1:[1] ", time.Second)
	})
}

// A parked fetch reads its partitions again only when there may be enough. Otherwise, many small appends would be
// expensive with many waiting fetches.
func TestFetch_FETCH_08_a_parked_fetch_does_not_read_at_every_append(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("t", 1)
		reads := &atomic.Int32{}
		b.faults.wrap("t", 0, func(p Partition) (Partition, error) { return counted{p, reads}, nil })
		req := fetchOf(60_000, fetchTopicOf("t", 0, 0))
		req.MinBytes = int32(1000 * len(values(make([]byte, 10))))
		w := send[*kmsg.FetchResponse](b.client, 12, req)
		synctest.Wait()

		before := reads.Load()
		for range 999 {
			b.fill("t", 0, 10)
		}
		synctest.Wait()
		if n := reads.Load() - before; n > 3 {
			t.Errorf("reads during 999 appends below min_bytes: got %d, want at most 3", n)
		}

		b.fill("t", 0, 10)
		resp, _ := w.get()
		expect.Equal(t, "batches in the response", len(batches(t, resp.Topics[0].Partitions[0].RecordBatches)), 1000)
	})
}

// counted counts the reads of a partition.
type counted struct {
	Partition
	reads *atomic.Int32
}

func (c counted) Read(r replica.ReadRequest) (replica.ReadResult, error) {
	c.reads.Add(1)
	return c.Partition.Read(r)
}

func TestFetch_FETCH_32_META_34_deleting_the_topic_or_its_records_completes_a_parked_fetch(t *testing.T) {
	for name, c := range map[string]struct {
		happens func(b *dataBroker)
		code    *kerr.Error
	}{
		"the topic is deleted": {func(b *dataBroker) { b.delete("t") }, kerr.UnknownTopicOrPartition},
		"the log start advances": {func(b *dataBroker) { b.fill("t", 1, 10); b.deleteRecords("t", 1, -1) },
			kerr.OffsetOutOfRange},
	} {
		for _, v := range []int16{4, 12, 13, 18} {
			t.Run(fmt.Sprintf("%s v%d", name, v), func(t *testing.T) {
				bubble(t, func(t *testing.T, b *dataBroker) {
					id := b.create("t", 2)
					waiter := b.dial()
					req := fetchOf(60_000, byID(fetchTopicOf("t", 0, 0, 1, 0), id))
					req.MinBytes = 1000
					w := send[*kmsg.FetchResponse](waiter, v, req)
					waiter.wantNoResponse(time.Second)

					c.happens(b)
					resp, took := w.get()
					expect.Equal(t, "response time", took, time.Second)
					var codes []int16
					for _, row := range resp.Topics[0].Partitions {
						codes = append(codes, row.ErrorCode)
					}
					if !slices.Contains(codes, c.code.Code) {
						t.Errorf("error codes of the partitions: got %v, want %s (%d) among them", codes, c.code.Message, c.code.Code)
					}
				})
			})
		}
	}
}

func TestFetch_FETCH_21_the_end_of_a_transaction_wakes_read_committed(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("t", 1)
		p, err := b.node.Partition("t", 0)
		testkit.Check(t, err)
		if _, err := p.Append(replica.AppendRequest{Batch: batchtest.Parse(batch.NewBuilder().SetProducer(9, 0,
			0).SetTransactional().Append(now(), nil, []byte("v")).Build()), Acks: 1}); err != nil {
			t.Fatal(err)
		}

		req := fetchOf(60_000, fetchTopicOf("t", 0, 0))
		req.IsolationLevel = 1
		w := send[*kmsg.FetchResponse](b.client, 12, req)
		b.client.wantNoResponse(time.Second)

		marker := batch.EndTxnMarker(now(), 9, 0, batch.ControlCommit, 0)
		if _, err := p.Append(replica.AppendRequest{Batch: batchtest.Parse(marker), Acks: 1,
			Origin: storage.OriginCoordinator}); err != nil {
			t.Fatal(err)
		}
		wantFetched(t, "parked fetch after the commit", w, "0:[0 1] ", time.Second) // FETCH-18: including the marker
	})
}

func TestFetch_CONN_08_10_19_20_a_parked_fetch_ends_with_a_disconnect_a_pipelined_produce_or_a_shutdown(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("t", 1)
		held := &atomic.Int32{}
		b.faults.wrap("t", 0, func(p Partition) (Partition, error) { return watched{p, held}, nil })
		gone := b.dial()
		send[*kmsg.FetchResponse](gone, 12, fetchOf(60_000, fetchTopicOf("t", 0, 0)))
		synctest.Wait()
		expect.RequireEqual(t, "watchers while the fetch is parked", held.Load(), 1)
		gone.conn.Close()
		synctest.Wait()
		expect.Equal(t, "watchers after the disconnect", held.Load(), 0) // CONN-19

		parked := b.dial()
		w := send[*kmsg.FetchResponse](parked, 12, fetchOf(60_000, fetchTopicOf("t", 0, 0)))
		behind := send[*kmsg.ProduceResponse](parked, 9, produceOf("t", values([]byte("mine"))))
		wantFetched(t, "fetch with a produce behind it", w, "0:[0] ", 0)
		behind.get()

		ctx, stop := context.WithCancel(context.Background())
		b.h.Context = ctx
		w = send[*kmsg.FetchResponse](parked, 12, fetchOf(60_000, fetchTopicOf("t", 0, 1)))
		parked.wantNoResponse(time.Second)
		stop()
		resp, took := w.get() // CONN-20
		expect.ErrorCode(t, "parked fetch when the broker stops", resp.Topics[0].Partitions[0].ErrorCode, nil)
		expect.Equal(t, "its response time", took, time.Second)
		synctest.Wait()
		expect.Equal(t, "watchers after the broker has stopped", held.Load(), 0)
	})
}

// watched counts the watchers of a partition.
type watched struct {
	Partition
	n *atomic.Int32
}

func (w watched) Watch(x replica.Watcher)   { w.n.Add(1); w.Partition.Watch(x) }
func (w watched) Unwatch(x replica.Watcher) { w.n.Add(-1); w.Partition.Unwatch(x) }

// The records of a read must be released exactly once, however the fetch ends.
func TestFetch_releases_its_records_exactly_once(t *testing.T) {
	for name, fetch := range map[string]func(b *dataBroker, c *client){
		"completed immediately": func(_ *dataBroker, c *client) {
			do[*kmsg.FetchResponse](c, 12, fetchOf(0, fetchTopicOf("t", 0, 0)))
		},
		"in a session": func(_ *dataBroker, c *client) {
			req := fetchOf(0, fetchTopicOf("t", 0, 0))
			req.SessionEpoch = 0
			id := do[*kmsg.FetchResponse](c, 12, req).SessionID
			for epoch := range int32(3) {
				req = fetchOf(0)
				req.SessionID, req.SessionEpoch = id, epoch+1
				do[*kmsg.FetchResponse](c, 12, req)
			}
		},
		"parked, then timed out": func(_ *dataBroker, c *client) {
			req := fetchOf(1000, fetchTopicOf("t", 0, 0))
			req.MinBytes = 1 << 19
			do[*kmsg.FetchResponse](c, 12, req)
		},
		"parked, then woken": func(b *dataBroker, c *client) {
			w := send[*kmsg.FetchResponse](c, 12, fetchOf(1000, fetchTopicOf("t", 0, 1)))
			synctest.Wait()
			b.fill("t", 0, 10)
			w.get()
		},
		"parked, then disconnected": func(_ *dataBroker, c *client) {
			req := fetchOf(60_000, fetchTopicOf("t", 0, 0))
			req.MinBytes = 1 << 19
			send[*kmsg.FetchResponse](c, 12, req)
			synctest.Wait()
			c.conn.Close()
		},
		"disconnected before the response": func(_ *dataBroker, c *client) {
			send[*kmsg.FetchResponse](c, 12, fetchOf(0, fetchTopicOf("t", 0, 0)))
			c.conn.Close()
		},
		"a session that another request of the same epoch took": func(_ *dataBroker, c *client) {
			req := fetchOf(0, fetchTopicOf("t", 0, 0))
			req.SessionEpoch = 0
			id := do[*kmsg.FetchResponse](c, 12, req).SessionID
			req = fetchOf(1000)
			req.SessionID, req.SessionEpoch, req.MinBytes = id, 1, 1<<19
			first := send[*kmsg.FetchResponse](c, 12, req)
			synctest.Wait()
			req.SessionEpoch, req.MaxWaitMillis = 2, 0
			second := send[*kmsg.FetchResponse](c, 12, req)
			first.get()
			second.get()
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, b *dataBroker) {
				b.create("t", 1)
				b.fill("t", 0, 100)
				held, twice := &atomic.Int32{}, &atomic.Int32{}
				b.faults.wrap("t", 0, func(p Partition) (Partition, error) { return releases{p, held, twice}, nil })
				fetch(b, b.dial())
				synctest.Wait()
				expect.Equal(t, "reads that weren't released", held.Load(), 0)
				expect.Equal(t, "reads that were released twice", twice.Load(), 0)
			})
		})
	}
}

// releases counts the reads that haven't been released, and those that were released twice.
type releases struct {
	Partition
	held, twice *atomic.Int32
}

func (r releases) Read(req replica.ReadRequest) (replica.ReadResult, error) {
	result, err := r.Partition.Read(req)
	if err == nil {
		r.held.Add(1)
		release, given := result.Records.Release, &atomic.Bool{}
		result.Records.Release = func() {
			if given.Swap(true) {
				r.twice.Add(1)
				return
			}
			r.held.Add(-1)
			release()
		}
	}
	return result, err
}

// If a connection closes just before a fetch is parked on it, nothing may get stuck.
func TestFetch_CONN_19_20_a_fetch_that_is_parked_on_a_closed_connection_stops_watching(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("t", 1)
		server := wire.New(wire.Config{APIs: WireAPIs(), Handle: b.h.Handle, Limits: wire.DefaultLimits()})
		ctx, stop := context.WithCancel(context.Background())
		served := make(chan error, 1)
		pipes := testkit.NewPipes()
		go func() { served <- server.Serve(ctx, []wire.Listener{{Name: "PLAINTEXT", Net: pipes}}) }()
		c := b.dialAt(pipes)
		held := &atomic.Int32{}
		b.faults.wrap("t", 0, func(p Partition) (Partition, error) {
			stop() // closes all connections
			time.Sleep(time.Second)
			return watched{p, held}, nil
		})

		send[*kmsg.FetchResponse](c, 12, fetchOf(60_000, fetchTopicOf("t", 0, 0)))
		<-served
		synctest.Wait()
		expect.Equal(t, "watchers after the connection has closed", held.Load(), 0)
	})
}
