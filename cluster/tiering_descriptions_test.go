package cluster

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/tier"
	"github.com/kbroker/kbroker/internal/objectstore"
	"github.com/kbroker/kbroker/internal/objectstore/storetest"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func (n *tieredNode) wantDescribed() {
	n.t.Helper()
	stale := testkit.Must(tier.Undescribed(n.t.Context(), n.store, n.Image()))
	expect.RequireEqual(n.t, "topics with an outdated description", stale, nil, cmpopts.EquateEmpty())
	n.wantStatus(nil)
}

func TestTiering_a_description_is_repeated_when_the_store_returns_without_it(t *testing.T) {
	for _, unmounted := range []bool{true, false} {
		t.Run(fmt.Sprint("unmounted ", unmounted), func(t *testing.T) {
			withTieredNode(t, nil, func(n *tieredNode) {
				n.write(2)
				rounds(5)
				dir := n.Image().RemoteStoreID()
				earlier := copyOfStore(n.t, n.store, dir)
				if unmounted {
					n.store.replaceContents(n.t, &testStore{}, dir)
				}
				n.set("retention.ms", "-1")
				rounds(3)
				n.store.replaceContents(n.t, earlier, dir)
				rounds(4)
				n.wantDescribed()
			})
		})
	}
}

// slowListing delays the listings of a directory until release is closed.
type slowListing struct {
	objectstore.Store
	dir     string
	address string
	release chan struct{}
}

func (s *slowListing) Address() string { return s.address }

func (s *slowListing) List(ctx context.Context, dir string) ([]objectstore.Object, error) {
	if dir == s.dir {
		select {
		case <-s.release:
		case <-ctx.Done():
		}
	}
	return s.Store.List(ctx, dir)
}

func TestTiering_the_status_reports_descriptions_that_wait_for_a_listing(t *testing.T) {
	withTieredNode(t, nil, func(n *tieredNode) {
		n.write(2)
		rounds(5)
		store := &slowListing{Store: n.store, dir: n.Image().RemoteStoreID(), release: make(chan struct{})}
		n.restart(n.kill(), store)
		n.set("retention.ms", "-1")
		rounds(310)
		expect.ErrorContains(n.t, "status while the listing hangs", n.status().Err, "may apply earlier configs")

		close(store.release)
		rounds(3)
		n.wantDescribed()
	})
}

func TestTiering_uploads_wait_for_a_listing_only_in_another_or_an_older_store(t *testing.T) {
	for name, c := range map[string]struct {
		address string
		loses   bool
		end     int64
	}{"the same": {end: 8}, "another": {address: "copy", end: 6}, "an older": {loses: true, end: 6}} {
		withBothCopies(t, func(n *tieredNode, _ string) {
			fs := n.kill()
			if c.loses {
				n.loseObject(n.store.segments(n.Image())[2])
			}
			n.restart(fs, &slowListing{Store: n.store, dir: n.Image().RemoteStoreID(), address: c.address})
			n.write(1)
			rounds(3)
			expect.Equal(n.t, "end of the remote log with "+name+" store", n.remote().End, c.end)
		})
	}
}

// Virtual time would let the writers send the same bytes, so each request takes a little longer than the one before.
func TestTiering_concurrent_writes_of_a_description_are_no_failure(t *testing.T) {
	withTieredNode(t, nil, func(n *tieredNode) {
		n.create("u", 4)
		for partition := range int32(4) {
			mustAppend(n.t, n.partition("u", partition), "a")
		}
		testkit.Check(n.t, n.RollTopic("u"))
		var requests atomic.Int64
		time.Sleep(2*tierRound - time.Millisecond)
		n.store.fault.Store(new(func(storetest.Call) storetest.Fault {
			time.Sleep(time.Duration(100+requests.Add(1)%20) * time.Millisecond)
			return storetest.None
		}))
		n.configure(metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "u"}, metadata.RemoteStorageEnable, "true")
		rounds(10)
		expect.Equal(n.t, "failed uploads", n.status().CopyErrors, 0)
		expect.Equal(n.t, "remote segments", n.Image().NumRemoteSegments(), 4)
	})
}
