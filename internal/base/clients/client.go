package clients

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// maxSoftware limits the libraries and versions that are listed for the connections of one client.
const maxSoftware = 8

// Client is a principal, client ID and host. Its bytes and its throttling are those of about the last minute.
type Client struct {
	Principal string `json:"principal"`
	ClientID  string `json:"clientId"`
	Host      string `json:"host"`
	// Software is that of the open connections, or else of the one that closed last. Old libraries don't name theirs.
	Software    []Software `json:"software"`
	Connections int        `json:"connections"`
	LastSeen    time.Time  `json:"lastSeen"`
	// Bytes is the sum of Topics and OtherTopics.
	Bytes
	// Topics is sorted like the clients. OtherTopics has the bytes of those that exceed a limit.
	Topics      []Topic `json:"topics"`
	OtherTopics Bytes   `json:"otherTopics,omitzero"`
	// ThrottleMillis is the longest throttle time in a response.
	ThrottleMillis int64    `json:"throttleMillis,omitempty"`
	LastFailure    *Failure `json:"lastFailure,omitempty"`
}

// Software is a client library.
type Software struct {
	Name    string `json:"name"`
	Version string `json:"version"`
}

func (s Software) String() string { return s.Name + " " + s.Version }

// Bytes are the sizes of record batches.
type Bytes struct {
	Produced int64 `json:"producedBytes"`
	Fetched  int64 `json:"fetchedBytes"`
}

func (b *Bytes) add(other Bytes) {
	b.Produced += other.Produced
	b.Fetched += other.Fetched
}

// mostFirst orders by the bytes produced, and then by the bytes fetched.
func mostFirst(a, b Bytes) int {
	return cmp.Or(cmp.Compare(b.Produced, a.Produced), cmp.Compare(b.Fetched, a.Fetched))
}

// Topic is a client's traffic in a topic.
type Topic struct {
	Name string `json:"topic"`
	Bytes
}

// Failure is a denial or a failed login. It is immutable.
type Failure struct {
	Time time.Time `json:"time"`

	// Login is the name of the Kafka error of a failed login, or TLSHandshakeFailed. It is empty for a denial.
	Login string `json:"login,omitempty"`
	// Mechanism is the SASL mechanism, if the client has chosen one that the listener has.
	Mechanism string `json:"mechanism,omitempty"`

	// These describe a denial, with the names that the log has. Resource is empty if the caller may not describe it.
	Request      string               `json:"request,omitempty"`
	Operation    kmsg.ACLOperation    `json:"operation,omitempty"`
	ResourceType kmsg.ACLResourceType `json:"resourceType,omitempty"`
	Resource     string               `json:"resource,omitempty"`
}

// TLSHandshakeFailed is a value of Failure.Login. Kafka has no error code for it.
const TLSHandshakeFailed = "TLS_HANDSHAKE_FAILED"

// String describes the failure, without its time.
func (f *Failure) String() string {
	switch f.Login {
	case "":
		return fmt.Sprintf("denied %s on %s", f.Operation, f.deniedResource())
	case kerr.SaslAuthenticationFailed.Message:
		return fmt.Sprintf("login failed: wrong credentials (%s)", f.Mechanism)
	case kerr.UnsupportedSaslMechanism.Message:
		return "login failed: unsupported SASL mechanism"
	case kerr.IllegalSaslState.Message:
		return "login failed: the client doesn't use SASL as the listener requires"
	case TLSHandshakeFailed:
		return "login failed: no TLS handshake"
	}
	return "login failed: " + f.Login
}

func (f *Failure) deniedResource() string {
	kind := strings.ReplaceAll(strings.ToLower(f.ResourceType.String()), "_id", " ID")
	switch {
	case f.ResourceType == kmsg.ACLResourceTypeCluster:
		return "the cluster"
	case f.Resource == "":
		return "a hidden " + kind
	}
	return kind + " " + f.Resource
}

// isAboutTopic reports whether the failure is a denial that names a topic. f may be nil.
func (f *Failure) isAboutTopic(name string) bool {
	return f != nil && f.ResourceType == kmsg.ACLResourceTypeTopic && f.Resource == name
}

// IsProducerOf reports whether the client has produced to a topic, or was last denied that.
func (c *Client) IsProducerOf(topic string) bool {
	if c.LastFailure.isAboutTopic(topic) && c.LastFailure.Operation == kmsg.ACLOperationWrite {
		return true
	}
	return slices.ContainsFunc(c.Topics, func(t Topic) bool { return t.Name == topic && t.Produced > 0 })
}

// sumUp sorts the topics, and computes the totals.
func (c *Client) sumUp() {
	slices.SortFunc(c.Topics, func(a, b Topic) int {
		return cmp.Or(mostFirst(a.Bytes, b.Bytes), cmp.Compare(a.Name, b.Name))
	})
	c.Bytes = c.OtherTopics
	for _, t := range c.Topics {
		c.add(t.Bytes)
	}
}

func shownTime(t time.Time) time.Time { return t.UTC().Truncate(time.Millisecond) }

func (c *Client) noteSeen(t time.Time) {
	if t.After(c.LastSeen) {
		c.LastSeen = shownTime(t)
	}
}

func (c *Client) addSoftware(s Software) {
	at, known := slices.BinarySearchFunc(c.Software, s, func(a, b Software) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Version, b.Version))
	})
	if !known && s != (Software{}) {
		c.Software = slices.Insert(c.Software, at, s)
		c.Software = c.Software[:min(len(c.Software), maxSoftware)]
	}
}

// merge adds what another broker knows about the client.
func (c *Client) merge(other Client) {
	c.mergeSoftware(other)
	c.Connections += other.Connections
	c.noteSeen(other.LastSeen)
	c.ThrottleMillis = max(c.ThrottleMillis, other.ThrottleMillis)
	if f := other.LastFailure; f != nil && (c.LastFailure == nil || f.Time.After(c.LastFailure.Time)) {
		c.LastFailure = f
	}

	c.OtherTopics.add(other.OtherTopics)
	for _, t := range other.Topics {
		if i := slices.IndexFunc(c.Topics, func(own Topic) bool { return own.Name == t.Name }); i >= 0 {
			c.Topics[i].add(t.Bytes)
		} else {
			c.Topics = append(c.Topics, t)
		}
	}
	c.sumUp()
}

// mergeSoftware prefers open connections. A broker that an upgraded client hasn't returned to knows the old version.
func (c *Client) mergeSoftware(other Client) {
	isOpen, otherIsOpen := c.Connections > 0, other.Connections > 0
	switch {
	case isOpen && otherIsOpen:
		for _, s := range other.Software {
			c.addSoftware(s)
		}
	case isOpen:
	case otherIsOpen || other.LastSeen.After(c.LastSeen):
		c.Software = other.Software
	}
}
