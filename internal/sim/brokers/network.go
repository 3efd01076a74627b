package brokers

import (
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/handlers"
	"github.com/kbroker/kbroker/internal/sim/clients"
	"github.com/kbroker/kbroker/internal/sim/events"
	"github.com/kbroker/kbroker/internal/sim/server"
)

// snapshotRetry is how long a lost snapshot stands in a joining node's way, until the controller sends it again.
const snapshotRetry = 10 * events.Second

var errNoResponse = errors.New("no answer in time")

// message sends a message from a process to another node. It may be delayed, duplicated or lost.
func (w *world) message(from *life, to int32, what string, f func(l *life)) (sent bool) {
	if from.Dead { // the sender died during this event
		return false
	}
	target := w.nodes[to-1]
	arrive := func() {
		l := target.life
		if l == nil || (from != l && !w.reachable(from.n.id, to)) {
			return
		}
		l.Do(func() { f(l) })
	}
	switch {
	case from.n == target:
		w.After(10, what, arrive)
		return true
	case !w.reachable(from.n.id, to), !w.Healing && w.Chance(w.Loss):
		return false
	}
	w.After(w.Delay(), what, arrive)
	if !w.Healing && w.Chance(w.Loss) {
		w.After(w.Delay()+w.Between(0, events.Second), what+" again", arrive)
	}
	return true
}

// reply delivers a response to the requesting process, if it is still running.
func (w *world) reply(from, to *life, what string, f func()) {
	w.message(from, to.n.id, what, func(l *life) {
		if l == to {
			f()
		}
	})
}

// snapshotFor reports whether a Raft message is a snapshot, and whether the receiver ignores it. With
// Faulty.IgnoreOlderSnapshots, a node ignores snapshots that don't list it as a member.
func (w *world) snapshotFor(to int32, message []byte) (is, ignored bool) {
	m := &raftpb.Message{}
	if proto.Unmarshal(message, m) != nil || m.GetType() != raftpb.MsgSnap {
		return false, false
	}
	conf := m.GetSnapshot().GetMetadata().GetConfState()
	id := uint64(to) + 1
	return true, w.cfg.Faulty.IgnoreOlderSnapshots && !slices.Contains(conf.GetVoters(), id) &&
		!slices.Contains(conf.GetLearners(), id)
}

func (l *life) sendRaft(to int32, message []byte) {
	if l.w.quorumDown() {
		return
	}
	from := l.n.id
	snapshot, ignored := l.w.snapshotFor(to, message)
	if ignored {
		return
	} else if snapshot {
		l.w.stats.SnapshotsSent++
	}
	sent := l.w.message(l, to, "raft", func(t *life) {
		t.meet(l)
		t.receiveRaft(from, message)
	})
	if n := l.w.nodes[to-1]; snapshot && !sent {
		n.waited = max(0, n.waited-snapshotRetry)
	}
}

// awaitLatestMetadata calls done once this node has applied everything that is committed now.
func (l *life) awaitLatestMetadata(done func(error)) {
	if l.w.looking {
		done(nil)
		return
	}
	l.member.reads.AwaitLatestMetadata(func(err error) { l.Later(0, "newest", func() { done(err) }) })
	l.Later(0, "newest asked", l.turn)
}

// Decide sends an operation to the controller, on whichever node it is. then is called once: when this node has applied
// the result, or with an error.
func (l *life) Decide(op metadata.Operation, then func(result any, err error)) {
	deadline := l.w.Now + 5*events.Second
	over := false
	end := func(result any, err error) {
		if !over {
			over = true
			then(result, err)
		}
	}
	l.Later(5*events.Second, "no answer", func() { end(nil, errNoResponse) })
	var attempt func()
	again := func() {
		if l.w.Now < deadline && !over {
			l.Later(20*events.Millisecond, "try again", attempt)
		}
	}
	attempt = func() {
		to := l.member.q.Quorum().LeaderID
		if to < 0 {
			again()
			return
		}
		l.w.message(l, to, "operation", func(c *life) {
			c.member.propose(op, func(result any, index uint64, err error) {
				l.w.reply(c, l, "outcome", func() {
					switch {
					case over:
					case err != nil && errors.Is(err, quorum.ErrNotController):
						again()
					case err != nil:
						if _, known := handlers.ErrorCode(err); !known {
							l.w.Broken("Answers", "the controller answers a %T with what clients can't be told: %v", op, err)
						}
						end(nil, err)
					default:
						l.awaitIndex(index, func() { end(result, nil) })
					}
				})
			})
			c.turn()
		})
	}
	attempt()
}

// dial connects to another broker. It returns nil if that broker is down. loss is as in clients.Route.
func (l *life) dial(to int32, loss float64) *clients.Conn {
	w, from := l.w, l.n.id
	name := fmt.Sprintf("broker-%d", from)
	// Use a new client ID, so that the receiver can't tell that this connection replaces an earlier one.
	if w.cfg.Faulty.LateMarkers {
		name += fmt.Sprintf("-%d", len(l.conns))
	}
	cn := w.NewConn(name, clients.Route{Loss: loss, Do: l.Do,
		ThereUntil: func() int64 { return w.cutUntil(from, to) },
		BackUntil:  func() int64 { return w.cutUntil(to, from) }})
	if l.Dead || !w.nodes[to-1].accept(cn, true) {
		return nil
	}
	l.conns = append(l.conns, cn)
	return cn
}

// probe asks a follower whether it still has a connection to this leader.
func (l *life) probe(to int32, done func(connected bool)) {
	pending := true
	finish := func(connected bool) {
		if pending {
			pending = false
			done(connected)
		}
	}
	l.Later(2*events.Second, "no probe response", func() { finish(false) })
	l.w.message(l, to, "probe", func(follower *life) {
		k := follower.fetchers[l.n.id]
		connected := k != nil && k.conn != nil
		l.w.reply(follower, l, "probe response", func() { finish(connected) })
	})
}

// newPeers creates connections for the coordinators' requests. Many break, so that requests often arrive after they
// were retried.
func (l *life) newPeers() *server.Peers {
	return server.NewPeers(&l.w.World, l.Process, func(node int32) *clients.Conn { return l.dial(node, 0.1) })
}
