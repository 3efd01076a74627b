package wire

import (
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestWithListingMemory_CONN_22_charges_a_deferred_listing_only_while_it_responds(t *testing.T) {
	const clients = 10
	for name, c := range map[string]struct {
		named                       int
		listing                     Listing
		wantWaiting, wantResponding int32
	}{
		"a small listing":             {0, Listing{Elements: 100}, clients, clients},
		"two fit, and one overdraws":  {0, Listing{Elements: 6 << 10}, clients, 3},
		"deferred elements":           {6 << 10, Listing{DeferredElements: 6 << 10}, clients, 3},
		"elements that need the wait": {12 << 10, Listing{DeferredElements: 6 << 10}, 2, 2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				apis := rowsOf(1 << 10)
				for i := range apis {
					apis[i].MayList, apis[i].MayBlock = apis[i].Key == 3, apis[i].Key == 3
				}
				c.listing.Deferred = true
				var waiting, responding atomic.Int32
				created, respond := make(chan struct{}), make(chan struct{})
				s := startPiped(t, Config{APIs: apis, Limits: DefaultLimits(),
					Listing: func(kmsg.Request) Listing { return c.listing },
					Handle: func(r *Request) {
						waiting.Add(1)
						<-created
						r.WithListingMemory(func() {
							responding.Add(1)
							<-respond
							respondEmpty(r)
						})
					}})
				var all []*client
				for range clients {
					all = append(all, s.dial())
					all[len(all)-1].send(1, wideMetadata(c.named))
				}

				synctest.Wait()
				expect.Equal(t, "requests in the handler", waiting.Load(), c.wantWaiting)
				close(created)
				synctest.Wait()
				expect.Equal(t, "requests that build their responses", responding.Load(), c.wantResponding)
				close(respond)
				for _, c := range all {
					c.want(1)
				}
				synctest.Wait()
				for _, b := range []*budget{&s.listingWork, &s.blockingWork} {
					used, _, _ := b.state()
					expect.Equal(t, "work memory in use after all responses", used, 0)
				}
			})
		})
	}
}
