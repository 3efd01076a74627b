package rest

import (
	"errors"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"github.com/kbroker/kbroker/internal/base/httpjson"
	"github.com/kbroker/kbroker/internal/base/text"
)

const (
	// maxCalls is the maximum number of concurrent calls. Most are long-polling requests.
	maxCalls = 1000
	// bodyReadTimeout is how long a client may take to send a body.
	bodyReadTimeout = time.Minute
)

// Handler returns an HTTP handler for the routes. The routes function is called at the first request, so an unused
// Handler costs nothing. describe returns the OpenAPI document, which is served at /openapi.json.
func Handler(routes func() []Route, describe func() []byte, log *slog.Logger) http.Handler {
	mux := sync.OnceValue(func() *http.ServeMux {
		m := http.NewServeMux()
		for _, r := range routes() {
			m.HandleFunc(r.Method+" "+r.Path, func(w http.ResponseWriter, q *http.Request) {
				if err := r.serve(w, q); err != nil {
					fail(w, q, err, log)
				}
			})
		}
		m.HandleFunc("GET /openapi.json", func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			_, _ = w.Write(describe())
		})
		return m
	})
	running := make(chan struct{}, maxCalls)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		select {
		case running <- struct{}{}:
			defer func() { <-running }()
		default:
			fail(w, r, &Problem{Status: http.StatusServiceUnavailable, Text: "the limit of 1,000 concurrent calls " +
				"is reached"}, log)
			return
		}
		c := http.NewResponseController(w) // calls may outlast the server's usual timeouts
		_ = c.SetWriteDeadline(time.Time{})
		_ = c.SetReadDeadline(time.Now().Add(bodyReadTimeout))
		if _, pattern := mux().Handler(r); pattern == "" {
			w = &plainError{ResponseWriter: w, to: r}
		}
		mux().ServeHTTP(w, r)
	})
}

// failure is the body of an error response.
type failure struct {
	Error   string   `json:"error"`
	Allowed []string `json:"allowed,omitempty"`
	State   any      `json:"state,omitempty"`
}

func fail(w http.ResponseWriter, r *http.Request, err error, log *slog.Logger) {
	p := (*Problem)(nil)
	if !errors.As(err, &p) {
		p = &Problem{Status: http.StatusInternalServerError, Text: err.Error()}
		if r.Context().Err() == nil {
			log.Warn("control API call failed", "method", r.Method, "path", r.URL.Path, "error", err)
		}
	}
	_ = writeJSON(w, p.Status, failure{Error: text.Printable(p.Text), Allowed: p.Allowed, State: p.State})
}

// writeJSON writes a result as JSON with a trailing newline, for terminals.
func writeJSON(w http.ResponseWriter, status int, result any) error {
	document, err := encode(result)
	if err != nil {
		return err
	}
	httpjson.WriteEncoded(w, status, document)
	return nil
}

// plainError turns the mux's own responses, 404 and 405, into JSON.
type plainError struct {
	http.ResponseWriter
	to *http.Request
}

func (p *plainError) WriteHeader(status int) {
	what := "there is no " + p.to.URL.Path + "; GET /v1/openapi.json lists the routes"
	if status == http.StatusMethodNotAllowed {
		what = p.to.Method + " isn't supported here; use " + p.Header().Get("Allow")
	}
	httpjson.WriteError(p.ResponseWriter, status, what)
}

func (p *plainError) Write(b []byte) (int, error) { return len(b), nil }
