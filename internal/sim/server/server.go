// Package server runs the real handlers and the real wire for a simulated broker, over connections without sockets. It
// checks these invariants of any broker's responses:
//
//   - Answers: no handler panics or gets an error that Kafka has no code for, and the broker closes no client
//     connection.
//   - Woken: a fetch doesn't keep waiting once there are records for it.
package server

import (
	"context"
	"log/slog"
	"math"
	"strings"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/groupcoord"
	"github.com/kbroker/kbroker/handlers"
	"github.com/kbroker/kbroker/internal/sim/clients"
	"github.com/kbroker/kbroker/internal/sim/process"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Broker is the simulation's implementation of the layers below the handlers.
type Broker interface {
	Image() *metadata.Image
	// Decide submits an operation to the controller. then is called once.
	Decide(op metadata.Operation, then func(result any, err error))
	// Partition is as in handlers.Partitions. A simulation wraps the result to check invariants and inject bugs.
	Partition(tp storage.TopicPartition) (handlers.Partition, error)
}

// Server handles the requests of one broker incarnation.
type Server struct {
	Mistakes Mistakes
	// Sees, if set, is called with each request except Produce before its handler. It may modify the request, and call
	// OnCompletion.
	Sees func(*wire.Request)
	// Fetched is called with each successful partition of a consumer's fetch response, at the moment when the response is
	// sent.
	Fetched func(storage.TopicPartition, *kmsg.FetchResponseTopicPartition)

	w           *clients.World
	p           *process.Process
	b           Broker
	wire        *wire.Server
	subscribers []func(metadata.Delta, *metadata.Image)
}

// New initializes and starts the handlers. h must have the node ID, the settings, and the dependencies for transactions
// and share groups.
func New(w *clients.World, p *process.Process, b Broker, groups *groupcoord.Service, h *handlers.Handlers) *Server {
	s := &Server{w: w, p: p, b: b}
	h.Metadata, h.Partitions, h.Replicas, h.Endpoints = node{s}, node{s}, node{s}, node{s}
	h.Groups, h.ConsumerGroups, h.StreamsGroups = preemptedGroups{groups, s}, groups, groups
	h.Host, h.Now, h.Context = p, p.Now, context.Background()
	h.Log = slog.New(slog.NewTextHandler(errorLog{s}, &slog.HandlerOptions{Level: slog.LevelError}))
	h.Init()
	s.wire = wire.New(wire.Config{APIs: handlers.WireAPIs(), Handle: h.Handle, Logger: h.Log, Now: p.Now})
	// Don't intercept Produce requests, because wire batches them only if no interceptor is installed for them.
	s.wire.Intercept(wire.HandlerSide, s.intercept, func(key int16) bool { return kmsg.Key(key) != kmsg.Produce })
	return s
}

// Changed notifies the handlers of new metadata.
func (s *Server) Changed(d metadata.Delta, img *metadata.Image) {
	for _, f := range s.subscribers {
		f(d, img)
	}
}

func (s *Server) intercept(r *wire.Request, handle func(*wire.Request)) {
	if s.Sees != nil {
		s.Sees(r)
	}
	if req, ok := r.Body.(*kmsg.FetchRequest); ok {
		s.forgetPartition(req)
		s.watchFetch(r, req)
	}
	handle(r)
}

// OnCompletion calls f with the response to a request, or with nil if its connection closes first.
func (s *Server) OnCompletion(r *wire.Request, f func(kmsg.Response)) {
	r.OnCompletion(func(a *wire.Completion) {
		if s.p.Dead {
			return
		}
		resp, err := a.Outline(math.MaxInt64)
		if err != nil {
			s.w.Broken("Answers", "%v", err)
		}
		f(resp)
	})
}

// errorLog treats each error that wire or a handler logs as a violation.
type errorLog struct{ s *Server }

func (l errorLog) Write(line []byte) (int, error) {
	if !l.s.p.Dead {
		_, message, _ := strings.Cut(string(line), "msg=")
		l.s.w.Broken("Answers", "%s", message)
	}
	return len(line), nil
}
