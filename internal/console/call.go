package console

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"mime"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/httpjson"
	"github.com/kbroker/kbroker/internal/control/rest"
	"github.com/kbroker/kbroker/internal/httpapi/httpauth"
	"github.com/kbroker/kbroker/internal/registry/serde"
)

const (
	// callTimeout bounds every call except downloads.
	callTimeout = 30 * time.Second
	// maxBodyBytes limits the size of a request body.
	maxBodyBytes = 16 << 20
	// pageRows is the number of rows per page of a list.
	pageRows = 50
	// maxReaders limits the number of calls that read records concurrently. Further calls wait for up to readerWait.
	maxReaders = 8
	readerWait = 5 * time.Second
)

// call is one HTTP request from the browser to the console's API.
type call struct {
	*session
	cfg     *Config
	readers chan struct{}
	ctx     context.Context
	caller  httpauth.Caller
	query   url.Values
	w       http.ResponseWriter
	r       *http.Request
	// codec is nil without a schema registry.
	codec *serde.Codec
}

// problem is an error with its HTTP status.
type problem struct {
	status int
	text   string
}

func (p *problem) Error() string { return p.text }

func statusErrorf(status int, format string, args ...any) error {
	return &problem{status, fmt.Sprintf(format, args...)}
}

func invalid(format string, args ...any) error {
	return statusErrorf(http.StatusBadRequest, format, args...)
}

// errNotReady is returned with status 503, which makes the page wait and retry.
var errNotReady = errors.New("the broker is not ready")

// written is the result type of a call that has written the HTTP response itself.
type written struct{}

// done is the result of a call that has nothing to return. It is sent as an empty JSON object.
type done struct{}

// serveJSON serves the result of f as JSON, and its error as {"error": "..."}.
func (c *Console) serveJSON(f func(*call) (any, error)) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), callTimeout)
		defer cancel()
		var result any
		err := errNotReady
		if s := c.currentSession(); s != nil {
			result, err = f(&call{session: s, cfg: &c.cfg, readers: c.readers, ctx: ctx, caller: httpauth.CallerOf(ctx),
				query: r.URL.Query(), w: w, r: r, codec: c.newCodec()})
			if err != nil && statusOf(err) == http.StatusBadGateway && s.Context().Err() != nil {
				// The broker was reset or stopped.
				err = fmt.Errorf("%w: %w", errNotReady, err)
			}
		}
		if _, is := result.(written); is {
			return
		}
		if err != nil {
			httpjson.WriteError(w, statusOf(err), err.Error())
			return
		}
		httpjson.Write(w, http.StatusOK, result)
	})
}

func statusOf(err error) int {
	if errors.Is(err, errNotReady) {
		return http.StatusServiceUnavailable
	}
	if p, ok := errors.AsType[*problem](err); ok {
		return p.status
	}
	if p, ok := errors.AsType[*rest.Problem](err); ok {
		return p.Status
	}
	return http.StatusBadGateway // a broker did not respond
}

// requireWrites wraps a call that makes changes. It rejects the call unless the console is allowed to write and the
// request is JSON.
func (c *Console) requireWrites(f func(*call) (any, error)) func(*call) (any, error) {
	return func(call *call) (any, error) {
		if !c.cfg.Writes {
			return nil, statusErrorf(http.StatusForbidden,
				"the console is read-only; start the broker with --ui write to allow changes")
		}
		// Requiring JSON prevents CSRF: a cross-site form cannot send this content type, and a cross-site script would need a
		// CORS preflight.
		if kind, _, _ := mime.ParseMediaType(call.r.Header.Get("Content-Type")); kind != "application/json" {
			return nil, statusErrorf(http.StatusUnsupportedMediaType,
				"requests that make changes must have the header Content-Type: application/json")
		}
		defer call.groups.invalidate()
		return f(call)
	}
}

// limitReaders wraps a call that holds record batches in memory, so that at most maxReaders such calls run at a time.
func limitReaders(f func(*call) (any, error)) func(*call) (any, error) {
	return func(c *call) (any, error) {
		wait, cancel := context.WithTimeout(c.ctx, readerWait)
		defer cancel()
		select {
		case c.readers <- struct{}{}:
			defer func() { <-c.readers }()
			return f(c)
		case <-wait.Done():
			return nil, statusErrorf(http.StatusTooManyRequests,
				"%d searches and downloads are already running; try again later", maxReaders)
		}
	}
}

// body decodes the request's JSON body.
func (c *call) body(into any) error {
	d := json.NewDecoder(http.MaxBytesReader(c.w, c.r.Body, maxBodyBytes))
	d.DisallowUnknownFields()
	err := d.Decode(into)
	if _, large := errors.AsType[*http.MaxBytesError](err); large {
		return statusErrorf(http.StatusRequestEntityTooLarge, "the request is larger than the console's limit of %d MiB",
			maxBodyBytes>>20)
	}
	if err != nil {
		return invalid("invalid JSON request body: %v", err)
	}
	return nil
}

// number reads a parameter that must be a non-negative integer.
func (c *call) number(name string, bits int) (int64, error) {
	n, err := strconv.ParseInt(strings.TrimSpace(c.query.Get(name)), 10, bits)
	if err != nil || n < 0 {
		return 0, invalid("%s must be a non-negative integer, not %q", name, c.query.Get(name))
	}
	return n, nil
}

// list is one page of rows.
type list[T any] struct {
	Rows []T `json:"rows"`
	// Total is the number of matching rows. Skip is the number of matching rows before this page.
	Total int `json:"total"`
	Skip  int `json:"skip"`
	// Problems has an error message for each broker whose rows are missing because it did not respond.
	Problems []string `json:"problems,omitempty"`
}

// pageOf returns the page selected by the "skip" parameter, or the last page if "skip" is beyond the end of the list.
func pageOf[T any](c *call, all []T) list[T] {
	skip, _ := strconv.Atoi(c.query.Get("skip"))
	skip = max(0, min(skip, (len(all)-1)/pageRows*pageRows))
	return list[T]{Rows: append([]T{}, all[skip:min(len(all), skip+pageRows)]...), Total: len(all), Skip: skip}
}

// search holds the lowercase words of a search field.
type search []string

func (c *call) search() search { return strings.Fields(strings.ToLower(c.query.Get("q"))) }

// matches reports whether every search word occurs in at least one of the texts.
func (s search) matches(texts ...string) bool {
words:
	for _, word := range s {
		for _, text := range texts {
			if strings.Contains(strings.ToLower(text), word) {
				continue words
			}
		}
		return false
	}
	return true
}

const (
	onTopic = kmsg.ACLResourceTypeTopic
	onGroup = kmsg.ACLResourceTypeGroup
)

// authorize returns an error, and logs a denial, unless the caller may perform op on a resource.
func (c *call) authorize(op kmsg.ACLOperation, kind kmsg.ACLResourceType, name string) error {
	if c.caller.Authorize(op, kind, name) {
		return nil
	}
	return statusErrorf(http.StatusForbidden, "%s does not have the %s permission on %s %s", c.caller.Session.Principal,
		op, strings.ToLower(kind.String()), name)
}

func (c *call) authorizeCluster(op kmsg.ACLOperation) error {
	if c.caller.AuthorizeOnCluster(op) {
		return nil
	}
	return statusErrorf(http.StatusForbidden, "%s does not have the %s permission on the cluster",
		c.caller.Session.Principal, op)
}

// canDescribe reports whether the caller may describe a topic or group.
func (c *call) canDescribe(kind kmsg.ACLResourceType, name string) bool {
	return c.caller.May(kmsg.ACLOperationDescribe, kind, name)
}

// topic returns the topic given by the "topic" parameter, if the caller may perform op on it.
func (c *call) topic(op kmsg.ACLOperation) (*metadata.TopicInfo, error) {
	return c.topicNamed(op, c.query.Get("topic"))
}

// topicNamed looks up a topic. It checks the permission first, so that unauthorized callers cannot tell whether the
// topic exists.
func (c *call) topicNamed(op kmsg.ACLOperation, name string) (*metadata.TopicInfo, error) {
	if err := c.authorize(op, onTopic, name); err != nil {
		return nil, err
	}
	if t := c.Image().Topic(name); t != nil {
		return t, nil
	}
	return nil, statusErrorf(http.StatusNotFound, "topic %s does not exist", name)
}

// partitions returns the partition of t given by the "partition" parameter, or all partitions if it is absent.
func (c *call) partitions(t *metadata.TopicInfo) ([]partitionID, error) {
	if c.query.Get("partition") == "" {
		return partitionsOf(t), nil
	}
	n, err := c.number("partition", 32)
	if err != nil {
		return nil, err
	}
	id, err := partitionOf(t, int32(n))
	return []partitionID{id}, err
}

func partitionOf(t *metadata.TopicInfo, n int32) (partitionID, error) {
	if n < 0 || int(n) >= len(t.Partitions) {
		return partitionID{}, statusErrorf(http.StatusNotFound, "topic %s has no partition %d; its partitions are 0 to %d",
			t.Name, n,
			len(t.Partitions)-1)
	}
	return partitionID{t.Name, n}, nil
}
