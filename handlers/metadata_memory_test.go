package handlers

import (
	"context"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/wire"
)

// withoutQuorum is a node whose changes wait until restored is closed.
type withoutQuorum struct {
	*cluster.Node
	restored chan struct{}
	waiting  atomic.Int32
}

func (n *withoutQuorum) Do(ctx context.Context, op metadata.Operation) (any, error) {
	n.waiting.Add(1)
	select {
	case <-n.restored:
	case <-ctx.Done():
	}
	return n.Node.Do(ctx, op)
}

// serveListings serves the handlers with the least working memory, and returns a function that connects to them.
func (b *adminBroker) serveListings() (dial func() net.Conn) {
	l, limits := testkit.Listen(b.t), wire.DefaultLimits()
	limits.FrameMemory = 32 << 20
	s := wire.New(wire.Config{APIs: WireAPIs(), Handle: b.h.Handle, Limits: limits, Logger: b.h.Log,
		ClusterElements: b.h.ClusterElements, Listing: b.h.Listing})
	ctx, stop := context.WithCancel(context.Background())
	served := make(chan error, 1)
	go func() { served <- s.Serve(ctx, []wire.Listener{{Name: "PLAINTEXT", Net: l}}) }()
	b.t.Cleanup(func() {
		stop()
		<-served
	})
	return func() net.Conn { return testkit.Dial(b.t, l.Addr().String()) }
}

func TestMetadata_holds_no_memory_for_listings_while_it_waits_for_an_auto_creation(t *testing.T) {
	const clients, version = 12, 9
	for name, c := range map[string]struct{ topics, partitions int32 }{
		"a small topic": {1, 1}, "a wide topic": {1, 1500}, "many topics": {1500, 1},
	} {
		t.Run(name, func(t *testing.T) {
			b := startAdmin(t)
			var existing []string
			for i := range c.topics {
				existing = append(existing, fmt.Sprint("t", i))
			}
			b.create(c.partitions, existing...)
			node := &withoutQuorum{Node: b.node, restored: make(chan struct{})}
			restoreQuorum := sync.OnceFunc(func() { close(node.restored) })
			defer restoreQuorum()
			b.h.Metadata = node
			dial := b.serveListings()

			var waiting []net.Conn
			for i := range clients {
				req := metadataOf(append([]string{fmt.Sprint("new", i)}, existing...)...)
				req.Version, req.AllowAutoTopicCreation = version, true
				conn := dial()
				testkit.Must(conn.Write(testkit.Frame("test", req, 7)))
				waiting = append(waiting, conn)
			}
			testkit.Eventually(t, 20*time.Second, func() error {
				if n := node.waiting.Load(); n < clients {
					return fmt.Errorf("only %d requests wait for the controller", n)
				}
				return nil
			})

			requestOn[*kmsg.DescribeLogDirsResponse](b, dial(), 4, kmsg.NewPtrDescribeLogDirsRequest())
			other := requestOn[*kmsg.MetadataResponse](b, dial(), version, metadataOf(append(existing, "missing")...))
			expect.Equal(t, "topics in another client's response", len(other.Topics), len(existing)+1)

			restoreQuorum()
			for _, conn := range waiting {
				resp := &kmsg.MetadataResponse{Version: version}
				testkit.Check(t, conn.SetDeadline(time.Now().Add(20*time.Second)))
				testkit.Must(testkit.ReadResponse(conn, resp))
				expect.Equal(t, "topics in the response", len(resp.Topics), len(existing)+1)
				expect.ErrorCode(t, "the created topic", resp.Topics[0].ErrorCode, nil)
			}
		})
	}
}
