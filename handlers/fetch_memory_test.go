package handlers

import (
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/internal/objectstore"
	"github.com/kbroker/kbroker/internal/share"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// Each partition of the topic "cold" has coldBatches batches in tiered storage. A fetch of 1 MiB returns one.
	coldBatches, coldBatchBytes = 16, 900_000
	// smallResponseMemory admits three such responses.
	smallResponseMemory = 4 << 20
)

// coldBroker has little response memory, the tiered topic "cold", and the local topic "t". It serves legacy fetches.
type coldBroker struct {
	shareBroker
	small      *wire.Server
	smallPipes *testkit.Pipes
}

func withColdBroker(t *testing.T, test func(t *testing.T, b *coldBroker)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		d := startDataAs(t, func(c *cluster.Config) { c.TieredStore = &objectstore.Memory{} },
			"remote.log.storage.system.enable", "true", "log.retention.check.interval.ms", "1000",
			"remote.log.manager.task.interval.ms", "1000")
		b := &coldBroker{shareBroker: shareBroker{dataBroker: d}, smallPipes: testkit.NewPipes()}
		d.h.SharePartitions = share.NewService(&memoryStates{}, nil, func(string) *share.Settings {
			return &share.Settings{Reset: share.Reset{Earliest: true},
				Rules: share.Rules{LockDuration: time.Hour, DeliveryLimit: 5, MaxInFlight: 2000}}
		}, 100)
		defer d.h.SharePartitions.Close()

		apis := WireAPIs()
		for i := range apis {
			if apis[i].Key == int16(kmsg.Fetch) {
				apis[i].MinVersion = 0
			}
		}
		limits := wire.DefaultLimits()
		limits.ResponseMemory = smallResponseMemory
		b.small = wire.New(wire.Config{APIs: apis, Handle: d.h.Handle, Limits: limits})
		served := make(chan error, 1)
		go func() { served <- b.small.Serve(t.Context(), []wire.Listener{{Name: "PLAINTEXT", Net: b.smallPipes}}) }()
		t.Cleanup(func() { <-served })

		b.create("t", 1)
		b.fill("t", 0, 10)
		b.topic = b.createCold("cold", coldBatches, coldBatchBytes)
		test(t, b)
	})
}

// createCold creates a topic whose first batches are only in tiered storage.
func (b *coldBroker) createCold(name string, batches, batchBytes int) [16]byte {
	b.t.Helper()
	id := b.create(name, 1, "remote.storage.enable", "true", "local.retention.bytes", "1", "segment.ms", "1000",
		"max.message.bytes", "20000000")
	for range batches {
		b.fill(name, 0, batchBytes)
	}
	time.Sleep(2 * time.Second)
	b.fill(name, 0, 10) // closes the segment
	time.Sleep(time.Minute)

	p := testkit.Must(b.node.Partition(name, 0))
	if start := p.LocalLogStartOffset(); start < int64(batches) {
		b.t.Fatalf("local log start offset of %s: got %d, want at least %d", name, start, batches)
	}
	return id
}

// slowConn reads at about 100 KB/s.
type slowConn struct{ net.Conn }

func (c slowConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p[:min(len(p), 64<<10)])
	time.Sleep(time.Duration(n) * 10 * time.Microsecond)
	return n, err
}

func (b *coldBroker) dialQuick() *client { return b.dialAt(b.smallPipes) }

func (b *coldBroker) dialSlow() *client {
	c := b.dialQuick()
	c.conn = slowConn{c.conn}
	return c
}

// fillMemory starts three fetches whose responses haven't been read.
func (b *coldBroker) fillMemory() (unread []waiting[*kmsg.FetchResponse]) {
	for offset := range int64(3) {
		unread = append(unread, send[*kmsg.FetchResponse](b.dialQuick(), 12, fetchCold(500, 5*offset)))
		synctest.Wait()
	}
	return unread
}

func fetchCold(maxWaitMillis int32, offset int64) *kmsg.FetchRequest {
	return fetchOf(maxWaitMillis, fetchTopicOf("cold", 0, offset))
}

func TestFetchMemory_slow_consumers_take_turns_and_none_is_disconnected(t *testing.T) {
	// Each function fetches once for a consumer, and reports whether it got a record.
	for name, fetch := range map[string]func(b *coldBroker, c *client, consumer int, attempt int32) bool{
		"tiered": func(_ *coldBroker, c *client, consumer int, _ int32) bool {
			return len(c.fetched(12, fetchCold(500, int64(consumer))).RecordBatches) > coldBatchBytes
		},
		"tiered, without waiting": func(_ *coldBroker, c *client, consumer int, _ int32) bool {
			time.Sleep(3 * time.Second) // longer than its turn lasts
			return len(c.fetched(12, fetchCold(0, int64(consumer))).RecordBatches) > coldBatchBytes
		},
		"converted": func(_ *coldBroker, c *client, consumer int, _ int32) bool {
			return len(c.fetched(3, fetchCold(500, int64(consumer))).RecordBatches) > coldBatchBytes
		},
		"share": func(b *coldBroker, c *client, consumer int, attempt int32) bool {
			resp := do[*kmsg.ShareFetchResponse](c, 1, b.asks(fmt.Sprint("member ", consumer), attempt, 0))
			expect.ErrorCode(b.t, "ShareFetch", resp.ErrorCode, nil)
			return len(resp.Topics) > 0 && len(resp.Topics[0].Partitions[0].Records) > coldBatchBytes
		},
	} {
		t.Run(name, func(t *testing.T) {
			withColdBroker(t, func(t *testing.T, b *coldBroker) {
				var consumers sync.WaitGroup
				var served atomic.Int32
				deadline := time.Now().Add(5 * time.Minute)
				for consumer := range coldBatches {
					c := b.dialSlow()
					consumers.Go(func() {
						for attempt := int32(0); time.Now().Before(deadline); attempt++ {
							if fetch(b, c, consumer, attempt) {
								served.Add(1)
								return
							}
							if used := b.small.Stats().ResponseMemoryInUse; used > smallResponseMemory {
								t.Errorf("response memory: got %d bytes, want at most %d", used, smallResponseMemory)
							}
						}
					})
				}
				consumers.Wait()
				synctest.Wait()

				expect.Equal(t, "consumers that got their record", served.Load(), coldBatches)
				expect.Equal(t, "connections that the broker closed", b.small.Closures(), []wire.Closure{})
				expect.Equal(t, "response memory at the end", b.small.Stats().ResponseMemoryInUse, 0)
			})
		})
	}
}

func TestFetchMemory_a_fetch_responds_at_max_wait_and_its_connection_keeps_its_place(t *testing.T) {
	withColdBroker(t, func(t *testing.T, b *coldBroker) {
		unread := b.fillMemory()
		first, second := b.dialQuick(), b.dialQuick()
		resp, took := send[*kmsg.FetchResponse](first, 12, fetchCold(300, 1)).get()
		expect.Equal(t, "base offsets while the memory is full", offsets(t, resp), "0:[] ")
		expect.Equal(t, "high watermark while the memory is full", resp.Topics[0].Partitions[0].HighWatermark,
			coldBatches+1)
		expect.Equal(t, "time until the empty response", took, 300*time.Millisecond)

		later := send[*kmsg.FetchResponse](second, 12, fetchCold(5000, 2))
		synctest.Wait()
		again := send[*kmsg.FetchResponse](first, 12, fetchCold(5000, 1))
		unread[0].get()
		second.wantNoResponse(time.Second)
		resp, _ = again.get()
		expect.Equal(t, "base offsets of the connection that came first", offsets(t, resp), "0:[1] ")
		resp, took = later.get()
		expect.Equal(t, "base offsets of the connection that came second", offsets(t, resp), "0:[2] ")
		expect.Equal(t, "time until the second connection's turn", took, time.Second)
	})
}

func TestFetchMemory_local_records_do_not_wait(t *testing.T) {
	withColdBroker(t, func(t *testing.T, b *coldBroker) {
		b.fillMemory()
		both := fetchOf(5000, fetchTopicOf("cold", 0, 1), fetchTopicOf("t", 0, 0))
		resp, took := send[*kmsg.FetchResponse](b.dialQuick(), 12, both).get()
		expect.Equal(t, "base offsets of a tiered and a local partition", offsets(t, resp), "0:[] 0:[0] ")
		expect.Equal(t, "time until the response", took, 0)
	})
}

func TestFetchMemory_a_share_fetch_that_waits_acquires_nothing(t *testing.T) {
	withColdBroker(t, func(t *testing.T, b *coldBroker) {
		unread := b.fillMemory()
		c := b.dialQuick()
		expect.Equal(t, "records while the memory is full",
			shared(t, do[*kmsg.ShareFetchResponse](c, 1, b.asks("m", 0, 0))), "0:")

		parked := send[*kmsg.ShareFetchResponse](c, 1, b.asks("m", 1, 0))
		synctest.Wait()
		unread[0].get()
		resp, took := parked.get()
		expect.Equal(t, "records and delivery count once there is memory", shared(t, resp), "0:[0] 0-0*1")
		expect.Equal(t, "time until the response", took, 0)
	})
}

func TestFetchMemory_paused_consumers_are_closed_only_while_others_wait(t *testing.T) {
	withColdBroker(t, func(t *testing.T, b *coldBroker) {
		b.fillMemory()
		time.Sleep(50 * time.Second)
		expect.Equal(t, "connections that are closed while nobody waits", b.small.Closures(), []wire.Closure{})

		resp, took := send[*kmsg.FetchResponse](b.dialQuick(), 12, fetchCold(5000, 1)).get()
		expect.Equal(t, "base offsets of the healthy consumer", offsets(t, resp), "0:[1] ")
		if took > time.Second {
			t.Errorf("time until the healthy consumer's response: got %v, want at most a second", took)
		}
		synctest.Wait()
		expect.Equal(t, "open connections", b.small.Stats().Connections, 1)
	})
}

func TestFetchMemory_a_batch_larger_than_the_memory_is_delivered(t *testing.T) {
	withColdBroker(t, func(t *testing.T, b *coldBroker) {
		b.createCold("large", 1, 2*smallResponseMemory)
		unread := b.fillMemory()
		large := send[*kmsg.FetchResponse](b.dialQuick(), 12, fetchOf(5000, fetchTopicOf("large", 0, 0)))
		for _, response := range unread {
			synctest.Wait()
			response.get()
		}
		resp, _ := large.get()
		records := resp.Topics[0].Partitions[0].RecordBatches
		if len(records) < 2*smallResponseMemory || !batch.ValidCRC(records) {
			t.Errorf("got %d bytes of records, want the whole batch", len(records))
		}
	})
}
