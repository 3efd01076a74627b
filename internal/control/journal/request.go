package journal

import (
	"encoding/json"
	"fmt"
	"net"
	"time"

	"github.com/kbroker/kbroker/internal/auth"
	"github.com/kbroker/kbroker/internal/control/message"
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

	Took time.Duration `json:"took" jsonschema:"time from arrival until the response was sent; without a response, until the request ended, or until now"`
	// Unanswered is empty if there is a response.
	Unanswered string   `json:"unanswered,omitempty" jsonschema:"why there was no response: notWanted (acks=0), closed (by the broker), disconnected, withheld (by a fault) or waiting (it, or an earlier response on the connection, is still held back)"`
	Errors     []string `json:"errors,omitempty" jsonschema:"the distinct error names in the response"`
	Injected   string   `json:"injected,omitempty" jsonschema:"the one of these errors that a fault or scenario has injected"`
	Effects    []string `json:"effects,omitempty" jsonschema:"what else a fault or scenario has injected: delay, throttle, noAnswer, close, or change (of the request or response)"`

	Request  json.RawMessage `json:"request,omitempty" jsonschema:"the request's fields by name, with sizes and offsets in place of record batches"`
	Response json.RawMessage `json:"response,omitempty" jsonschema:"the response's fields, in the same form"`
}

// show returns an entry in readable form, with at most the given number of records in the request and in the response.
func (e *entry) show(names TopicNames, records int) Request {
	o := e.outcome()
	r := Request{
		Number: e.number, Time: e.time, Broker: e.broker, API: message.APIName(e.key), Version: e.version,
		ClientID: e.clientID, Software: e.client.software.Name, SoftwareVersion: e.client.software.Version,
		Address: e.client.address, User: e.client.user(), Took: o.took, Unanswered: o.unanswered,
		Effects: e.injectedEffects(),
	}
	resp := e.sentResponse(o)
	for _, code := range errorsOf(resp) {
		r.Errors = append(r.Errors, message.ErrorName(code))
		if code == e.injected {
			r.Injected = message.ErrorName(code)
		}
	}
	view := message.View{TopicName: names, Records: records}
	r.Request = e.request.show(view, e.decodeRequest())
	if o.unanswered == "" {
		r.Response = e.response.show(view, resp)
	}
	return r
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
