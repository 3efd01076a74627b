package handlers

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestFetch_FETCH_08_thousands_of_parked_fetches_use_no_goroutines(t *testing.T) {
	const conns, each = 20, 250
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("t", 1)
		watching := &atomic.Int32{}
		b.faults.wrap("t", 0, func(p Partition) (Partition, error) { return watched{p, watching}, nil })
		var clients []*client
		for range conns {
			clients = append(clients, b.dial())
		}
		synctest.Wait()
		before := testkit.Goroutines()

		waits := make([][]waiting[*kmsg.FetchResponse], conns)
		for range each {
			for i, c := range clients {
				waits[i] = append(waits[i], send[*kmsg.FetchResponse](c, 12, fetchOf(600_000, fetchTopicOf("t", 0, 0))))
			}
		}
		synctest.Wait()
		expect.RequireEqual(t, "watchers while the fetches are parked", watching.Load(), conns*each)
		const others = 10 // the broker's own occasional goroutines
		if n := testkit.Goroutines() - before; n > others {
			t.Errorf("new goroutines for %d parked fetches: got %d, want at most %d", conns*each, n, others)
		}

		b.fill("t", 0, 10)
		for i := range waits {
			for _, w := range waits[i] {
				if !wantFetched(t, "parked fetch after an append", w, "0:[0] ", 0) {
					t.FailNow()
				}
			}
		}
		synctest.Wait()
		expect.Equal(t, "watchers after the responses", watching.Load(), 0)
		if n := testkit.Goroutines() - before; n > others {
			t.Errorf("new goroutines after the responses: got %d, want at most %d", n, others)
		}
	})
}

// hookedPartition is a partition that calls test hooks from within its methods.
type hookedPartition struct {
	Partition
	reads       *atomic.Int32
	afterRead   func(n int32)
	beforeWatch func(replica.Watcher)
	after       func()
}

func (m hookedPartition) Read(r replica.ReadRequest) (replica.ReadResult, error) {
	result, err := m.Partition.Read(r)
	if m.afterRead != nil {
		m.afterRead(m.reads.Add(1))
	}
	return result, err
}

func (m hookedPartition) Watch(w replica.Watcher) {
	if m.beforeWatch != nil {
		m.beforeWatch(w)
	}
	m.Partition.Watch(w)
	if m.after != nil {
		m.after()
	}
}

// An event that occurs while a fetch is being parked or polled must end the wait, just as if it had occurred later.
func TestFetch_FETCH_08_an_event_during_parking_or_a_poll_is_not_missed(t *testing.T) {
	for name, meddle := range map[string]func(b *dataBroker, m *hookedPartition){
		"before it watches": func(b *dataBroker, m *hookedPartition) {
			m.beforeWatch = func(replica.Watcher) { b.fill("t", 0, 100) }
		},
		"after it watches": func(b *dataBroker, m *hookedPartition) { m.after = func() { b.fill("t", 0, 100) } },
		"after the first read": func(b *dataBroker, m *hookedPartition) {
			m.afterRead = func(n int32) {
				if n == 1 {
					b.fill("t", 0, 100)
				}
			}
		},
		"after the second read": func(b *dataBroker, m *hookedPartition) {
			m.afterRead = func(n int32) {
				if n == 2 {
					b.fill("t", 0, 100)
				}
			}
		},
		"in several appends": func(b *dataBroker, m *hookedPartition) {
			m.afterRead = func(n int32) {
				if n <= 4 {
					b.fill("t", 0, 1)
				}
			}
			m.after = func() { b.fill("t", 0, 1) }
		},
		"the topic is deleted after the second read": func(b *dataBroker, m *hookedPartition) {
			m.afterRead = func(n int32) {
				if n == 2 {
					b.remove("t")
				}
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, b *dataBroker) {
				b.create("t", 1)
				m := &hookedPartition{reads: &atomic.Int32{}}
				meddle(b, m)
				b.faults.wrap("t", 0, func(p Partition) (Partition, error) {
					wrapper := *m
					wrapper.Partition = p
					return wrapper, nil
				})

				req := fetchOf(60_000, fetchTopicOf("t", 0, 0))
				req.MinBytes = int32(len(values(make([]byte, 100))))
				_, took := send[*kmsg.FetchResponse](b.client, 12, req).get()
				expect.Equal(t, "response time of the fetch", took, 0)
			})
		})
	}
}

// remove deletes a topic without a request.
func (b *dataBroker) remove(topic string) {
	b.t.Helper()
	b.change(func(img *metadata.Image) []metadata.Record {
		return []metadata.Record{metadata.RemoveTopicRecord{ID: img.Topic(topic).ID}}
	})
}

// unknownPartitions returns arguments for fetchTopicOf with enough partitions that the fetch is packed while it is
// parked.
func unknownPartitions() (partitionsAndOffsets []int64) {
	for p := range int64(maxLinearSearch) {
		partitionsAndOffsets = append(partitionsAndOffsets, 100+p, 0)
	}
	return partitionsAndOffsets
}

// Several writers append to several partitions, and readers follow them with long polls. Each reader must get each
// record once, in order.
func TestFetch_FETCH_08_09_readers_that_follow_writers_see_everything_once(t *testing.T) {
	const partitions, writers, readers, each = 3, 3, 8, 60
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("t", partitions)
		held, twice := &atomic.Int32{}, &atomic.Int32{}
		for p := range int32(partitions) {
			b.faults.wrap("t", p, func(p Partition) (Partition, error) { return releases{p, held, twice}, nil })
		}

		var all sync.WaitGroup
		for w := range writers {
			all.Go(func() {
				random := rand.New(rand.NewPCG(1, uint64(w)))
				for range partitions * each / writers {
					b.fill("t", int32(w), random.IntN(200))
					if random.IntN(4) == 0 {
						time.Sleep(time.Duration(random.IntN(3)) * time.Millisecond)
					}
				}
			})
		}
		for i := range readers {
			c := b.dial()
			all.Go(func() {
				random := rand.New(rand.NewPCG(2, uint64(i)))
				next := make([]int64, partitions)
				for total := 0; total < partitions*each; {
					requested := []int64{0, next[0], 1, next[1], 2, next[2]}
					if i%4 < 2 {
						requested = append(requested, unknownPartitions()...)
					}
					req := fetchOf(int32(1+random.IntN(1000)), fetchTopicOf("t", requested...))
					req.MinBytes = int32(random.IntN(2000))
					req.MaxBytes = int32(100 + random.IntN(3000))
					req.IsolationLevel = int8(i % 2)
					for _, row := range do[*kmsg.FetchResponse](c, 12, req).Topics[0].Partitions {
						for _, base := range batches(t, row.RecordBatches) {
							what := fmt.Sprintf("reader %d, partition %d: next base offset", i, row.Partition)
							if !expect.Equal(t, what, base, next[row.Partition]) {
								return
							}
							next[row.Partition]++
							total++
						}
					}
				}
			})
		}

		all.Wait()
		synctest.Wait()
		expect.Equal(t, "reads that weren't released", held.Load(), 0)
		expect.Equal(t, "reads that were released twice", twice.Load(), 0)
	})
}

// New data arrives, max_wait expires, the connection closes and the broker stops, all at the same moment. Each fetch
// must get at most one response, stop watching its partitions, and release its records.
func TestFetch_CONN_19_20_concurrent_completions_end_a_parked_fetch_once(t *testing.T) {
	for round := range 20 {
		bubble(t, func(t *testing.T, b *dataBroker) {
			ctx, stop := context.WithCancel(b.h.Context)
			defer stop()
			b.h.Context = ctx
			b.create("t", 2)
			b.fill("t", 0, 10)
			watching, held, twice := &atomic.Int32{}, &atomic.Int32{}, &atomic.Int32{}
			for p := range int32(2) {
				b.faults.wrap("t", p, func(p Partition) (Partition, error) {
					return watched{releases{p, held, twice}, watching}, nil
				})
			}

			const clients, each = 6, 5
			var conns []*client
			var responses sync.WaitGroup
			for i := range clients {
				c := b.dial()
				conns = append(conns, c)
				for range each {
					requested := []int64{0, 0, 1, 0}
					if i%4 < 2 {
						requested = append(requested, unknownPartitions()...)
					}
					req := fetchOf(1000, fetchTopicOf("t", requested...))
					req.MinBytes = 400
					send[*kmsg.FetchResponse](c, 12, req)
				}
				responses.Go(func() {
					got := 0
					for {
						var size [4]byte
						if _, err := io.ReadFull(c.conn, size[:]); err != nil {
							break
						}
						if _, err := io.CopyN(io.Discard, c.conn, int64(size[2])<<8|int64(size[3])); err != nil {
							break
						}
						got++
					}
					if i%2 == 1 { // these clients don't disconnect
						expect.Equal(t, fmt.Sprintf("round %d: responses to client %d", round, i), got, each)
					} else if got > each {
						t.Errorf("round %d: responses to client %d: got %d, want at most %d", round, i, got, each)
					}
				})
			}
			synctest.Wait()
			expect.RequireEqual(t, fmt.Sprintf("round %d: watchers while the fetches are parked", round), watching.Load(),
				2*clients*each)

			time.Sleep(time.Second - time.Nanosecond)
			var together sync.WaitGroup
			ends := []func(){func() { b.fill("t", 1, 500) }, func() { b.fill("t", 0, 500) }}
			if round%2 == 0 {
				ends = append(ends, stop)
			}
			for i := 0; i < clients; i += 2 {
				ends = append(ends, func() { conns[i].conn.Close() })
			}
			for _, end := range ends {
				together.Go(func() { time.Sleep(time.Nanosecond); end() })
			}
			together.Wait()
			synctest.Wait()

			for _, c := range conns {
				c.conn.Close()
			}
			responses.Wait()
			synctest.Wait()
			expect.Equal(t, fmt.Sprintf("round %d: watchers after the responses", round), watching.Load(), 0)
			expect.Equal(t, fmt.Sprintf("round %d: reads that weren't released", round), held.Load(), 0)
			expect.Equal(t, fmt.Sprintf("round %d: reads that were released twice", round), twice.Load(), 0)
		})
	}
}

func TestFetch_CONN_10_a_parked_fetch_holds_back_only_its_own_connection(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("t", 1)
		waiter := b.dial()
		w := send[*kmsg.FetchResponse](waiter, 12, fetchOf(5000, fetchTopicOf("t", 0, 0)))
		behind := send[*kmsg.ApiVersionsResponse](waiter, 0, kmsg.NewPtrApiVersionsRequest())
		synctest.Wait()

		_, took := send[*kmsg.ApiVersionsResponse](b.client, 0, kmsg.NewPtrApiVersionsRequest()).get()
		expect.Equal(t, "response time on another connection", took, 0)
		_, took = w.get()
		expect.Equal(t, "response time of the parked fetch", took, 5*time.Second)
		_, took = behind.get()
		expect.Equal(t, "response time of the request behind the fetch", took, 5*time.Second)
	})
}

func TestFetch_CONN_20_a_stopping_broker_completes_parked_fetches(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		ctx, stop := context.WithCancel(b.h.Context)
		b.h.Context = ctx
		b.create("t", 1)
		b.fill("t", 0, 10)
		req := fetchOf(60_000, fetchTopicOf("t", 0, 0))
		req.MinBytes = 1 << 19
		w := send[*kmsg.FetchResponse](b.client, 12, req)
		synctest.Wait()

		stop()
		wantFetched(t, "parked fetch when the broker stops", w, "0:[0] ", 0)
		_, took := send[*kmsg.FetchResponse](b.client, 12, req).get()
		expect.Equal(t, "response time of a later fetch", took, 0)
	})
}

func TestFetch_FETCH_08_an_error_completes_a_parked_fetch_immediately(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("t", 1)
		b.join()
		w := send[*kmsg.FetchResponse](b.client, followerFetchSince-1, fetchOf(60_000, fetchTopicOf("t", 0, 0)))
		time.Sleep(time.Second)
		b.leadElsewhere("t", 0)
		resp, took := w.get()
		expect.ErrorCode(t, "parked fetch after a leader change", resp.Topics[0].Partitions[0].ErrorCode,
			kerr.NotLeaderForPartition)
		expect.Equal(t, "response time", took, time.Second)
	})
}

// However many records a transaction has, they don't count for read_committed before they are stable (FETCH_09).
func TestFetch_FETCH_09_unreadable_records_do_not_complete_a_parked_fetch(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("t", 1)
		b.create("held", 1)
		b.hold("held", 0)
		for topic, isolation := range map[string]int8{"t": 1, "held": 0} {
			c := b.dial()
			req := fetchOf(5000, fetchTopicOf(topic, 0, 0))
			req.IsolationLevel = isolation
			w := send[*kmsg.FetchResponse](c, 12, req)
			for i := range 20 {
				time.Sleep(100 * time.Millisecond)
				b.append(topic, 0, 0, batch.NewBuilder().SetProducer(7, 0, int32(i)).SetTransactional().Append(now(), nil,
					make([]byte, 1000)).Build())
			}
			wantFetched(t, fmt.Sprintf("fetch of topic %s with isolation level %d", topic, isolation), w, "0:[] ", 5*time.Second)
		}
	})
}

// Bytes that arrive during a poll count towards the next poll. The fetch needs three batches, and the first one arrives
// in the middle of a poll.
func TestFetch_FETCH_08_bytes_that_arrive_during_a_poll_are_counted(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("t", 1)
		b.fill("t", 0, 1) // the first record of a segment wakes every fetch, so append it now
		reads := &atomic.Int32{}
		var fetch replica.Watcher
		b.faults.wrap("t", 0, func(p Partition) (Partition, error) {
			return hookedPartition{Partition: p, reads: reads, beforeWatch: func(w replica.Watcher) { fetch = w },
				afterRead: func(n int32) {
					if n == 3 {
						b.fill("t", 0, 100)
					}
				}}, nil
		})

		c := b.dial()
		req := fetchOf(60_000, fetchTopicOf("t", 0, 1))
		req.MinBytes = int32(3 * len(values(make([]byte, 100))))
		w := send[*kmsg.FetchResponse](c, 12, req)
		c.wantNoResponse(time.Second)
		synctest.Wait()
		fetch.Wake(0, false) // another event triggers a poll
		c.wantNoResponse(time.Second)
		expect.RequireEqual(t, "reads after the poll", reads.Load(), 3)

		b.fill("t", 0, 100)
		c.wantNoResponse(time.Second)
		b.fill("t", 0, 100)
		wantFetched(t, "fetch that needs three batches", w, "0:[1 2 3] ", 3*time.Second)
	})
}
