package journal

import (
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/kbroker/kbroker/internal/auth"
	"github.com/kbroker/kbroker/internal/base/clients"
	"github.com/kbroker/kbroker/internal/control/message"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// maxNames is the maximum number of deleted topics whose names are retained.
const maxNames = 10_000

// Observer returns the observer that adds a broker's requests to the journal.
func (j *Journal) Observer(broker int32) func(*wire.Request) {
	j.attached.Store(true)
	return func(r *wire.Request) {
		if !j.Wants(r.Key) {
			return
		}

		e := &entry{time: r.Received, broker: broker, key: r.Key, version: r.Version, clientID: r.ClientID}
		if r.Body != nil {
			e.request = encode(r.Body)
		}
		e.client = j.clientOf(r)
		if p := j.positions.Load(); p != nil {
			j.notePositions(p, r)
		}
		r.OnCompletion(func(a *wire.Completion) {
			e.end, e.took = a.Outcome, time.Since(e.time)
			if a.Injected != nil {
				e.injected = a.Injected.Code
			}
			e.effects = a.Effects
			if errors.Is(a.Err, wire.ErrInjected) {
				e.effects |= wire.ConnectionClosed
			}
			if tooLargeToDecode(e.key, a) {
				e.response = body{omitted: true}
			} else if resp, err := a.Outline(outlineBytes); resp != nil && err == nil {
				e.response = encode(resp)
			}
			j.add(e)
		})
		e.delivery = r.TrackDelivery()
		r.SetNote(e)
	}
}

// tooLargeToDecode reports whether a response has the configs of many topics. Decoding them would take far more memory
// than the response, which shares defaults.
func tooLargeToDecode(key int16, a *wire.Completion) bool {
	return key == kmsg.DescribeConfigs.Int16() && a.Size() > maxMessageBytes
}

var buffers = sync.Pool{New: func() any { return new([]byte) }}

// encode returns a body without secrets and large batches. It does not retain m.
func encode(m message.Message) body {
	m, err := message.Redact(m)
	if err != nil {
		return body{}
	}
	m = message.Condense(m, keptRecordBytes)
	if message.LargerThan(m, maxMessageBytes) {
		return body{omitted: true}
	}
	b := buffers.Get().(*[]byte)
	defer buffers.Put(b)
	encoded := m.AppendTo((*b)[:0])
	*b = encoded
	return body{version: m.GetVersion(), bytes: slices.Clone(encoded)}
}

// client identifies the peer of a connection. It is immutable, and is replaced when a later request provides more
// information.
type client struct {
	id, address string
	software    clients.Software
	session     *auth.Session
}

// clientOf returns the sender of a request.
func (j *Journal) clientOf(r *wire.Request) *client {
	conn := r.Conn
	software := conn.Client().Software()
	j.mu.Lock()
	known := j.clients[conn]
	if known != nil && known.id == r.ClientID && known.session == conn.Session() && known.software == software {
		j.mu.Unlock()
		return known
	}
	c := new(client)
	if known != nil {
		*c = *known
	} else {
		c.address = conn.RemoteAddr().String()
	}
	c.id, c.session, c.software = r.ClientID, conn.Session(), software
	if j.clients == nil {
		j.clients = map[*wire.Conn]*client{}
	}
	j.clients[conn] = c
	j.mu.Unlock()
	if known == nil {
		conn.OnClose(func() {
			j.mu.Lock()
			defer j.mu.Unlock()
			delete(j.clients, conn)
			j.wakeWatchers()
		})
	}
	return c
}

// KeepName remembers the name of a deleted topic, so that requests with its ID can still be found by name.
func (j *Journal) KeepName(id [16]byte, name string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.deleted == nil {
		j.deleted = map[[16]byte]string{}
	}
	if _, known := j.deleted[id]; known {
		return
	}
	if len(j.deletedIDs) == maxNames {
		delete(j.deleted, j.deletedIDs[0])
		j.deletedIDs = j.deletedIDs[1:]
	}
	j.deleted[id] = name
	j.deletedIDs = append(j.deletedIDs, id)
}

func (j *Journal) oldName(id [16]byte) string {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.deleted[id]
}
