package journal

import (
	"iter"
	"slices"

	"github.com/kbroker/kbroker/internal/control/message"
	"github.com/kbroker/kbroker/wire"
)

// Entry is a request in the journal. Its bodies are decoded only by its methods.
type Entry struct {
	Number uint64
	Key    int16
	// Frequent says that busy or waiting clients call this API all the time.
	Frequent bool

	e      *entry
	filter *filter
}

// Newest returns all requests, the newest first, for people who page through them. Entry.Matches applies f.
func (j *Journal) Newest(f Filter, v View) (iter.Seq[Entry], error) {
	checked, err := f.check(j.names(v))
	if err != nil {
		return nil, err
	}
	j.RecordAll()
	entries, _ := j.read(new(reader))
	return func(yield func(Entry) bool) {
		for _, e := range slices.Backward(entries) {
			if !yield(Entry{e.number, e.key, frequent[e.key], e, checked}) {
				return
			}
		}
	}, nil
}

// Matches reports whether the filter wants the request.
func (e Entry) Matches() bool { return e.filter.matches(e.e) }

// Failed reports whether the answer has an error, or the broker ended the connection in its place.
func (e Entry) Failed() bool { return e.e.end == wire.Closed || len(errorsOf(e.e.decodeAnswer())) > 0 }

// Rows lists what request and answer are about, with the names of topics.
func (e Entry) Rows() []message.Row {
	rows := append(rowsOf(e.e.decodeRequest()), rowsOf(e.e.decodeAnswer())...)
	for i, r := range rows {
		if r.Topic == "" && r.TopicID != [16]byte{} {
			rows[i].Topic = e.filter.names(r.TopicID)
		}
	}
	return rows
}

// Show returns the request with so many of its records.
func (e Entry) Show(records int) Request { return e.e.show(e.filter.names, records) }
