package journal

import (
	"encoding/json"
	"fmt"
	"net"
	"time"

	"github.com/kbroker/kbroker/internal/auth"
	"github.com/kbroker/kbroker/internal/control/message"
	"github.com/kbroker/kbroker/wire"
)

// Request is a client request and its outcome.
type Request struct {
	Number  uint64    `json:"number" jsonschema:"increases with each completed request"`
	Time    time.Time `json:"time" jsonschema:"when it arrived"`
	Broker  int32     `json:"broker" jsonschema:"node ID of the broker that responded"`
	API     string    `json:"api"`
	Version int16     `json:"version"`

	ClientID        string `json:"clientId"`
	Software        string `json:"software,omitempty" jsonschema:"the client's software name"`
	SoftwareVersion string `json:"softwareVersion,omitempty"`
	Address         string `json:"address" jsonschema:"the client's address, as HOST:PORT"`
	User            string `json:"user,omitempty"`

	Took time.Duration `json:"took" jsonschema:"time from arrival to response"`
	// Unanswered is empty if there is a response.
	Unanswered string   `json:"unanswered,omitempty" jsonschema:"why there was no response: notWanted (acks=0), closed (by the broker) or disconnected"`
	Errors     []string `json:"errors,omitempty" jsonschema:"the distinct error names in the response"`
	Injected   string   `json:"injected,omitempty" jsonschema:"the one of these errors that a fault or scenario has injected"`

	Request  json.RawMessage `json:"request,omitempty" jsonschema:"the request's fields by name, with sizes and offsets in place of record batches"`
	Response json.RawMessage `json:"response,omitempty" jsonschema:"the response's fields, in the same form"`
}

// show returns an entry in readable form, with at most the given number of records in the request and in the response.
func (e *entry) show(names TopicNames, records int) Request {
	r := Request{
		Number: e.number, Time: e.time, Broker: e.broker, API: message.APIName(e.key), Version: e.version,
		ClientID: e.clientID, Software: e.client.software, SoftwareVersion: e.client.version, Address: e.client.address,
		User: e.client.user(), Took: e.took, Unanswered: unanswered(e.end),
	}
	resp := e.decodeResponse()
	for _, code := range errorsOf(resp) {
		r.Errors = append(r.Errors, message.ErrorName(code))
		if code == e.injected {
			r.Injected = message.ErrorName(code)
		}
	}
	view := message.View{TopicName: names, Records: records}
	r.Request, r.Response = e.request.show(view, e.decodeRequest()), e.response.show(view, resp)
	return r
}

// unanswered returns why a request has no response, or "".
func unanswered(end wire.Outcome) string {
	switch end {
	case wire.NoReplyExpected:
		return "notWanted"
	case wire.Closed:
		return "closed"
	case wire.Disconnected:
		return "disconnected"
	case wire.Replied:
	}
	return ""
}

func (b *body) show(view message.View, m message.Message) json.RawMessage {
	switch {
	case m != nil:
		return view.AppendJSON(nil, m)
	case b.omitted:
		return fmt.Appendf(nil, `{"left":"more than %d KiB"}`, maxMessageBytes>>10)
	}
	return nil
}

// user returns the client's user; "" if it has none.
func (c *client) user() string {
	if c.session == nil || c.session.Principal == auth.Anonymous {
		return ""
	}
	return c.session.Principal.Name
}

func (c *client) host() string {
	host, _, _ := net.SplitHostPort(c.address)
	return host
}
