package tiering_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// These tests measure what a store charges three brokers for. bench/tiered.sh prints the lines that they log.

// hour is 120 task intervals, which is an hour with the default interval.
const hour = 120 * 250 * time.Millisecond

type bill struct {
	Puts, Gets, Deletes int
	// Lists includes FullLists, the listings of the cluster's whole directory.
	Lists, FullLists               int
	UploadedBytes, DownloadedBytes int
}

type meter struct {
	mu    sync.Mutex
	total bill
}

func (m *meter) count(b bill) {
	m.mu.Lock()
	defer m.mu.Unlock()
	t := m.total
	m.total = bill{t.Puts + b.Puts, t.Gets + b.Gets, t.Deletes + b.Deletes, t.Lists + b.Lists, t.FullLists + b.FullLists,
		t.UploadedBytes + b.UploadedBytes, t.DownloadedBytes + b.DownloadedBytes}
}

func (m *meter) countListing(dir string) {
	m.count(bill{Lists: 1})
	if !strings.Contains(dir, "/") {
		m.count(bill{FullLists: 1})
	}
}

// take returns the requests since the last call.
func (m *meter) take() (b bill) {
	m.mu.Lock()
	defer m.mu.Unlock()
	b, m.total = m.total, bill{}
	return b
}

// addTopics creates topics with three replicas and a closed segment.
func (w *world) addTopics(n int, settings ...string) (names []string) {
	cl := w.client()
	for i := range n {
		names = append(names, fmt.Sprint("topic-", i))
		testkit.CreateTopic(w.t, cl, names[i], 1, 3, append(settings, "internal.segment.bytes=1024")...)
		for range 2 {
			testkit.Produce(w.t, cl, &kgo.Record{Topic: names[i], Value: make([]byte, 600)})
		}
	}
	return names
}

func TestBill_an_object_is_downloaded_at_most_once(t *testing.T) {
	for download, want := range map[string]float64{"true": 1, "false": 0} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorldWith(t, map[string][]string{"tiered-storage": {config.MemoryDataDir},
				"set": {config.RemoteVerifyDownload + "=" + download}}, 1)
			w.store.delayMillis.Store(20)
			cl := w.client()
			testkit.CreateTopic(t, cl, "large", 1, 3, "remote.storage.enable=true", "segment.bytes=1048576",
				"local.retention.bytes=1")
			for range 49 {
				testkit.Produce(t, cl, &kgo.Record{Topic: "large", Value: make([]byte, 250_000)})
			}
			for id := range int32(3) {
				p := testkit.Must(w.node(id+1).Partition("large", 0))
				testkit.Await(t, waitTimeout, "local retention", func() bool { return p.LocalLogStartOffset() == 48 })
			}
			b := w.store.take()
			ratio := float64(b.DownloadedBytes) / float64(b.UploadedBytes)
			t.Logf(`bill: {"verify_download": %s, "gib_downloaded_per_gib": %.3f}`, download, ratio)
			if ratio < want-0.01 || ratio > want+0.01 { // indexes and the ends of uploads are read too
				t.Errorf("bytes downloaded per uploaded byte: got %.3f, want %v; the bill is %+v", ratio, want, b)
			}
		})
	}
}

func TestBill_an_idle_cluster_sends_few_requests_and_deletes_nothing(t *testing.T) {
	hours, sizes := 24, []int{1, 100}
	if testing.Short() {
		hours, sizes = 1, []int{20}
	}
	for _, topics := range sizes {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 1)
			w.addTopics(topics, "remote.storage.enable=true")
			time.Sleep(hour / 6)
			w.store.take()
			time.Sleep(time.Duration(hours) * hour)
			b := w.store.take()
			perHour := (b.Puts + b.Gets + b.Lists + b.Deletes) / hours
			t.Logf(`bill: {"topics": %d, "idle_hours": %d, "requests_per_hour": %d, "puts": %d, "lists": %d, "gets": %d, `+
				`"delete_markers": %d}`, topics, hours, perHour, b.Puts, b.Lists, b.Gets, b.Deletes)
			if perHour > 400 || b.Deletes > 0 || w.image().NumRemoteSegments() != topics {
				t.Errorf("with %d objects: %+v", w.image().NumRemoteSegments(), b)
			}
			w.awaitClean()
		})
	}
}

func TestBill_a_restarted_broker_uploads_without_listing_the_directory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		w.move(3)
		w.fill(w.client(), "a", 20)
		testkit.Check(t, w.Stop(3))
		w.store.take()
		testkit.Check(t, w.Start(t.Context(), 3))
		w.fill(w.client(), "b", 20)
		b := w.store.take()
		t.Logf(`bill: {"full_listings_after_restart": %d}`, b.FullLists)
		if b.FullLists > 0 {
			t.Errorf("the bill: got %+v, want no full listing", b)
		}
	})
}
