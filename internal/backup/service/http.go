package service

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"strconv"
)

const (
	maxRequestBytes = 4 << 10
	// maxRequests is how many HTTP requests are handled concurrently. Others wait.
	maxRequests = 16
)

// Handler serves the routes below /backup/. The service callback returns nil while the broker is not ready.
//
// Status 503 means that a retry may succeed. A response with status 200 and an Error is a permanent failure.
func Handler(service func() *Service) http.Handler {
	mux, slots := http.NewServeMux(), make(chan struct{}, maxRequests)
	mux.Handle("POST /backup/cut", route(service, slots, (*Service).point))
	mux.Handle("POST /backup/read", route(service, slots, (*Service).read))
	mux.Handle("POST /backup/pause", route(service, slots, (*Service).pause))
	mux.Handle("POST /backup/done", route(service, slots, (*Service).done))
	return mux
}

func route[Request any](service func() *Service, slots chan struct{},
	handle func(*Service, context.Context, Request) (Response, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var request Request
		if err := json.NewDecoder(io.LimitReader(r.Body, maxRequestBytes)).Decode(&request); err != nil {
			Reject(w, http.StatusBadRequest, "malformed request: "+err.Error())
			return
		}
		ctx, cancel := context.WithTimeout(r.Context(), RequestTimeout)
		defer cancel()
		select {
		case slots <- struct{}{}:
			defer func() { <-slots }()
		case <-ctx.Done():
			Reject(w, http.StatusServiceUnavailable, "the broker is busy with too many backup requests")
			return
		}
		resp, err := Response{}, errNotReady
		if s := service(); s != nil {
			resp, err = handle(s, ctx, request)
		}
		if err != nil {
			Reject(w, http.StatusServiceUnavailable, err.Error())
			return
		}
		WriteResponse(w, http.StatusOK, resp)
	}
}

// Reject responds with an error.
func Reject(w http.ResponseWriter, status int, reason string) {
	WriteResponse(w, status, Response{Error: reason})
}

// WriteResponse encodes a response.
func WriteResponse(w http.ResponseWriter, status int, resp Response) {
	header := resp.header()
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("Content-Length", strconv.Itoa(len(header)+len(resp.Batches)))
	w.WriteHeader(status)
	_, _ = w.Write(header) // write errors are ignored: the client detects a truncated response
	_, _ = w.Write(resp.Batches)
}
