package console

import (
	"iter"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/control/journal"
	"github.com/kbroker/kbroker/internal/control/message"
	"github.com/kbroker/kbroker/internal/httpapi/httpauth"
)

const (
	// shownRecords is the maximum number of records shown in a request's detail view.
	shownRecords = 10
	// rowNames is how many topics and groups a request's row lists.
	rowNames = 5
)

// authorizeRequestLog checks access to the request log. The control API must be enabled, and an authenticated caller
// needs the Alter permission on the cluster, because the log shows the activity of all clients.
func (c *call) authorizeRequestLog() error {
	if c.cfg.Journal == nil {
		return statusErrorf(http.StatusNotFound, "requests are only recorded if the control API is enabled (--control=on)")
	}
	if c.caller.IsStored {
		return statusErrorf(http.StatusForbidden, httpauth.NotForStoredUsers)
	}
	if c.caller.LoggedIn {
		return c.authorizeCluster(kmsg.ACLOperationAlter)
	}
	return nil
}

func (c *call) requests(f journal.Filter) (iter.Seq[journal.Entry], error) {
	if err := c.authorizeRequestLog(); err != nil {
		return nil, err
	}
	c.cfg.Journal.RecordAll()
	return c.loggedRequests(f)
}

// loggedRequests is like requests, but neither checks access nor starts the recording of Produce and Fetch requests.
func (c *call) loggedRequests(f journal.Filter) (iter.Seq[journal.Entry], error) {
	img := c.Image()
	return c.cfg.Journal.LatestFirst(f, journal.View{TopicNames: func(id [16]byte) string {
		if t := img.TopicByID(id); t != nil {
			return t.Name
		}
		return ""
	}})
}

type requestRow struct {
	journal.Request
	Topics []string `json:"topics"`
	Groups []string `json:"groups"`
	// Pending is set if the row may still change. The page then asks for it again.
	Pending bool `json:"pending,omitempty"`
}

func describeRequest(e journal.Entry, records int) requestRow {
	row := requestRow{Pending: e.Pending(), Topics: []string{}, Groups: []string{}}
	row.Request = e.Show(records) // after Pending, so that a row that isn't pending is final
	note := func(names *[]string, name string) {
		if name != "" && len(*names) < rowNames && !slices.Contains(*names, name) {
			*names = append(*names, name)
		}
	}
	for _, r := range e.Rows() {
		note(&row.Topics, r.Topic)
		note(&row.Groups, r.Group)
	}
	return row
}

// isPolling reports whether a request is of a kind that clients send continuously, even when they are idle.
func isPolling(e journal.Entry) bool {
	return e.Frequent && e.Key != int16(kmsg.Produce) && e.Key != int16(kmsg.ShareAcknowledge)
}

// listRequests returns the latest requests with numbers between the "after" and "before" parameters, without their
// bodies. Fetches and heartbeats that have neither failed nor been slowed are omitted unless the "polls" or "api"
// parameter is set.
func (c *call) listRequests() (any, error) {
	f := journal.Filter{API: c.query.Get("api"), ClientID: c.query.Get("client"), Topic: c.query.Get("topic"),
		Group: c.query.Get("group")}
	entries, err := c.requests(f)
	if err != nil {
		return nil, err
	}
	after, _ := strconv.ParseUint(c.query.Get("after"), 10, 64)
	before, _ := strconv.ParseUint(c.query.Get("before"), 10, 64)
	words, failedOnly, withPolls := c.search(), c.query.Get("failed") != "", c.query.Get("polls") != "" || f.API != ""

	found := struct {
		Rows []requestRow `json:"rows"`
		// More is set if there are older requests. Newest is the number of the latest request in the request log.
		More    bool   `json:"more"`
		Newest  uint64 `json:"newest"`
		Session string `json:"session"`
		// Unrecorded lists the APIs whose earlier requests are missing.
		Unrecorded []string `json:"unrecorded,omitempty"`
	}{Rows: []requestRow{}, Newest: after, Session: c.id, Unrecorded: c.cfg.Journal.Unrecorded()}
	for e := range entries {
		found.Newest = max(found.Newest, e.Number)
		if e.Number <= after || c.ctx.Err() != nil {
			break
		}
		tooNew := before > 0 && e.Number >= before
		if tooNew || !e.Matches() {
			continue
		}
		onlyIfFailed := failedOnly || (isPolling(e) && !withPolls && !e.Slowed())
		if onlyIfFailed && !e.Failed() {
			continue
		}

		row := describeRequest(e, 0)
		if len(words) > 0 && !words.matches(row.API, row.ClientID, row.User, row.Address, strings.Join(row.Errors, " "),
			strings.Join(row.Effects, " "), string(row.Request.Request), string(row.Response)) {
			continue
		}
		found.More = len(found.Rows) == pageRows
		if found.More {
			break
		}
		row.Request.Request, row.Response = nil, nil
		found.Rows = append(found.Rows, row)
	}
	return found, nil
}

// reviseRequests returns the rows of up to a page of requests again, by their numbers.
func (c *call) reviseRequests() (any, error) {
	entries, err := c.requests(journal.Filter{})
	if err != nil {
		return nil, err
	}
	wanted := map[uint64]bool{}
	for _, given := range c.query["number"] {
		number, err := strconv.ParseUint(given, 10, 64)
		if err != nil || len(wanted) == pageRows {
			return nil, invalid("number must be a non-negative integer, and be given at most %d times", pageRows)
		}
		wanted[number] = true
	}

	rows := []requestRow{}
	for e := range entries {
		if wanted[e.Number] {
			row := describeRequest(e, 0)
			row.Request.Request, row.Response = nil, nil
			rows = append(rows, row)
		}
	}
	return rows, nil
}

func (c *call) showRequest() (any, error) {
	entries, err := c.requests(journal.Filter{})
	if err != nil {
		return nil, err
	}
	number, err := c.number("number", 64)
	if err != nil {
		return nil, err
	}
	for e := range entries {
		if e.Number != uint64(number) {
			continue
		}
		row := describeRequest(e, shownRecords)
		explained := []errorDescription{}
		for _, name := range row.Errors {
			explained = append(explained, explain(name))
		}
		return struct {
			requestRow
			Explained []errorDescription `json:"explained"`
			// About lists the fields that a fault injection rule can match on for this API.
			About []string `json:"about"`
		}{row, explained, append([]string{}, message.About(kmsg.RequestForKey(e.Key))...)}, nil
	}
	return nil, statusErrorf(http.StatusNotFound,
		"request %d is no longer available: the request log keeps only recent requests", number)
}

// formChoices returns the API names and errors that the user can choose from in the console's forms.
func (c *call) formChoices() (any, error) {
	var errors []errorDescription
	for _, name := range message.ErrorNames() {
		errors = append(errors, explain(name))
	}
	return map[string]any{"apis": message.APINames(), "errors": errors}, nil
}
