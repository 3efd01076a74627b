package clusterlink

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/text"
)

// maxBodyBytes bounds a request, which may have certificates among its properties.
const maxBodyBytes = 1 << 20

// Handler serves the paths from /follow on. service returns nil while the broker isn't ready.
//
//	GET    /follow                 the Status of each link
//	GET    /follow/NAME            one Status, as all that follow answer
//	PUT    /follow/NAME            Start
//	POST   /follow/NAME/pause
//	POST   /follow/NAME/resume
//	POST   /follow/NAME/promote    Promote
//	DELETE /follow/NAME            Stop; it answers {}
func Handler(service func() *Service) http.Handler {
	mux := http.NewServeMux()
	route := func(pattern string, do func(*Service, *http.Request) (any, error)) {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			s := service()
			if s == nil {
				Refuse(w, http.StatusServiceUnavailable, "the broker isn't ready")
				return
			}
			_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(maxWait + time.Minute))
			r.Body = http.MaxBytesReader(w, r.Body, maxBodyBytes)
			result, err := do(s, r)
			if err != nil {
				status, reason := problem(err)
				Refuse(w, status, reason)
				return
			}
			answer(w, http.StatusOK, result)
		})
	}
	route("GET /follow", func(s *Service, r *http.Request) (any, error) { return s.statuses(r.Context()), nil })
	route("GET /follow/{name}", func(s *Service, r *http.Request) (any, error) {
		return s.Status(r.Context(), r.PathValue("name"))
	})
	route("PUT /follow/{name}", change((*Service).Start))
	route("POST /follow/{name}/promote", change((*Service).promote))
	route("POST /follow/{name}/pause", change(withoutBody((*Service).Pause)))
	route("POST /follow/{name}/resume", change(withoutBody((*Service).Resume)))
	route("DELETE /follow/{name}", func(s *Service, r *http.Request) (any, error) {
		return struct{}{}, s.Stop(r.Context(), r.PathValue("name"))
	})
	return mux
}

type command[A any] func(s *Service, ctx context.Context, link string, argument A) error

func withoutBody(do func(*Service, context.Context, string) error) command[struct{}] {
	return func(s *Service, ctx context.Context, link string, _ struct{}) error { return do(s, ctx, link) }
}

// change carries out a command with the body as its argument, and answers with the link's status.
func change[A any](do command[A]) func(*Service, *http.Request) (any, error) {
	return func(s *Service, r *http.Request) (any, error) {
		var argument A
		if err := readBody(r, &argument); err != nil {
			return nil, invalid("the body is not what is expected: %s", strings.TrimPrefix(err.Error(), "json: "))
		}
		if err := do(s, r.Context(), r.PathValue("name"), argument); err != nil {
			return nil, err
		}
		return s.Status(r.Context(), r.PathValue("name"))
	}
}

func readBody(r *http.Request, into any) error {
	body, err := io.ReadAll(r.Body)
	if err != nil || len(bytes.TrimSpace(body)) == 0 {
		return err
	}
	decoded, err := text.Decode(body)
	if err != nil {
		return err
	}
	d := json.NewDecoder(strings.NewReader(decoded))
	d.DisallowUnknownFields()
	return d.Decode(into)
}

func problem(err error) (status int, reason string) {
	var refusal *metadata.Refusal
	switch {
	case errors.Is(err, errNoLink):
		return http.StatusNotFound, err.Error()
	case errors.Is(err, errNotPromoted):
		return http.StatusConflict, err.Error()
	case errors.As(err, &refusal) && errors.Is(err, kerr.InvalidRequest):
		return http.StatusBadRequest, refusal.Message
	case errors.As(err, &refusal):
		return http.StatusConflict, refusal.Message
	}
	return http.StatusServiceUnavailable, err.Error()
}

// Problem is the body of an answer with an error.
type Problem struct {
	Error string `json:"error"`
}

// Refuse answers with an error.
func Refuse(w http.ResponseWriter, status int, reason string) { answer(w, status, Problem{reason}) }

func answer(w http.ResponseWriter, status int, result any) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	_, _ = w.Write(append(text.PrintableJSON([]byte(asJSON(result))), '\n'))
}
