package clients

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/base/text"
)

// List has the clients of one broker, or of several.
type List struct {
	Clients []Client `json:"clients"`
	// OmittedRows counts the rows that didn't fit into the brokers' responses. They are those that sort last.
	OmittedRows int `json:"omittedRows,omitempty"`
	// OmittedBytes is set if traffic is missing because its topics aren't known, and may be hidden or not asked for.
	OmittedBytes bool `json:"omittedBytes,omitempty"`
}

// Caller is whoever asks for a list.
type Caller struct {
	MayDescribe func(kind kmsg.ACLResourceType, name string) bool
	// Topics returns the names of all topics.
	Topics func() []string
}

// Restrict hides the resources that a caller may not describe: their bytes, also in the totals, and their names in
// denials.
func (l *List) Restrict(caller Caller) {
	allowed := map[string]bool{}
	isHidden := func(topic string) bool {
		may, known := allowed[topic]
		if !known {
			may = caller.MayDescribe(kmsg.ACLResourceTypeTopic, topic)
			allowed[topic] = may
		}
		return !may
	}
	if l.hasOtherTopics() && slices.ContainsFunc(caller.Topics(), isHidden) {
		l.dropOtherTopics()
	}

	for i := range l.Clients {
		c := &l.Clients[i]
		c.Topics = slices.DeleteFunc(c.Topics, func(t Topic) bool { return isHidden(t.Name) })
		c.sumUp()

		if f := c.LastFailure; f != nil && f.Resource != "" && !caller.MayDescribe(f.ResourceType, f.Resource) {
			nameless := *f
			nameless.Resource = ""
			c.LastFailure = &nameless
		}
	}
	l.sort() // the order would reveal the hidden bytes
}

// KeepTopic reduces the list to one topic: to its bytes, and to the clients that have some or were last denied it.
func (l *List) KeepTopic(name string) {
	l.dropOtherTopics()
	for i := range l.Clients {
		c := &l.Clients[i]
		c.Topics = slices.DeleteFunc(c.Topics, func(t Topic) bool { return t.Name != name })
		c.sumUp()
	}
	l.Clients = slices.DeleteFunc(l.Clients, func(c Client) bool {
		return len(c.Topics) == 0 && !c.LastFailure.isAboutTopic(name)
	})
	l.sort()
}

func (l *List) hasOtherTopics() bool {
	return slices.ContainsFunc(l.Clients, func(c Client) bool { return c.OtherTopics != Bytes{} })
}

// dropOtherTopics removes the bytes whose topics aren't known. The caller computes the totals again.
func (l *List) dropOtherTopics() {
	l.OmittedBytes = l.OmittedBytes || l.hasOtherTopics()
	for i := range l.Clients {
		l.Clients[i].OtherTopics = Bytes{}
	}
}

// sort orders the clients by their bytes. Of those without any, the latest failures come first, and departed clients
// last.
func (l *List) sort() {
	failedAt := func(c *Client) (t time.Time) {
		if c.LastFailure != nil {
			t = c.LastFailure.Time
		}
		return t
	}
	slices.SortFunc(l.Clients, func(a, b Client) int {
		if order := mostFirst(a.Bytes, b.Bytes); order != 0 {
			return order
		}
		return cmp.Or(failedAt(&b).Compare(failedAt(&a)), cmp.Compare(min(b.Connections, 1), min(a.Connections, 1)),
			cmp.Compare(a.Principal, b.Principal), cmp.Compare(a.ClientID, b.ClientID), cmp.Compare(a.Host, b.Host))
	})
}

// merge returns the sorted list of a cluster. It takes over the brokers' lists.
func merge(lists []List) List {
	longest := 0
	for _, l := range lists {
		longest = max(longest, len(l.Clients))
	}
	merged := List{Clients: make([]Client, 0, longest)}
	index := make(map[[3]string]int, longest)
	for _, l := range lists {
		merged.OmittedRows += l.OmittedRows
		merged.OmittedBytes = merged.OmittedBytes || l.OmittedBytes
		for _, c := range l.Clients {
			key := [3]string{c.Principal, c.ClientID, c.Host}
			if i, known := index[key]; known {
				merged.Clients[i].merge(c)
				continue
			}
			index[key] = len(merged.Clients)
			merged.Clients = append(merged.Clients, c)
		}
	}
	merged.sort()
	return merged
}

// Omissions says what the list omits because of limits, in sentences.
func (l *List) Omissions() (sentences []string) {
	if l.OmittedRows > 0 {
		sentences = append(sentences, fmt.Sprintf("The brokers omitted %s with the least traffic, to limit their "+
			"responses to %d MiB each. Asking for one topic makes the list shorter.", text.Counted(l.OmittedRows, "row"),
			maxResponseBytes>>20))
	}
	if l.OmittedBytes {
		sentences = append(sentences, fmt.Sprintf("Some traffic is missing, because a broker tells apart at most %d pairs "+
			"of a client and a topic, and reports %d topics of each client.", maxPairs, maxResponseTopics))
	}
	return sentences
}
