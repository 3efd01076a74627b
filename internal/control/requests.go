package control

import (
	"context"
	"fmt"
	"time"

	"github.com/kbroker/kbroker/internal/control/journal"
	"github.com/kbroker/kbroker/internal/control/rest"
)

func (c *Control) requestRoutes() []rest.Route {
	return []rest.Route{
		rest.WithEvents(rest.Call("GET", "/requests", "Lists recent client requests with their responses, oldest first. "+
			"With 'Accept: text/event-stream', streams subsequent requests as events named request.",
			c.ListRequests), c.streamRequests),
		rest.Call("GET", "/requests/count", "Counts recent client requests, or waits until the count reaches atLeast.",
			c.CountRequests),
		rest.Call("DELETE", "/requests",
			"Clears the request log and starts recording all APIs. Call it before sending Produce or Fetch requests that you want to count.",
			c.ClearRequests),
		rest.Call("GET", "/clients", "Lists the connected clients.", c.listClients),
	}
}

// Journal returns the request log.
func (c *Control) Journal() *journal.Journal { return c.cfg.Journal }

// defaultRequests is how many requests ListRequests returns by default.
const defaultRequests = 1000

// maxShownRecords limits RequestQuery.Records.
const maxShownRecords = 1000

// RequestQuery selects requests, and how much of each to show.
type RequestQuery struct {
	journal.Filter
	Limit   int `json:"limit,omitempty" jsonschema:"maximum number of requests to return, counting from the latest; 1000 by default"`
	Records int `json:"records,omitempty" jsonschema:"number of records to show per request and response, at most 1000; the records of large batches are omitted"`
}

// RequestCount is the result of CountRequests.
type RequestCount struct {
	Count int    `json:"count"`
	Gone  uint64 `json:"gone" jsonschema:"number of older requests, of any API, that were evicted from the request log and aren't counted"`
}

// ListRequests returns the last requests that match.
func (c *Control) ListRequests(_ context.Context, q RequestQuery) (journal.List, error) {
	if err := q.check(); err != nil {
		return journal.List{}, err
	}
	if q.Limit == 0 {
		q.Limit = defaultRequests
	}
	return c.cfg.Journal.List(q.Filter, c.journalView(q.Records), q.Limit)
}

func (q RequestQuery) check() error {
	if q.Limit < 0 || q.Records < 0 || q.Records > maxShownRecords {
		return rest.BadRequest("limit and records must not be negative, and records must be at most %d", maxShownRecords)
	}
	return nil
}

// CountQuery selects the requests to count.
type CountQuery struct {
	journal.Filter
	AtLeast int           `json:"atLeast,omitempty" jsonschema:"waits until this many requests match"`
	Timeout time.Duration `json:"timeout,omitempty" jsonschema:"how long to wait; 10s by default, 0 doesn't wait"`
}

// CountRequests counts the matching requests, and waits until the count reaches q.AtLeast. After a timeout, the error
// is a *rest.Problem with status 504, whose State is a RequestCount.
func (c *Control) CountRequests(ctx context.Context, q CountQuery) (RequestCount, error) {
	counter, err := c.cfg.Journal.Counter(q.Filter, c.journalView(0))
	if err != nil {
		return RequestCount{}, err
	}
	limited, cancel := context.WithTimeout(ctx, timeoutOf(q.Timeout))
	defer cancel()
	enough := counter.Await(limited, q.AtLeast)
	is := RequestCount{counter.Count(), counter.Gone()}
	if !enough {
		return is, timeoutProblem(ctx, q.Timeout, fmt.Sprintf("%d of %d requests", is.Count, q.AtLeast), is)
	}
	return is, nil
}

// ClearRequests clears the request log. From then on, all requests are recorded.
func (c *Control) ClearRequests(context.Context, rest.Nothing) (rest.Nothing, error) {
	c.cfg.Journal.RecordAll()
	c.cfg.Journal.Clear()
	return rest.Nothing{}, nil
}

// listClients lists the clients that are connected.
func (c *Control) listClients(context.Context, rest.Nothing) ([]journal.Client, error) {
	return c.cfg.Journal.Clients(), nil
}

// missed is the data of an event that reports skipped requests.
type missed struct {
	Count uint64 `json:"count"`
}

func (c *Control) streamRequests(ctx context.Context, q RequestQuery, send rest.Send) error {
	if err := q.check(); err != nil {
		return err
	}
	return c.cfg.Journal.Tail(ctx, q.Filter, c.journalView(q.Records), func() error { return send("", nil) },
		func(r *journal.Request, gone uint64) error {
			if r == nil {
				return send("gone", missed{gone})
			}
			return send("request", *r)
		})
}

func (c *Control) journalView(records int) journal.View {
	return journal.View{Records: records, TopicNames: func(id [16]byte) string {
		for _, b := range c.cfg.Brokers() {
			if t := b.Node().Image().TopicByID(id); t != nil {
				return t.Name
			}
		}
		return ""
	}}
}
