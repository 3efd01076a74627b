package journal

import (
	"slices"
	"time"

	"github.com/kbroker/kbroker/internal/control/message"
	"github.com/kbroker/kbroker/internal/control/rest"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Filter selects the requests that match all of its non-zero fields.
type Filter struct {
	API string `json:"api,omitempty" jsonschema:"name or key of an API, such as OffsetCommit"`

	Topic           string `json:"topic,omitempty" jsonschema:"a topic in the request or in the fetched records"`
	Partition       *int32 `json:"partition,omitempty" jsonschema:"partition of the topic"`
	Group           string `json:"group,omitempty"`
	TransactionalID string `json:"transactionalId,omitempty"`

	ClientID string    `json:"clientId,omitempty"`
	Error    string    `json:"error,omitempty" jsonschema:"name or code of an error in the response, such as NOT_COORDINATOR; NONE for no error"`
	Since    time.Time `json:"since,omitzero" jsonschema:"only requests that arrived at this time or later"`
	Broker   *int32    `json:"broker,omitempty" jsonschema:"node ID of the broker that responded"`
}

// TopicNames returns the name of a topic by its ID, or "".
type TopicNames func(id [16]byte) string

// filter is a validated Filter.
type filter struct {
	Filter
	api   *int16
	error *int16
	names TopicNames
}

// checkFilter is no method, so that Filter, which kbrokertest exposes, doesn't reach the types of package wire.
func checkFilter(f Filter, names TopicNames) (*filter, error) {
	c := &filter{Filter: f, names: names}
	if f.API != "" {
		key, ok := message.APIKey(f.API)
		if !ok {
			p := rest.BadRequest("unknown Kafka API %s", f.API)
			p.Allowed = message.APINames()
			return nil, p
		}
		c.api = &key
	}
	if f.Error != "" {
		code, ok := message.ErrorCode(f.Error)
		if !ok {
			p := rest.BadRequest("unknown Kafka error %s", f.Error)
			p.Allowed = message.ErrorNames()
			return nil, p
		}
		c.error = &code
	}
	return c, nil
}

func (f *filter) matches(e *entry) bool {
	switch {
	case f.api != nil && *f.api != e.key,
		f.ClientID != "" && f.ClientID != e.clientID,
		f.Broker != nil && *f.Broker != e.broker,
		e.time.Before(f.Since):
		return false
	}
	if f.Topic != "" || f.Partition != nil || f.Group != "" || f.TransactionalID != "" {
		rows := rowsOf(e.decodeRequest())
		switch e.key {
		case int16(kmsg.Fetch), int16(kmsg.ShareFetch):
			// An incremental fetch request lists only the partitions that changed, so also check those in the response.
			rows = append(rows, rowsOf(e.decodeResponse())...)
		}
		if !slices.ContainsFunc(rows, f.matchesRow) {
			return false
		}
	}
	if f.error != nil {
		errors := errorsOf(e.decodeResponse())
		if len(errors) == 0 {
			return *f.error == 0
		}
		return slices.Contains(errors, *f.error)
	}
	return true
}

func (f *filter) matchesRow(r message.Row) bool {
	if f.Topic != "" && r.Topic == "" && r.TopicID != [16]byte{} {
		r.Topic = f.names(r.TopicID)
	}
	return (f.Topic == "" || f.Topic == r.Topic) && (f.Partition == nil || *f.Partition == r.Partition) &&
		(f.Group == "" || f.Group == r.Group) && (f.TransactionalID == "" || f.TransactionalID == r.TransactionalID)
}

// rowsOf is like message.Rows, and also accepts a body that wasn't retained.
func rowsOf(m message.Message) []message.Row {
	if m == nil {
		return nil
	}
	return message.Rows(m)
}

// errorsOf lists the distinct errors in a response.
func errorsOf(m message.Message) (codes []int16) {
	for _, r := range rowsOf(m) {
		if r.ErrorCode != nil && *r.ErrorCode != 0 && !slices.Contains(codes, *r.ErrorCode) {
			codes = append(codes, *r.ErrorCode)
		}
	}
	return codes
}

// decodeRequest returns the request, or nil if it wasn't kept.
func (e *entry) decodeRequest() message.Message {
	if e.request.bytes == nil {
		return nil
	}
	return decode(kmsg.RequestForKey(e.key), e.version, e.request.bytes)
}

// decodeResponse returns the response, or nil if there is none or it wasn't kept.
func (e *entry) decodeResponse() message.Message {
	if e.response.bytes == nil {
		return nil
	}
	return decode(kmsg.ResponseForKey(e.key), e.response.version, e.response.bytes)
}

func decode(m message.Message, version int16, from []byte) message.Message {
	m.SetVersion(version)
	if m.ReadFrom(from) != nil {
		return nil
	}
	return m
}
