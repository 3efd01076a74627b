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
	"github.com/kbroker/kbroker/internal/base/httpjson"
	"github.com/kbroker/kbroker/internal/base/text"
)

// maxBodyBytes limits the size of a request body, whose client properties may include certificates.
const maxBodyBytes = 1 << 20

// Handler serves /follow and the paths below it. The service callback returns nil while the broker is not ready. PUT,
// PATCH and POST respond with the link's Status.
//
//	GET    /follow                 returns the Status of each link
//	GET    /follow/NAME            returns the link's Status
//	PUT    /follow/NAME            creates the link (request body: Start)
//	PATCH  /follow/NAME            changes the link (request body: Update)
//	POST   /follow/NAME/pause      pauses mirroring
//	POST   /follow/NAME/resume     resumes mirroring
//	POST   /follow/NAME/promote    promotes topics (request body: Promote)
//	POST   /follow/NAME/recover    copies records that were written to the source after the promotion
//	DELETE /follow/NAME            removes the link (request body: Stop, response: Stopped)
func Handler(service func() *Service) http.Handler {
	mux := http.NewServeMux()
	route := func(pattern string, do func(*Service, *http.Request) (any, error)) {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			s := service()
			if s == nil {
				httpjson.WriteError(w, http.StatusServiceUnavailable, "the broker is not ready")
				return
			}
			_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(maxWait + time.Minute))
			r.Body = http.MaxBytesReader(w, r.Body, maxBodyBytes)
			result, err := do(s, r)
			if err != nil {
				httpjson.WriteError(w, statusOf(err), reasonOf(err))
				return
			}
			httpjson.Write(w, http.StatusOK, result)
		})
	}
	route("GET /follow", func(s *Service, r *http.Request) (any, error) { return s.statuses(r.Context()), nil })
	route("GET /follow/{name}", func(s *Service, r *http.Request) (any, error) {
		return s.Status(r.Context(), r.PathValue("name"))
	})
	route("PUT /follow/{name}", change((*Service).Start))
	route("PATCH /follow/{name}", change((*Service).Update))
	route("POST /follow/{name}/recover", change(withoutBody((*Service).Recover)))
	route("POST /follow/{name}/promote", change((*Service).promote))
	route("POST /follow/{name}/pause", change(withoutBody((*Service).Pause)))
	route("POST /follow/{name}/resume", change(withoutBody((*Service).Resume)))
	route("DELETE /follow/{name}", func(s *Service, r *http.Request) (any, error) {
		var a Stop
		if err := readBody(r, &a); err != nil {
			return nil, err
		}
		return s.Stop(r.Context(), r.PathValue("name"), a)
	})
	return mux
}

type command[A any] func(s *Service, ctx context.Context, link string, argument A) error

func withoutBody(do func(*Service, context.Context, string) error) command[struct{}] {
	return func(s *Service, ctx context.Context, link string, _ struct{}) error { return do(s, ctx, link) }
}

// change returns a handler that runs a command with the request body as its argument, and responds with the link's
// status.
func change[A any](do command[A]) func(*Service, *http.Request) (any, error) {
	return func(s *Service, r *http.Request) (any, error) {
		var argument A
		if err := readBody(r, &argument); err != nil {
			return nil, err
		}
		if err := do(s, r.Context(), r.PathValue("name"), argument); err != nil {
			return nil, err
		}
		return s.Status(r.Context(), r.PathValue("name"))
	}
}

// readBody decodes a request's body, which may be empty.
func readBody(r *http.Request, into any) error {
	if err := decodeBody(r, into); err != nil {
		return invalid("the request body is invalid: %s", strings.TrimPrefix(err.Error(), "json: "))
	}
	return nil
}

func decodeBody(r *http.Request, into any) error {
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

func statusOf(err error) int {
	_, rejected := errors.AsType[*metadata.APIError](err)
	switch {
	case errors.Is(err, errNoLink):
		return http.StatusNotFound
	case rejected && errors.Is(err, kerr.InvalidRequest):
		return http.StatusBadRequest
	case rejected || errors.Is(err, errNotPromoted):
		return http.StatusConflict
	}
	return http.StatusServiceUnavailable
}

// reasonOf returns an error's message without a Kafka error code.
func reasonOf(err error) string {
	if rejection, ok := errors.AsType[*metadata.APIError](err); ok {
		return rejection.Message
	}
	return err.Error()
}
