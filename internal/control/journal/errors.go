package journal

import (
	"cmp"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/control/incidents"
	"github.com/kbroker/kbroker/internal/control/message"
	"github.com/kbroker/kbroker/wire"
)

// maxExaminedBytes limits the memory for examining an error. A larger request isn't decoded to find its group, and the
// response to a larger fetch request, of about 500 partitions, isn't decoded to find its topics.
const maxExaminedBytes = 16 << 10

// Incidents returns what has gone wrong since the last reset.
func (j *Journal) Incidents() *incidents.List { return &j.incidents }

// TopicName returns the name of a topic that exists or was deleted, or "".
func (j *Journal) TopicName(v View, id [16]byte) string { return j.names(v)(id) }

// ErrorObserver returns the observer that counts the errors in a broker's responses as incidents. The function name
// returns the name of a topic, and must take no locks.
func (j *Journal) ErrorObserver(name TopicNames) func(*wire.Request, *wire.Completion, int16) {
	return func(r *wire.Request, a *wire.Completion, first int16) {
		if r.Internal() {
			return
		}

		subject := sync.OnceValue(func() message.Row { return subjectOf(r) })
		var found incidents.Response
		eachError(r, a, first, func(row message.Row, code int16) {
			if row.Topic == "" && row.TopicID != [16]byte{} {
				row.Topic = name(row.TopicID)
			}
			injected := isInjected(a.Injected, row, code)
			if !injected && incidents.IsRoutine(r.Key, code) {
				return
			}

			e := incidents.Error{ClientID: r.ClientID, API: r.Key, Code: code, Injected: injected,
				Group: row.Group, Topic: row.Topic, TopicID: row.TopicID, Partition: row.Partition}
			if e.Group == "" {
				e.Group = subject().Group
			}
			if e.Group == "" && e.Topic == "" && e.TopicID == [16]byte{} {
				e.TransactionalID = cmp.Or(row.TransactionalID, subject().TransactionalID)
			}
			found.Add(e)
		})
		j.incidents.NoteErrors(found)
	}
}

// eachError calls f for each row of a response that has an error. If it finds none, as in a response that is too large
// to decode, it calls f with the first error and an empty row.
func eachError(r *wire.Request, a *wire.Completion, first int16, f func(row message.Row, code int16)) {
	isFetch := r.Key == int16(kmsg.Fetch) || r.Key == int16(kmsg.ShareFetch)
	isWideFetch := isFetch && r.Bytes > maxExaminedBytes

	found := false
	if !isWideFetch && !tooLargeToDecode(r.Key, a) {
		if resp, err := a.Outline(0); resp != nil && err == nil {
			message.EachRow(resp, func(row message.Row) {
				if row.ErrorCode != nil && *row.ErrorCode != 0 {
					found = true
					f(row, *row.ErrorCode)
				}
			})
		}
	}
	if !found {
		f(message.Row{Partition: -1}, first)
	}
}

// isInjected reports whether an injection has caused the error of a row. Many responses don't name their group.
func isInjected(i *wire.Injection, row message.Row, code int16) bool {
	if i == nil || i.Code != code {
		return false
	}
	differ := func(selected, name string) bool { return selected != "" && name != "" && selected != name }
	return !differ(i.Topic, row.Topic) && !differ(i.Group, row.Group)
}

// subjectOf returns the group and the transactional ID that a whole request is about, which most responses don't
// repeat. They are empty if the request names several, is too large, or isn't logged.
func subjectOf(r *wire.Request) message.Row {
	e, logged := r.Note().(*entry)
	if !logged || len(e.request.bytes) > maxExaminedBytes {
		return message.Row{}
	}
	req := e.decodeRequest()
	if req == nil {
		return message.Row{}
	}
	return message.Row{
		Group:           onlyValue(req, func(r message.Row) string { return r.Group }),
		TransactionalID: onlyValue(req, func(r message.Row) string { return r.TransactionalID }),
	}
}

// onlyValue returns the value of a field if all rows that have one agree, and otherwise "".
func onlyValue(m message.Message, field func(message.Row) string) (only string) {
	several := false
	message.EachRow(m, func(r message.Row) {
		value := field(r)
		only = cmp.Or(only, value)
		if value != "" && value != only {
			several = true
		}
	})
	if several {
		return ""
	}
	return only
}
