package journal

import (
	"cmp"
	"context"
	"slices"

	"github.com/kbroker/kbroker/internal/control/message"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// View describes how requests are shown.
type View struct {
	// TopicNames finds the names of topics that exist.
	TopicNames TopicNames
	// Records is how many records are shown for each request and response.
	Records int
}

// names returns a TopicNames that also resolves deleted topics.
func (j *Journal) names(v View) TopicNames {
	return func(id [16]byte) string {
		if v.TopicNames != nil {
			if name := v.TopicNames(id); name != "" {
				return name
			}
		}
		return j.oldName(id)
	}
}

// List is the result of a query for requests.
type List struct {
	Requests []Request `json:"requests"`
	Gone     uint64    `json:"gone" jsonschema:"number of older requests, of any API, that were evicted from the request log"`
	Missed   []string  `json:"missed,omitempty" jsonschema:"APIs whose earlier requests are missing from the list. Produce, Fetch, ShareFetch and ShareAcknowledge are recorded only after the request log is first queried or cleared"`
}

// List returns up to limit of the latest matching requests, oldest first.
func (j *Journal) List(f Filter, v View, limit int) (List, error) {
	checked, err := checkFilter(f, j.names(v))
	if err != nil {
		return List{}, err
	}
	j.RecordAll()
	missed := j.missed(checked)
	if checked.api != nil && missed != nil {
		return List{}, incomplete(missed)
	}
	entries, evicted := j.read(new(reader))
	all := []Request{}
	for _, e := range slices.Backward(entries) {
		if len(all) == limit {
			break
		}
		if checked.matches(e) {
			all = append(all, e.show(checked.names, v.Records))
		}
	}
	slices.Reverse(all)
	return List{all, evicted, missed}, nil
}

// Counter counts requests. Only one goroutine may use it.
type Counter struct {
	j       *Journal
	filter  *filter
	at      reader
	n       int
	evicted uint64
}

// Counter returns a counter of matching requests, including those that are already in the journal.
func (j *Journal) Counter(f Filter, v View) (*Counter, error) {
	checked, err := checkFilter(f, j.names(v))
	if err != nil {
		return nil, err
	}
	j.RecordAll()
	if missed := j.missed(checked); missed != nil {
		return nil, incomplete(missed)
	}
	return &Counter{j: j, filter: checked}, nil
}

// Count returns how many requests match so far. It scans only the requests added since the last call.
func (c *Counter) Count() int {
	entries, evicted := c.j.read(&c.at)
	c.evicted += evicted
	for _, e := range entries {
		if c.filter.matches(e) {
			c.n++
		}
	}
	return c.n
}

// Gone returns how many requests of any kind were evicted before Count could inspect them.
func (c *Counter) Gone() uint64 { return c.evicted }

// Await waits until Count returns at least n. It returns false if ctx is done first.
func (c *Counter) Await(ctx context.Context, n int) bool {
	woken := make(chan struct{}, 1)
	defer c.j.Watch(woken)()
	for c.Count() < n {
		select {
		case <-woken:
		case <-ctx.Done():
			return c.Count() >= n
		}
	}
	return true
}

// Tail calls the function "each" for every matching request that completes from now on, until ctx is done or that
// function returns an error. It calls the function "begin" first, once the subscription is in place and no later
// request can be missed. If requests arrive faster than the callback handles them, old requests are evicted. In that
// case, "each" is called with a nil request and the number of evicted requests, of any API.
func (j *Journal) Tail(ctx context.Context, f Filter, v View, begin func() error,
	each func(r *Request, evicted uint64) error) error {
	checked, err := checkFilter(f, j.names(v))
	if err != nil {
		return err
	}
	j.RecordAll()
	var at reader
	j.read(&at)
	woken := make(chan struct{}, 1)
	defer j.Watch(woken)()
	if err := begin(); err != nil {
		return err
	}
	for {
		entries, evicted := j.read(&at)
		if evicted > 0 {
			if err := each(nil, evicted); err != nil {
				return err
			}
		}
		for _, e := range entries {
			if !checked.matches(e) {
				continue
			}
			r := e.show(checked.names, v.Records)
			if err := each(&r, 0); err != nil {
				return err
			}
		}
		select {
		case <-woken:
		case <-ctx.Done():
			return nil
		}
	}
}

// HasClient reports whether a client with this ID is connected.
func (j *Journal) HasClient(id string) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, c := range j.clients {
		if c.id == id {
			return true
		}
	}
	return false
}

// Client is a client that is connected.
type Client struct {
	ClientID  string   `json:"clientId"`
	Software  string   `json:"software,omitempty" jsonschema:"the client's software name"`
	Version   string   `json:"version,omitempty" jsonschema:"the client's software version"`
	User      string   `json:"user,omitempty"`
	Addresses []string `json:"addresses" jsonschema:"its connections' addresses, as HOST:PORT"`
	APIs      []string `json:"apis" jsonschema:"the APIs that it called, latest first"`
	Groups    []string `json:"groups" jsonschema:"the groups that it was recently a member of"`
}

// memberAPIs lists the APIs that group members call.
var memberAPIs = map[int16]bool{
	int16(kmsg.JoinGroup): true, int16(kmsg.SyncGroup): true, int16(kmsg.Heartbeat): true, int16(kmsg.OffsetCommit): true,
	int16(kmsg.ConsumerGroupHeartbeat): true, int16(kmsg.ShareGroupHeartbeat): true, int16(kmsg.ShareFetch): true,
	int16(kmsg.StreamsGroupHeartbeat): true,
}

// maxAPIs is how many APIs are listed for each client.
const maxAPIs = 10

// Clients lists the connected clients. Connections with the same client ID, software, user and host count as one
// client. A client's APIs are taken from the journal.
func (j *Journal) Clients() []Client {
	entries, _ := j.read(new(reader))
	type identity struct{ id, software, version, user, host string }
	identify := func(c *client) identity {
		return identity{c.id, c.software.Name, c.software.Version, c.user(), c.host()}
	}
	found := map[identity]*Client{}
	j.mu.Lock()
	for _, c := range j.clients {
		is := identify(c)
		if found[is] == nil {
			found[is] = &Client{ClientID: c.id, Software: c.software.Name, Version: c.software.Version, User: c.user(),
				APIs: []string{}, Groups: []string{}}
		}
		found[is].Addresses = append(found[is].Addresses, c.address)
	}
	j.mu.Unlock()
	for _, e := range slices.Backward(entries) {
		c := found[identify(e.client)]
		if c == nil {
			continue
		}
		if api := message.APIName(e.key); len(c.APIs) < maxAPIs && !slices.Contains(c.APIs, api) {
			c.APIs = append(c.APIs, api)
		}
		if !memberAPIs[e.key] {
			continue
		}
		for _, row := range rowsOf(e.decodeRequest()) {
			if row.Group != "" && !slices.Contains(c.Groups, row.Group) {
				c.Groups = append(c.Groups, row.Group)
			}
		}
	}
	all := []Client{}
	for _, c := range found {
		slices.Sort(c.Addresses)
		slices.Sort(c.Groups)
		all = append(all, *c)
	}
	slices.SortFunc(all, func(a, b Client) int {
		return cmp.Or(cmp.Compare(a.ClientID, b.ClientID), cmp.Compare(a.Addresses[0], b.Addresses[0]))
	})
	return all
}
