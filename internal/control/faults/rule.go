package faults

import (
	"encoding/json"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/control/message"
	"github.com/kbroker/kbroker/internal/control/record"
	"github.com/kbroker/kbroker/internal/control/rest"
)

// Rule selects requests and describes how they fail. A filter field that isn't set matches every request. At most one
// of Error, Close, NoAnswer and Observe may be set; Delay, Jitter, Bandwidth and Throttle work on their own or with
// Error.
type Rule struct {
	API             string `json:"api,omitempty" jsonschema:"name or key of an API, such as OffsetCommit"`
	Version         *int16 `json:"version,omitempty" jsonschema:"request version"`
	Topic           string `json:"topic,omitempty" jsonschema:"matches requests for this topic, by name or ID. It need not exist yet"`
	Partition       *int32 `json:"partition,omitempty" jsonschema:"partition of the topic"`
	Group           string `json:"group,omitempty"`
	TransactionalID string `json:"transactionalId,omitempty"`
	ClientID        string `json:"clientId,omitempty"`
	Broker          *int32 `json:"broker,omitempty" jsonschema:"node ID of the broker that receives the request"`
	From            Sender `json:"from,omitempty" jsonschema:"the sender: clients (the default) or brokers"`

	Key      record.Data     `json:"key,omitempty" jsonschema:"matches Produce requests with a record that has this key. The record's whole batch fails"`
	Value    record.Data     `json:"value,omitempty" jsonschema:"like key, for the record's value"`
	Contains string          `json:"contains,omitempty" jsonschema:"like key, for a substring of the record's value"`
	Headers  []record.Header `json:"headers,omitempty" jsonschema:"like key, for the record's headers; a header without a value matches any value"`

	Times       Times  `json:"times,omitempty" jsonschema:"number of matching requests to apply the fault to (its hits); 1 by default, 0 means no limit"`
	Skip        int    `json:"skip,omitempty" jsonschema:"number of matching requests that pass before the first hit"`
	Probability Chance `json:"probability,omitempty" jsonschema:"probability that the fault hits a matching request: more than 0 and at most 1"`
	Seed        uint64 `json:"seed,omitempty" jsonschema:"makes probability and jitter repeatable"`

	Error     string        `json:"error,omitempty" jsonschema:"name or code of a Kafka error, such as NOT_LEADER_OR_FOLLOWER. Only the topics, partitions and groups that the rule names fail; the rest of the request is processed"`
	Delay     time.Duration `json:"delay,omitempty" jsonschema:"delays the response; the request is processed immediately"`
	Jitter    time.Duration `json:"jitter,omitempty" jsonschema:"upper bound of an additional random delay"`
	Bandwidth int64         `json:"bandwidth,omitempty" jsonschema:"bandwidth limit in bytes per second, shared by all affected requests and their responses"`
	Throttle  time.Duration `json:"throttle,omitempty" jsonschema:"throttle time in the response"`
	Close     Moment        `json:"close,omitempty" jsonschema:"closes the connection instead of responding: before or after the request is processed"`
	NoAnswer  bool          `json:"noAnswer,omitempty" jsonschema:"processes the request and never responds"`
	Observe   bool          `json:"observe,omitempty" jsonschema:"only counts requests; later rules still apply"`
}

// Times is the number of requests that a rule hits. In Go, the zero value means one request, and Always means no limit.
// In JSON, an omitted field means one request, and 0 means no limit.
type Times int

// Always makes a rule hit all requests.
const Always Times = -1

// UnmarshalJSON implements json.Unmarshaler. It decodes 0 as Always.
func (t *Times) UnmarshalJSON(b []byte) error {
	var n int
	if err := json.Unmarshal(b, &n); err != nil || n < 0 {
		return rest.BadRequest("invalid times %s; it must be a whole number, or 0 for all requests", b)
	}
	*t = Always
	if n > 0 {
		*t = Times(n)
	}
	return nil
}

// MarshalJSON implements json.Marshaler. It encodes Always as 0.
func (t Times) MarshalJSON() ([]byte, error) { return json.Marshal(int(max(t, 0))) }

// Chance is a probability. 0 means unset, and behaves as 1.
type Chance float64

// UnmarshalJSON rejects 0, which a JSON user would expect to mean never.
func (c *Chance) UnmarshalJSON(b []byte) error {
	var p float64
	if err := json.Unmarshal(b, &p); err != nil || !(p > 0 && p <= 1) {
		return rest.BadRequest("invalid probability %s; it must be more than 0 and at most 1", b)
	}
	*c = Chance(p)
	return nil
}

// Moment specifies when a fault closes the connection: before or after the request is processed.
type Moment string

const (
	// Before closes the connection before the request is processed, so the request has no effect.
	Before Moment = "before"
	// After closes the connection after the request is processed, so only the response is lost.
	After Moment = "after"
)

// Sender is the origin of the requests that a rule selects.
type Sender string

const (
	// Clients is the default.
	Clients Sender = "clients"
	// Brokers selects inter-broker requests, for replication, transactions and share groups.
	Brokers Sender = "brokers"
)

// maxPatternBytes limits the total size of a rule's key, value and headers.
const maxPatternBytes = 1 << 20

// maxDelay limits delays and throttle times.
const maxDelay = 24 * time.Hour

// checkedRule is a validated Rule.
type checkedRule struct {
	Rule
	api  int16 // -1 matches any API
	code int16
	// only, if not nil, restricts the rule to these partitions of one request.
	only map[partition]bool
}

// check validates a rule.
func (r Rule) check() (c checkedRule, err error) {
	c = checkedRule{Rule: r, api: -1}
	if r.API == "" && r.selectsByRecord() {
		r.API = kmsg.Produce.Name()
	}
	if r.API != "" {
		var known bool
		if c.api, known = message.APIKey(r.API); !known {
			p := rest.BadRequest("unknown Kafka API %s", r.API)
			p.Allowed = message.APINames()
			return c, p
		}
		c.API = message.APIName(c.api)
		if problem := r.checkAPI(c.api); problem != nil {
			return c, problem
		}
	}
	if r.Error != "" {
		var known bool
		if c.code, known = message.ErrorCode(r.Error); !known || c.code == 0 {
			p := rest.BadRequest("unknown Kafka error %s", r.Error)
			p.Allowed = message.ErrorNames()
			return c, p
		}
		c.Error = message.ErrorName(c.code)
	}
	if r.Times == 0 {
		c.Times = 1
	}
	return c, r.checkAction()
}

// checkAction validates the rule's action, and the fields that aren't specific to an API.
func (r Rule) checkAction() error {
	outcomes := 0
	for _, given := range []bool{r.Error != "", r.Close != "", r.NoAnswer, r.Observe} {
		if given {
			outcomes++
		}
	}
	slows := r.Delay != 0 || r.Jitter != 0 || r.Bandwidth != 0 || r.Throttle != 0
	pattern := len(r.Key) + len(r.Value) + len(r.Contains)
	for _, h := range r.Headers {
		pattern += len(h.Key) + len(h.Value) + 1
	}

	switch {
	case outcomes == 0 && !slows:
		return &rest.Problem{Status: 400, Text: "the rule has no action; give the fault one, such as error or delay",
			Allowed: []string{"error", "delay", "jitter", "bandwidth", "throttle", "close", "noAnswer", "observe"}}
	case outcomes > 1, outcomes == 1 && slows && r.Error == "":
		return rest.BadRequest("set only one of error, close, noAnswer and observe; delay, jitter, bandwidth and throttle can " +
			"be combined with error only")
	case r.Close != "" && r.Close != Before && r.Close != After:
		return &rest.Problem{Status: 400, Text: "invalid value for close: " + string(r.Close),
			Allowed: []string{string(Before), string(After)}}
	case r.From != "" && r.From != Clients && r.From != Brokers:
		return &rest.Problem{Status: 400, Text: "invalid value for from: " + string(r.From),
			Allowed: []string{string(Clients), string(Brokers)}}
	case min(r.Delay, r.Jitter, r.Throttle) < 0 || max(r.Delay, r.Jitter, r.Throttle) > maxDelay:
		return rest.BadRequest("jitter, delay and throttle must be between 0s and %v", maxDelay)
	case r.Bandwidth < 0:
		return rest.BadRequest("the fault rule's bandwidth can't be negative")
	case pattern > maxPatternBytes:
		return rest.BadRequest("the fault rule's key, value, contains and headers total %d bytes; the limit is %d", pattern, maxPatternBytes)
	case r.Skip < 0 || r.Times < Always:
		return rest.BadRequest("times and skip can't be negative")
	case !(r.Probability >= 0 && r.Probability <= 1):
		return rest.BadRequest("probability must be between 0 and 1")
	case r.Partition != nil && r.Topic == "":
		return rest.BadRequest("invalid fault rule: partition requires a topic")
	}
	return nil
}

// checkAPI returns a problem if the API's requests don't have a field that the rule selects by.
func (r Rule) checkAPI(api int16) error {
	request := kmsg.RequestForKey(api)
	if v := r.Version; v != nil && (*v < 0 || *v > request.MaxVersion()) && api != int16(kmsg.ApiVersions) {
		return rest.BadRequest("%s has no version %d; its versions are 0 to %d", message.APIName(api), *v,
			request.MaxVersion())
	}
	if r.selectsByRecord() && api != int16(kmsg.Produce) {
		return rest.BadRequest("the fault filters key, value, contains and headers apply only to Produce, not to %s",
			message.APIName(api))
	}
	about := message.About(request)
	for _, one := range []struct {
		given bool
		name  string
	}{
		{r.Topic != "", "topic"}, {r.Partition != nil, "partition"}, {r.Group != "", "group"},
		{r.TransactionalID != "", "transactionalId"},
	} {
		if one.given && !slices.Contains(about, one.name) {
			return &rest.Problem{Status: 400, Text: message.APIName(api) + " has no " + one.name + " to filter by",
				Allowed: append([]string{"version", "clientId", "broker"}, about...)}
		}
	}
	return nil
}
