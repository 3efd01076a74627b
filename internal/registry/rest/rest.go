// Package rest serves the schema registry over HTTP, with the routes, JSON objects and error codes of Confluent's
// registry.
//
// routes.go lists the routes. A subject may contain any character, so a path is split at its slashes before it is
// percent-decoded. Do not put a Handler behind an http.ServeMux, which would rewrite paths that contain "//" or "..".
// Every error is a JSON object with error_code and message.
package rest

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/kbroker/kbroker/internal/registry"
	"github.com/kbroker/kbroker/internal/registry/catalog"
)

const (
	// maxBodyBytes is the maximum size of a request body. It is large enough for the largest allowed schema.
	maxBodyBytes = 10 << 20
	// bodyBudget bounds the total body size of all requests in progress. Each request counts as at least minBodyBytes,
	// which bounds how many schemas are parsed concurrently.
	bodyBudget, minBodyBytes = 128 << 20, 256 << 10
	// budgetTimeout is how long a request waits for its share of bodyBudget.
	budgetTimeout = 5 * time.Second
	// maxRequestID is the maximum length of an X-Request-ID header that is copied to the response.
	maxRequestID = 256
)

// The media types of requests and responses.
const (
	versionedType   = "application/vnd.schemaregistry.v1+json"
	unversionedType = "application/vnd.schemaregistry+json"
	jsonType        = "application/json"
	bytesType       = "application/octet-stream"
)

// Config configures a Handler.
type Config struct {
	Registry *registry.Registry
	// Permissions returns the permissions of a request's caller.
	Permissions func(*http.Request) registry.Permissions
	// Version is the broker's version.
	Version string
}

// Handler serves the registry's routes.
type Handler struct {
	cfg    Config
	routes func() []route
	bodies *semaphore.Weighted
	// rejected is nil until OnRejectedSchema is called.
	rejected atomic.Pointer[func(subject, reason string)]

	mu          sync.Mutex
	errorCounts map[catalog.Code]uint64
}

// New creates a Handler.
func New(cfg Config) *Handler {
	return &Handler{cfg: cfg, routes: sync.OnceValue(routes), bodies: semaphore.NewWeighted(bodyBudget),
		errorCounts: map[catalog.Code]uint64{}}
}

// OnRejectedSchema sets a function that is called with each registration that fails, before the response is sent.
func (h *Handler) OnRejectedSchema(report func(subject, reason string)) { h.rejected.Store(&report) }

// ErrorCounts counts error responses by error code.
func (h *Handler) ErrorCounts() map[catalog.Code]uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return maps.Clone(h.errorCounts)
}

// Reject writes the response to a request that fails authentication or authorization.
func (h *Handler) Reject(w http.ResponseWriter, status int, reason string) {
	h.writeResponse(w, versionedType, nil, &catalog.Error{Code: catalog.Code(status), Message: reason})
}

// rawBody is a response body that is sent unchanged.
type rawBody string

// noContent is a response without a body.
type noContent struct{}

func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	id := r.Header.Get("X-Request-ID")
	if id == "" || len(id) > maxRequestID {
		var random catalog.GUID
		_, _ = rand.Read(random[:]) // rand.Read never fails
		id = random.String()
	}
	w.Header().Set("X-Request-ID", id)
	mediaType, acceptable := negotiate(r.Header.Values("Accept"))
	result, err := h.serve(w.Header(), r, acceptable)
	h.writeResponse(w, mediaType, result, err)
}

func (h *Handler) serve(header http.Header, r *http.Request, acceptable bool) (any, error) {
	q := &request{Handler: h, http: r.WithContext(registry.ForClient(r.Context())), query: r.URL.Query(),
		context: catalog.DefaultContext}
	found, allowed := q.match(h.routes())
	switch {
	case allowed == nil:
		return nil, statusError(http.StatusNotFound)
	case found == nil:
		header.Set("Allow", strings.Join(allowed, ", "))
		if r.Method == http.MethodOptions {
			return rawBody(""), nil
		}
		return nil, statusError(http.StatusMethodNotAllowed)
	case !acceptable:
		return nil, statusError(http.StatusNotAcceptable)
	}
	if r.Method == http.MethodPost || r.Method == http.MethodPut {
		release, err := h.admitBody(r)
		if err != nil {
			return nil, err
		}
		defer release()
	}
	return found.handle(q)
}

// admitBody checks a body's type and size, and waits until the body fits into bodyBudget.
func (h *Handler) admitBody(r *http.Request) (release func(), err error) {
	switch mediaType(r.Header.Get("Content-Type")) {
	case "", versionedType, unversionedType, jsonType, bytesType:
	default:
		return nil, catalog.Errorf(http.StatusUnsupportedMediaType, "HTTP 415 Unsupported Media Type: send the header "+
			"Content-Type: %s", jsonType)
	}
	weight := max(r.ContentLength, minBodyBytes)
	if r.ContentLength > maxBodyBytes {
		return nil, bodyTooLarge()
	} else if r.ContentLength < 0 {
		weight = maxBodyBytes
	}
	if !h.bodies.TryAcquire(weight) {
		ctx, cancel := context.WithTimeout(r.Context(), budgetTimeout)
		defer cancel()
		if h.bodies.Acquire(ctx, weight) != nil {
			return nil, catalog.Errorf(http.StatusServiceUnavailable, "Too many concurrent requests. Try again later")
		}
	}
	return func() { h.bodies.Release(weight) }, nil
}

func bodyTooLarge() error {
	return catalog.Errorf(catalog.TooLarge, "The request is larger than the limit of %d MiB", maxBodyBytes>>20)
}

func statusError(status int) error {
	return catalog.Errorf(catalog.Code(status), "HTTP %d %s", status, http.StatusText(status))
}

func (h *Handler) writeResponse(w http.ResponseWriter, mediaType string, result any, err error) {
	status := http.StatusOK
	if err != nil {
		rejection, ok := errors.AsType[*catalog.Error](err)
		if !ok {
			rejection = &catalog.Error{Code: http.StatusInternalServerError, Message: err.Error()}
		}
		h.mu.Lock()
		h.errorCounts[rejection.Code]++
		h.mu.Unlock()
		status, result = rejection.Code.Status(), rejection
	}
	if _, empty := result.(noContent); empty {
		w.WriteHeader(http.StatusNoContent)
		return
	}
	w.Header().Set("Content-Type", mediaType)
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	if text, ok := result.(rawBody); ok {
		_, _ = io.WriteString(w, string(text)) // fails if the client has disconnected
		return
	}
	e := json.NewEncoder(withoutNewline{w})
	e.SetEscapeHTML(false)
	_ = e.Encode(result) // fails if the client has disconnected
}

// withoutNewline drops the newline that json.Encoder adds, because clients parse the body of a delete response as a
// plain number.
type withoutNewline struct{ io.Writer }

func (w withoutNewline) Write(line []byte) (int, error) {
	_, err := w.Writer.Write(line[:len(line)-1])
	return len(line), err
}
