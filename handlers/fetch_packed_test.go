package handlers

import (
	"fmt"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A parked fetch of many partitions that was polled without enough data must get the same response as one that didn't
// wait.
func TestFetch_FETCH_08_many_partitions_get_the_same_response_after_a_wait(t *testing.T) {
	const partitions = 2 * maxLinearSearch
	for _, version := range []int16{4, 12, 17} {
		bubble(t, func(t *testing.T, b *dataBroker) {
			ids := []kmsg.FetchRequestTopic{{TopicID: b.create("t", partitions)}, {TopicID: b.create("u", partitions)}}
			var watcher replica.Watcher
			b.faults.wrap("u", 3, func(p Partition) (Partition, error) {
				return hookedPartition{Partition: p, beforeWatch: func(w replica.Watcher) { watcher = w }}, nil
			})
			requested := []int64{1000, 5} // there is no such partition
			for p := range int64(partitions) {
				for range p % 3 {
					b.fill("t", int32(p), 10)
					b.fill("u", int32(p), 10)
				}
				requested = append(requested, p, p%3)
			}
			ask := func(wait int32) *kmsg.FetchRequest {
				req := fetchOf(wait, byID(fetchTopicOf("t", requested...), ids[0].TopicID),
					byID(fetchTopicOf("u", requested...), ids[1].TopicID))
				req.MinBytes, req.IsolationLevel = 200, 1
				for i := range req.Topics {
					for j := range req.Topics[i].Partitions {
						req.Topics[i].Partitions[j].PartitionMaxBytes -= int32(j)
					}
				}
				return req
			}

			w := send[*kmsg.FetchResponse](b.client, version, ask(60_000))
			for range 3 {
				synctest.Wait()
				time.Sleep(time.Second)
				watcher.Wake(0, false) // the fetch is polled again
			}
			synctest.Wait()
			b.fill("t", partitions-1, 10)
			b.fill("u", 3, 200)

			waited, took := w.get()
			expect.Equal(t, fmt.Sprintf("response time of Fetch v%d", version), took, 3*time.Second)
			immediate := do[*kmsg.FetchResponse](b.client, version, ask(0))
			expect.Equal(t, fmt.Sprintf("response of Fetch v%d after a wait", version), waited, immediate)
		})
	}
}

// liveHeap returns the size of the heap in use, excluding garbage.
func liveHeap() int64 {
	for range 3 { // a sync.Pool retains its items for two collections
		runtime.GC()
	}
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// A request may use up to eight times its size in memory, both while it waits for records and while its response waits
// to be sent. That includes its session, which starts to watch the partitions after its first wait, so a session is
// measured in later waits too. With one processor, the fetches end one after the other. The partitions' sets of
// watchers then stay full while all their members are replaced, which costs most.
func TestFetch_CONN_22_thousands_of_partitions_that_wait_take_little_memory(t *testing.T) {
	testkit.Slow(t)
	testkit.SlowInRace(t)
	const partitions, conns, each, most = 1000, 10, 20, 8
	cases := []struct {
		version  int16
		sessions bool
	}{{7, true}, {17, true}, {4, false}, {12, false}, {12, true}}
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	for _, c := range cases[:testkit.Sample(len(cases))] {
		t.Run(fmt.Sprintf("v%d, sessions %v", c.version, c.sessions), func(t *testing.T) {
			bubble(t, func(t *testing.T, b *dataBroker) {
				id := b.create("t", partitions)
				var asked []int64
				for p := range int64(partitions) {
					asked = append(asked, p, 0)
				}
				req := fetchOf(1000, byID(fetchTopicOf("t", asked...), id))
				req.SetVersion(c.version)
				sent := int64(conns * each * len(req.AppendTo(nil)))
				opening := *req
				opening.MaxWaitMillis = 0
				do[*kmsg.FetchResponse](b.client, c.version, &opening) // opens the logs
				opening.SessionEpoch = 0
				var clients []*client
				for range conns {
					clients = append(clients, b.dial())
				}

				before := liveHeap()
				var sessions []int32
				for i := 0; c.sessions && i < conns*each; i++ {
					sessions = append(sessions, do[*kmsg.FetchResponse](b.client, c.version, &opening).SessionID)
				}
				measure := func(what string) {
					synctest.Wait()
					took := liveHeap() - before
					t.Logf("%s: %.1f times what was sent", what, float64(took)/float64(sent))
					if took > most*sent {
						t.Errorf("%s take %d bytes, want at most %d times the %d that were sent", what, took, most, sent)
					}
				}

				waits := int32(1)
				if c.sessions {
					waits = 3
				}
				for epoch := int32(1); epoch <= waits; epoch++ {
					var pending []waiting[*kmsg.FetchResponse]
					for i := range conns * each {
						if c.sessions {
							req = inSession(sessions[i], epoch)
							req.MaxWaitMillis = 1000
						}
						pending = append(pending, send[*kmsg.FetchResponse](clients[i%conns], c.version, req))
					}
					measure(fmt.Sprintf("wait %d: the fetches", epoch))
					time.Sleep(time.Second)
					measure(fmt.Sprintf("wait %d: the responses", epoch))
					for _, w := range pending {
						w.get()
					}
				}
			})
		})
	}
}
