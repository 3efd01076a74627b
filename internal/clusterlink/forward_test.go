package clusterlink

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

// producerConns returns the source's open connections that have produced.
func (s *fakeSource) producerConns() (open []*fakeConn) {
	s.change(func() {
		for _, c := range s.conns {
			if c.produced > 0 && !c.isClosed() {
				open = append(open, c)
			}
		}
	})
	return open
}

func TestForward_gives_each_client_a_connection_and_keeps_its_order(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start(Start{Forward: true})
		w.source.change(func() { w.source.fetchesStall, w.source.produceDelay = true, 9*time.Millisecond })
		var results [16][]<-chan result
		began := time.Now()
		for i := range 5 {
			for client := range results {
				results[client] = append(results[client], w.produce(client, "orders", 0, record(fmt.Sprint(client, i))))
			}
		}
		for _, own := range results {
			last := int64(-1)
			for _, done := range own {
				r := <-done
				if r.err != nil || r.offset <= last {
					t.Fatalf("%+v after offset %d", r, last)
				}
				last = r.offset
			}
		}
		w.want(time.Since(began), "50ms") // five requests in a row, although nothing is mirrored
		w.want(len(w.source.producerConns()), "16")
		w.want(<-w.produce("another", "orders", 0, record("x")), "{80 <nil>}")
		w.want(len(w.source.producerConns()), "16")
		time.Sleep(forwardConnIdleTimeout + time.Second)
		w.want(len(w.source.producerConns()), "0")
	})
}

func TestForward_sends_one_request_for_all_partitions(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.source.create("wide", 8)
		w.start(Start{Forward: true})
		var led []partition
		var batches [][]byte
		for _, tp := range sortedPartitions(partitionsOf(w.Image(), []string{"orders", "wide"})) {
			if _, err := w.brokers[1].Partition(tp.Topic, tp.Partition); err == nil {
				led, batches = append(led, tp), append(batches, record(tp.String()))
			}
		}
		done := make(chan error, len(led))
		w.service().Forward(t.Context(), 1, led, batches, func(_ int, _ storage.AppendInfo, err error) { done <- err })
		for _, b := range batches {
			clear(b) // the handler reuses its buffer
		}
		w.settle()
		for _, tp := range led {
			testkit.Check(t, <-done)
			w.want(w.values(tp.Topic, tp.Partition), "["+tp.String()+"]")
		}
		w.want(w.source.count(kmsg.Produce), "1")
	})
}

func TestForward_limits_connections_and_bytes(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start(Start{Forward: true})
		w.source.change(func() { w.source.fetchesStall, w.source.produceDelay = true, time.Second })
		var results []<-chan result
		for client := range maxForwardConns + 10 {
			results = append(results, w.produce(client, "orders", 0, record("x")))
		}
		for _, done := range results {
			testkit.Check(t, (<-done).err)
		}
		w.want(len(w.source.producerConns()), fmt.Sprint(maxForwardConns))
		f := w.brokers[w.Image().Partition("orders", 0).Leader-1].service.Load().runningLinks()["prod"].forwarder
		first, began := w.produce(1, "orders", 0, record("x")), time.Now()
		f.mu.Lock()
		f.bytes += maxForwardedBytes - 2*len(record("x")) + 1
		f.mu.Unlock()
		second := w.produce(2, "orders", 0, record("x"))
		w.want(time.Since(began).Truncate(time.Second), "1s")
		testkit.Check(t, errors.Join((<-first).err, (<-second).err))
	})
}

func TestForward_reports_failures_so_that_producers_retry(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start(Start{Forward: true})
		send := func() error { return (<-w.produce(1, "orders", 0, record("x"))).err }
		w.wantError((<-w.produce(1, "orders", 0, batch.NewBuilder().SetProducer(1, 0, 0).SetTransactional().
			Append(1, nil, nil).Build())).err, "does not forward transactions")
		w.source.change(func() { w.source.produceError = kerr.MessageTooLarge.Code })
		err := send()
		w.want(errors.Is(err, kerr.MessageTooLarge), "true")
		w.wantError(err, "The source of link prod rejected the batch. It is a test.")
		w.source.change(func() { w.source.produceError, w.source.produceDelay = 0, time.Hour })
		began := time.Now()
		w.want(errors.Is(send(), kerr.RequestTimedOut), "true")
		w.want(time.Since(began), "30s")
		w.source.change(func() { w.source.produceDelay, w.source.brokers = 0, nil })
		w.want(errors.Is(send(), replica.ErrNotLeader), "true")
		w.source.change(func() { w.source.brokers = []string{"s1:9092"} })
		testkit.Check(t, send())
		testkit.Check(t, w.service().Pause(t.Context(), "prod"))
		w.settle()
		w.want(errors.Is(send(), replica.ErrNotLeader), "true")
	})
}

func TestForward_replaces_an_expiring_connection_and_survives_an_update(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start(Start{Forward: true})
		w.want(<-w.produce(1, "orders", 0, record("a")), "{0 <nil>}")
		conn := w.source.producerConns()[0]
		w.source.change(func() { w.source.produceDelay = time.Second })
		b := w.produce(1, "orders", 0, record("b"))
		w.source.change(func() { conn.expiring = true })
		c := w.produce(1, "orders", 0, record("c"))
		testkit.Check(t, w.update(Update{Rate: new("1MiB")}))
		w.want([]result{<-b, <-c}, "[{1 <nil>} {2 <nil>}]")
		w.want(conn.produced, "2")
	})
}

func TestPromote_waits_for_forwarded_writes_in_flight(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start(Start{Forward: true})
		w.source.change(func() { w.source.produceDelay = 3 * time.Second })
		slow, began := w.produce(1, "orders", 0, record("slow")), time.Now()
		promoted := background(func() error { return w.promote(Promote{}) })
		time.Sleep(time.Second)
		w.want(<-w.produce(2, "orders", 0, record("held")), "{1 <nil>}")
		testkit.Check(t, promoted())
		w.want(time.Since(began).Truncate(time.Second), "4s") // forwarded writes need no long quiet period
		w.want(<-slow, "{0 <nil>}")
		w.want(w.values("orders", 0), "[slow held]")
		w.settle()
		w.want(w.Image().LinkNotes("prod", drainedNote), "map[]")
	})
}

func TestForce_does_not_acknowledge_a_forwarded_write_that_it_leaves_behind(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start(Start{Forward: true})
		w.source.change(func() { w.source.produceDelay = 3 * time.Second })
		slow := w.produce(1, "orders", 0, record("slow"))
		testkit.Check(t, w.promote(Promote{Force: true}))
		w.want(errors.Is((<-slow).err, replica.ErrNotLeader), "true")
	})
}

func TestPromote_with_forwarding_sees_a_producer_that_writes_rarely(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start(Start{Forward: true})
		stopped := background(func() error {
			for range 8 {
				w.source.write("orders", 1, "direct")
				time.Sleep(5 * time.Second)
			}
			return nil
		})
		time.Sleep(time.Second)
		failed := background(func() error { return w.promote(Promote{Wait: "30s"}) })
		time.Sleep(time.Second)
		began := time.Now()
		w.want(errors.Is((<-w.produce(1, "orders", 0, record("x"))).err, replica.ErrNotLeader), "true")
		w.want(time.Since(began).Round(time.Second), "4s")
		w.wantError(failed(), "nothing was promoted: a producer")
		_ = stopped()
		began = time.Now()
		testkit.Check(t, w.promote(Promote{}))
		w.want(time.Since(began).Round(time.Second), "5s")
	})
}

func TestStop_of_a_forwarding_link_keeps_acknowledged_writes(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start(Start{Forward: true})
		w.source.change(func() { w.source.fetchesStall = true })
		w.want(<-w.produce(1, "orders", 0, record("a")), "{0 <nil>}")
		_, err := w.service().Stop(t.Context(), "prod", Stop{})
		w.wantError(err, "may not be mirrored yet", "ends at offset 0 in this cluster, but at offset 1")
		w.source.change(func() { w.source.fetchesStall = false })
		w.want(testkit.Must(w.service().Stop(t.Context(), "prod", Stop{})), "{[] [] []  [] }")
		w.want(w.values("orders", 0), "[a]")
	})
}

func TestWritable_link_forks_a_topic_at_the_first_write(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.source.write("orders", 0, "a")
		w.start(Start{Writable: true})
		w.want(<-w.produce(1, "orders", 0, record("b")), "{1 <nil>}")
		w.source.write("orders", 0, "c", "d")
		w.settle()
		w.wantStatus(true, "orders promoted null a client produced to")
		w.want(w.Image().LinkState("prod").IsFullyPromoted(), "false")
	})
}
