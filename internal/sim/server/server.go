// Package server runs the real handlers and the real wire for a simulated broker, over connections without sockets. It
// checks what holds for the answers of any broker:
//
//   - Answers: no handler panics or meets an error that Kafka has no code for, and no connection is closed on a client.
//   - Woken: a fetch doesn't go on waiting once there are records for it.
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

// Broker is what a simulation has below the handlers.
type Broker interface {
	Image() *metadata.Image
	// Decide has the controller carry out an operation. then is called once.
	Decide(op metadata.Operation, then func(result any, err error))
	// Partition is that of handlers.Partitions. What it returns is where a simulation checks and makes its mistakes.
	Partition(tp storage.TopicPartition) (handlers.Partition, error)
}

// Server answers the requests for one life of a broker.
type Server struct {
	Mistakes Mistakes
	// Sees, unless nil, gets each request but Produce before its handler does. It may change it, and call OnAnswer.
	Sees func(*wire.Request)
	// Fetched sees each partition without an error in an answer to a consumer, at the moment when it is given.
	Fetched func(storage.TopicPartition, *kmsg.FetchResponseTopicPartition)

	w           *clients.World
	p           *process.Process
	b           Broker
	wire        *wire.Server
	subscribers []func(metadata.Delta, *metadata.Image)
}

// New completes and starts the handlers. h has the node's id and settings, and what concerns transactions and
// share groups.
func New(w *clients.World, p *process.Process, b Broker, groups *groupcoord.Service, h *handlers.Handlers) *Server {
	s := &Server{w: w, p: p, b: b}
	h.Metadata, h.Partitions, h.Replicas, h.Endpoints = node{s}, node{s}, node{s}, node{s}
	h.Groups, h.ConsumerGroups, h.StreamsGroups = unhurriedGroups{groups, s}, groups, groups
	h.Host, h.Now, h.Context = p, p.Now, context.Background()
	h.Log = slog.New(slog.NewTextHandler(errorLog{s}, &slog.HandlerOptions{Level: slog.LevelError}))
	h.Init()
	s.wire = wire.New(wire.Config{APIs: handlers.WireAPIs(), Handle: h.Handle, Logger: h.Log, Now: p.Now})
	// Produce requests are only handled together if nobody intercepts them.
	s.wire.Intercept(wire.HandlerSide, s.intercept, func(key int16) bool { return kmsg.Key(key) != kmsg.Produce })
	w.Cleanup(p.Release)
	return s
}

// Changed tells the handlers of new metadata.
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
		s.forget(req)
		s.watchFetch(r, req)
	}
	handle(r)
}

// OnAnswer calls f with the answer to a request, or with nil if its connection ends first.
func (s *Server) OnAnswer(r *wire.Request, f func(kmsg.Response)) {
	r.OnAnswer(func(a *wire.Answer) {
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

// errorLog takes each error that wire or a handler logs for a violation.
type errorLog struct{ s *Server }

func (l errorLog) Write(line []byte) (int, error) {
	if !l.s.p.Dead {
		_, message, _ := strings.Cut(string(line), "msg=")
		l.s.w.Broken("Answers", "%s", message)
	}
	return len(line), nil
}
