package journal

import (
	"iter"
	"slices"

	"github.com/kbroker/kbroker/internal/control/message"
	"github.com/kbroker/kbroker/wire"
)

// Entry is a request in the journal. The request and response bodies are decoded lazily, by its methods.
type Entry struct {
	Number uint64
	Key    int16
	// Frequent is set for APIs that clients call continuously, such as Produce, Fetch and Heartbeat.
	Frequent bool

	e      *entry
	filter *filter
}

// LatestFirst returns all requests, latest first, for paging. The requests are not filtered; call Entry.Matches to
// apply f.
func (j *Journal) LatestFirst(f Filter, v View) (iter.Seq[Entry], error) {
	checked, err := checkFilter(f, j.names(v))
	if err != nil {
		return nil, err
	}
	entries, _ := j.read(new(reader))
	return func(yield func(Entry) bool) {
		for _, e := range slices.Backward(entries) {
			if !yield(Entry{e.number, e.key, frequent[e.key], e, checked}) {
				return
			}
		}
	}, nil
}

// Matches reports whether the filter selects the request.
func (e Entry) Matches() bool { return e.filter.matches(e.e) }

// Closed reports whether the broker closed the connection instead of responding.
func (e Entry) Closed() bool { return e.e.end == wire.Closed }

// Injected returns the error code that a fault or scenario has injected into the response, or 0.
func (e Entry) Injected() int16 { return e.e.injected }

// Failed reports whether the client got an error, or the broker has closed the connection or withheld the response.
func (e Entry) Failed() bool {
	o := e.e.outcome()
	return o.unanswered == closed || o.unanswered == withheld || len(errorsOf(e.e.sentResponse(o))) > 0
}

// Slowed reports whether a fault or scenario has delayed the response or throttled the client.
func (e Entry) Slowed() bool { return e.e.effects&(wire.Delayed|wire.Throttled) != 0 }

// Pending reports whether the request is still in its connection's queue, so that Show may return something else later.
func (e Entry) Pending() bool {
	if e.e.delivery == nil {
		return false
	}
	state, _ := e.e.delivery.State()
	return state == wire.Queued || state == wire.Held
}

// Rows lists the topics, partitions and groups that the request and response refer to. Topic IDs are resolved to names.
func (e Entry) Rows() []message.Row {
	rows := append(rowsOf(e.e.decodeRequest()), rowsOf(e.e.decodeResponse())...)
	for i, r := range rows {
		if r.Topic == "" && r.TopicID != [16]byte{} {
			rows[i].Topic = e.filter.names(r.TopicID)
		}
	}
	return rows
}

// Show returns the request in readable form, including at most the given number of records.
func (e Entry) Show(records int) Request { return e.e.show(e.filter.names, records) }
