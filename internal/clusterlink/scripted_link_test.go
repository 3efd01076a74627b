package clusterlink

import (
	"bytes"
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

var ordersZero, ordersOne = partition{Topic: "orders"}, partition{Topic: "orders", Partition: 1}

// scriptedLink is the link prod on broker 1, without its background tasks. A test calls its methods, and may change
// the responses that they get.
type scriptedLink struct {
	*link
	w *world
	// fromSource and fromCluster may change a response, or replace it by an error.
	fromSource, fromCluster func(kmsg.Response) error
	// toController may fail an operation.
	toController func(metadata.Operation) error
	logged       bytes.Buffer
}

type scriptedClient struct {
	clusterClient
	l *scriptedLink
}

func (c scriptedClient) Request(ctx context.Context, r kmsg.Request) (kmsg.Response, error) {
	resp, err := c.clusterClient.Request(ctx, r)
	if err == nil && c.l.fromSource != nil {
		err = c.l.fromSource(resp)
	}
	return resp, err
}

func (c scriptedClient) RequestSharded(ctx context.Context, r kmsg.Request) []kgo.ResponseShard {
	resp, err := c.Request(ctx, r)
	return []kgo.ResponseShard{{Req: r, Resp: resp, Err: err}}
}

type scriptedNode struct {
	Node
	l *scriptedLink
}

func (n scriptedNode) Do(ctx context.Context, op metadata.Operation) (any, error) {
	if n.l.toController != nil {
		if err := n.l.toController(op); err != nil {
			return nil, err
		}
	}
	return n.Node.Do(ctx, op)
}

// withScriptedLink mirrors two records in each partition of orders, stops the brokers' own links, and runs a test.
func withScriptedLink(t *testing.T, a Start, test func(t *testing.T, l *scriptedLink)) {
	t.Helper()
	inWorld(t, func(t *testing.T, w *world) {
		w.source.write("orders", 0, "a", "b")
		w.source.write("orders", 1, "c", "d")
		w.start(a)
		for _, b := range w.brokers {
			b.stop()
		}
		l := &scriptedLink{w: w}
		deps := w.brokers[0].service.Load().Deps
		deps.Node = scriptedNode{deps.Node, l}
		deps.Log = slog.New(slog.NewTextHandler(&l.logged, &slog.HandlerOptions{Level: slog.LevelWarn}))
		deps.Request = func(ctx context.Context, broker int32, r kmsg.Request) (kmsg.Response, error) {
			resp, err := w.ask(ctx, broker, r)
			if err == nil && l.fromCluster != nil {
				err = l.fromCluster(resp)
			}
			return resp, err
		}
		s := New(deps)
		s.network = w.source
		spec, _ := w.Image().Link("prod")
		l.link = s.newLink(t.Context(), spec)
		defer l.stop()
		s.links.Store(&map[string]*link{"prod": l.link})
		l.source.client.Store(new(clusterClient(scriptedClient{testkit.Must(l.source.connected(t.Context())), l})))
		test(t, l)
	})
}

// onResponse returns a script that passes the responses of one type to change.
func onResponse[R kmsg.Response](change func(R)) func(kmsg.Response) error {
	return func(resp kmsg.Response) error {
		if r, ok := resp.(R); ok {
			change(r)
		}
		return nil
	}
}

// failingRequests returns a script that fails the requests of one API.
func failingRequests(key kmsg.Key, err error) func(kmsg.Response) error {
	return func(resp kmsg.Response) error {
		if resp.Key() == key.Int16() {
			return err
		}
		return nil
	}
}

func (l *scriptedLink) takeWarnings() int {
	defer l.logged.Reset()
	return bytes.Count(l.logged.Bytes(), []byte("\n"))
}

func (l *scriptedLink) setNote(name, text string) {
	testkit.Check(l.w.t, l.writeNotes(l.ctx, map[string]string{name: text}))
}

// moveOrders changes the state of the topic orders, step by step.
func (l *scriptedLink) moveOrders(p metadata.Promotion, states ...metadata.MirrorState) {
	for _, to := range states {
		moved := metadata.MovedTopic{Name: "orders"}
		if to == metadata.Sealed {
			moved.Ends = []int64{2, 2}
		}
		testkit.Must(l.w.Do(l.ctx, metadata.MoveFollowed{Link: "prod", Topics: []metadata.MovedTopic{moved},
			From: []metadata.MirrorState{l.w.state("orders")}, To: to, Promotion: p}))
	}
}

func (l *scriptedLink) promoteOrders() {
	l.moveOrders(metadata.Promotion{BegunMillis: 1}, metadata.Promoting, metadata.Sealed, metadata.Promoted)
}

func (l *scriptedLink) setFenced(id int32, fenced bool) {
	b := *l.w.Image().Broker(id)
	b.Fenced = fenced
	testkit.Must(l.w.Do(l.ctx, metadatatest.Records(metadata.BrokerRecord{BrokerInfo: b})))
}

// timeOf returns the virtual time that a function takes.
func timeOf(do func()) time.Duration {
	start := time.Now()
	do()
	return time.Since(start)
}
