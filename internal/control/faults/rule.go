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

// Rule says which requests fail, and how. What isn't given doesn't matter. Exactly one of Error, Close, NoAnswer and
// Observe may be given; Delay, Jitter, Bandwidth and Throttle are possible alone and with Error.
type Rule struct {
	API             string `json:"api,omitempty" jsonschema:"name or number of an API, such as OffsetCommit"`
	Version         *int16 `json:"version,omitempty" jsonschema:"of the API"`
	Topic           string `json:"topic,omitempty" jsonschema:"requests about this topic, whether they have its name or its id. It needn't exist yet"`
	Partition       *int32 `json:"partition,omitempty" jsonschema:"of the topic"`
	Group           string `json:"group,omitempty"`
	TransactionalID string `json:"transactionalId,omitempty"`
	ClientID        string `json:"clientId,omitempty"`
	Broker          *int32 `json:"broker,omitempty" jsonschema:"node id of the broker that gets the request"`
	From            Sender `json:"from,omitempty" jsonschema:"who sends it: clients (also if it is left out), or brokers"`

	Key      record.Data     `json:"key,omitempty" jsonschema:"Produce requests with a record that has this key. The batch that the record is in fails"`
	Value    record.Data     `json:"value,omitempty" jsonschema:"the same for its value"`
	Contains string          `json:"contains,omitempty" jsonschema:"the same for text that its value has"`
	Headers  []record.Header `json:"headers,omitempty" jsonschema:"the same for headers that it has; without a value, any"`

	Times       Times  `json:"times,omitempty" jsonschema:"how many requests are hit: 1 if left out; 0 is all"`
	Skip        int    `json:"skip,omitempty" jsonschema:"how many requests pass before the first is hit"`
	Probability Chance `json:"probability,omitempty" jsonschema:"how likely a request is hit: more than 0, and at most 1"`
	Seed        uint64 `json:"seed,omitempty" jsonschema:"makes probability and jitter do the same each time"`

	Error     string        `json:"error,omitempty" jsonschema:"name or number of Kafka's error, such as NOT_LEADER_OR_FOLLOWER. Only the topics, partitions and groups that the rule names fail: the rest of the request is done"`
	Delay     time.Duration `json:"delay,omitempty" jsonschema:"the request is done at once, but answered so much later"`
	Jitter    time.Duration `json:"jitter,omitempty" jsonschema:"the answer is later by chance, by up to so much more"`
	Bandwidth int64         `json:"bandwidth,omitempty" jsonschema:"bytes in a second, which all requests that are hit and their answers share"`
	Throttle  time.Duration `json:"throttle,omitempty" jsonschema:"the client is told to pause for so long"`
	Close     Moment        `json:"close,omitempty" jsonschema:"the connection ends in place of an answer: before the request is done, or after"`
	NoAnswer  bool          `json:"noAnswer,omitempty" jsonschema:"the request is done, but never answered"`
	Observe   bool          `json:"observe,omitempty" jsonschema:"nothing happens: requests are only counted, and later rules apply as well"`
}

// Times is how many requests a rule hits: 0 is one, Always is all. In JSON, 0 is all.
type Times int

// Always makes a rule hit all requests.
const Always Times = -1

// UnmarshalJSON reads JSON, where 0 is Always.
func (t *Times) UnmarshalJSON(b []byte) error {
	var n int
	if err := json.Unmarshal(b, &n); err != nil || n < 0 {
		return rest.Refuse("times can't be %s (allowed: a whole number; 0 is all requests)", b)
	}
	*t = Always
	if n > 0 {
		*t = Times(n)
	}
	return nil
}

// MarshalJSON writes JSON, where 0 is Always.
func (t Times) MarshalJSON() ([]byte, error) { return json.Marshal(int(max(t, 0))) }

// Chance is a probability. 0 means that it doesn't matter, as 1 does.
type Chance float64

// UnmarshalJSON refuses 0, which would mean never in JSON.
func (c *Chance) UnmarshalJSON(b []byte) error {
	var p float64
	if err := json.Unmarshal(b, &p); err != nil || !(p > 0 && p <= 1) {
		return rest.Refuse("probability can't be %s (allowed: more than 0, and at most 1)", b)
	}
	*c = Chance(p)
	return nil
}

// Moment says when a connection ends.
type Moment string

const (
	// Before the request is done: nobody ever sees it.
	Before Moment = "before"
	// After the request was done: only its answer is lost.
	After Moment = "after"
)

// Sender is who sends the requests that a rule is about.
type Sender string

const (
	// Clients are meant if a rule doesn't say.
	Clients Sender = "clients"
	// Brokers ask each other for records to replicate, and about transactions and share groups.
	Brokers Sender = "brokers"
)

// maxPatternBytes bounds the key, value and headers that a rule names, together.
const maxPatternBytes = 1 << 20

// maxDelay bounds delays and throttle times.
const maxDelay = 24 * time.Hour

// checked is a Rule that was checked.
type checked struct {
	Rule
	api  int16 // -1: any
	code int16
	// only, unless nil, has the partitions of one request that the rule is about.
	only map[partition]bool
}

// check checks a rule, and says what is wrong with it.
func (r Rule) check() (c checked, err error) {
	c = checked{Rule: r, api: -1}
	if r.API == "" && r.ofRecords() {
		r.API = kmsg.Produce.Name()
	}
	if r.API != "" {
		var known bool
		if c.api, known = message.APIKey(r.API); !known {
			p := rest.Refuse("there is no API %s", r.API)
			p.Allowed = message.APINames()
			return c, p
		}
		c.API = message.APIName(c.api)
		if problem := r.fits(c.api); problem != nil {
			return c, problem
		}
	}
	if r.Error != "" {
		var known bool
		if c.code, known = message.ErrorCode(r.Error); !known || c.code == 0 {
			p := rest.Refuse("Kafka has no error %s", r.Error)
			p.Allowed = message.ErrorNames()
			return c, p
		}
		c.Error = message.ErrorName(c.code)
	}
	if r.Times == 0 {
		c.Times = 1
	}
	return c, r.checkAct()
}

// checkAct checks when something happens, and what.
func (r Rule) checkAct() error {
	ends := 0
	for _, given := range []bool{r.Error != "", r.Close != "", r.NoAnswer, r.Observe} {
		if given {
			ends++
		}
	}
	late := r.Delay != 0 || r.Jitter != 0 || r.Bandwidth != 0 || r.Throttle != 0
	pattern := len(r.Key) + len(r.Value) + len(r.Contains)
	for _, h := range r.Headers {
		pattern += len(h.Key) + len(h.Value) + 1
	}
	switch {
	case ends == 0 && !late:
		return &rest.Problem{Status: 400, Text: "the rule doesn't say what happens",
			Allowed: []string{"error", "delay", "jitter", "bandwidth", "throttle", "close", "noAnswer", "observe"}}
	case ends > 1 || late && ends > 0 && r.Error == "":
		return rest.Refuse("only one of error, close, noAnswer and observe is possible; " +
			"delay, jitter, bandwidth and throttle go with error only")
	case r.Close != "" && r.Close != Before && r.Close != After:
		return &rest.Problem{Status: 400, Text: "close can't be " + string(r.Close),
			Allowed: []string{string(Before), string(After)}}
	case r.From != "" && r.From != Clients && r.From != Brokers:
		return &rest.Problem{Status: 400, Text: "from can't be " + string(r.From),
			Allowed: []string{string(Clients), string(Brokers)}}
	case min(r.Delay, r.Jitter, r.Throttle) < 0 || max(r.Delay, r.Jitter, r.Throttle) > maxDelay:
		return rest.Refuse("jitter, delay and throttle must be between 0s and %v", maxDelay)
	case r.Bandwidth < 0:
		return rest.Refuse("bandwidth can't be negative")
	case pattern > maxPatternBytes:
		return rest.Refuse("key, value, contains and headers have %d bytes (allowed: %d)", pattern, maxPatternBytes)
	case r.Skip < 0 || r.Times < Always:
		return rest.Refuse("times and skip can't be negative")
	case !(r.Probability >= 0 && r.Probability <= 1):
		return rest.Refuse("probability must be at most 1")
	case r.Partition != nil && r.Topic == "":
		return rest.Refuse("a partition needs its topic")
	}
	return nil
}

// fits returns a problem if requests of the API say nothing about what the rule names.
func (r Rule) fits(api int16) error {
	request := kmsg.RequestForKey(api)
	if v := r.Version; v != nil && (*v < 0 || *v > request.MaxVersion()) && api != int16(kmsg.ApiVersions) {
		return rest.Refuse("%s has no version %d (allowed: 0 to %d)", message.APIName(api), *v, request.MaxVersion())
	}
	if r.ofRecords() && api != int16(kmsg.Produce) {
		return rest.Refuse("key, value, contains and headers are those of records in Produce, not in %s",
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
			return &rest.Problem{Status: 400, Text: message.APIName(api) + " has no " + one.name,
				Allowed: append([]string{"version", "clientId", "broker"}, about...)}
		}
	}
	return nil
}
