package execrun

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"encoding/json"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/net/netutil"
)

const (
	// maxMembers is how many members can be connected at once. A further one times out, and runs on its own.
	maxMembers = 4096
	// maxMessageBytes limits what one side sends in all. It exceeds the longest command line.
	maxMessageBytes = 16 << 20
	// maxWarnings is how many of the members' warnings are kept.
	maxWarnings = 1000
	// exchangeTimeout limits the wait for a request or its response, which may include a reset of the broker.
	exchangeTimeout = time.Minute
	// farewellTimeout is how long members get to leave after their tests have exited.
	farewellTimeout = 5 * time.Second
)

// request is a member's first message.
type request struct {
	Secret string
	Flags  Flags
	// Borrow asks for the run's broker.
	Borrow bool
}

// Grant is the response to a member's request.
type Grant struct {
	// Broker describes the run's broker, if the member has borrowed it.
	Broker json.RawMessage `json:",omitempty"`
	// Inherited has the further flags for the member's own broker.
	Inherited Flags
}

// Findings is what a broker has learned from its tests. It is a member's last message.
type Findings struct {
	// ScenarioTookEffect is set if any scenario did.
	ScenarioTookEffect bool
	// Warnings describes the warnings since the last reset.
	Warnings []string
}

// Broker is the run's own broker.
type Broker interface {
	// Lend prepares the broker for a member that wants these topics, and describes the broker. wasLent is set if another
	// member has had it before.
	Lend(ctx context.Context, topics []string, wasLent bool) (json.RawMessage, error)
	Findings(ctx context.Context) Findings
}

// Run is the side of "kbroker exec".
type Run struct {
	listener net.Listener
	secret   string
	flags    Flags
	broker   Broker

	// loan is locked while a member has the broker. It guards wasLent.
	loan    sync.Mutex
	wasLent bool

	members sync.WaitGroup
	joined  atomic.Bool

	mu       sync.Mutex
	findings Findings
}

// Listen accepts members until Close is called. flags are those of the run's broker. If broker is nil, the
// run lends nothing.
func Listen(ctx context.Context, flags Flags, broker Broker) (*Run, error) {
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}

	r := &Run{listener: netutil.LimitListener(listener, maxMembers), secret: rand.Text(), flags: flags, broker: broker}
	r.members.Go(func() {
		for {
			conn, err := r.listener.Accept()
			if err != nil {
				return
			}
			r.members.Go(func() { r.serve(ctx, conn) })
		}
	})
	return r, nil
}

// Invitation returns the argument for Join.
func (r *Run) Invitation() string { return r.secret + "@" + r.listener.Addr().String() }

// Close stops accepting members.
func (r *Run) Close() { r.listener.Close() }

// HadMembers reports whether any test has started or borrowed a broker.
func (r *Run) HadMembers() bool { return r.joined.Load() }

// Findings returns what the run's broker can't report itself: the findings of the members' own brokers, and those of
// earlier loans. It closes the run, and waits for the members, which may leave only just after their tests have exited.
func (r *Run) Findings() Findings {
	r.Close()
	left := make(chan struct{})
	go func() {
		r.members.Wait()
		close(left)
	}()
	select {
	case <-left:
	case <-time.After(farewellTimeout):
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	return r.findings
}

func (r *Run) record(f Findings) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.findings.ScenarioTookEffect = r.findings.ScenarioTookEffect || f.ScenarioTookEffect
	kept := min(len(f.Warnings), maxWarnings-len(r.findings.Warnings))
	r.findings.Warnings = append(r.findings.Warnings, f.Warnings[:kept]...)
}

// serve talks to one member until it leaves.
func (r *Run) serve(ctx context.Context, conn net.Conn) {
	defer conn.Close()
	messages := json.NewDecoder(io.LimitReader(conn, maxMessageBytes))

	var req request
	_ = conn.SetReadDeadline(time.Now().Add(exchangeTimeout)) // if the connection is broken, the read fails too
	if messages.Decode(&req) != nil || subtle.ConstantTimeCompare([]byte(req.Secret), []byte(r.secret)) != 1 {
		return
	}
	_ = conn.SetReadDeadline(time.Time{})
	r.joined.Store(true)

	grant := Grant{Inherited: r.flags.inheritedBy(req.Flags)}
	mayBorrow := req.Borrow && r.broker != nil && r.flags.satisfies(req.Flags)
	if mayBorrow && r.loan.TryLock() {
		defer r.loan.Unlock()
		if r.wasLent {
			r.record(r.broker.Findings(ctx)) // the next loan discards them
		}
		// If this fails, the member starts its own broker, which reports an invalid topic as it does outside a run.
		grant.Broker, _ = r.broker.Lend(ctx, req.Flags["topic"], r.wasLent)
		r.wasLent = true
	}
	if json.NewEncoder(conn).Encode(grant) != nil {
		return
	}

	var findings Findings
	if messages.Decode(&findings) == nil {
		r.record(findings)
	}
}
