package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/kbroker/kbroker/internal/base/errno"
	"github.com/kbroker/kbroker/internal/base/httpjson"
	"github.com/kbroker/kbroker/internal/base/tlshint"
	"github.com/kbroker/kbroker/internal/cli/connection"
)

// adminClient calls the administrative routes of a broker.
type adminClient struct{ port connection.HTTPPort }

// newAdminClient returns a client for the command's target. args has at most its HTTP address.
func newAdminClient(cmd *cobra.Command, args []string) (adminClient, error) {
	t, err := newTarget(cmd, args)
	if err != nil {
		return adminClient{}, err
	}
	port, err := t.clusterPort(cmd.Context())
	return adminClient{port}, err
}

// call sends argument as JSON, and reads at most limit bytes of the response. Of the error statuses, it reports only
// failed authentication, because the others may come with a partial result.
func (c adminClient) call(ctx context.Context, method, path string, argument any, limit int64) (adminResponse, error) {
	body, err := json.Marshal(argument)
	if err != nil {
		return adminResponse{}, err
	}
	request, err := http.NewRequestWithContext(ctx, method, c.port.URL+path, bytes.NewReader(body))
	if err != nil {
		return adminResponse{}, err
	}
	request.Header.Set("Content-Type", "application/json")

	user, password, err := c.port.Login()
	if err != nil {
		return adminResponse{}, err
	}
	if user != "" {
		request.SetBasicAuth(user, password)
	}
	status, raw, err := send(c.port, request, limit)
	if status == http.StatusUnauthorized {
		err = c.port.Unauthorized()
	}
	return adminResponse{url: request.URL.String(), status: status, body: raw}, err
}

type adminResponse struct {
	url    string
	status int
	body   []byte
}

// problem returns the broker's reason for an error status, or nil for status 200.
func (r adminResponse) problem() error {
	if r.status == http.StatusOK {
		return nil
	}
	var problem httpjson.Problem
	if json.Unmarshal(r.body, &problem) == nil && problem.Error != "" {
		return errors.New(problem.Error)
	}
	return fmt.Errorf("%s responded with HTTP %d: %.200s", r.url, r.status, strings.TrimSpace(string(r.body)))
}

// get sends a GET request without credentials, and reads at most limit bytes of the response body.
func get(ctx context.Context, port connection.HTTPPort, path string, limit int64) (status int, body []byte, err error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, port.URL+path, nil)
	if err != nil {
		return 0, nil, err
	}
	return send(port, request, limit)
}

// send sends an HTTP request and reads at most limit bytes of the response body.
func send(port connection.HTTPPort, request *http.Request, limit int64) (status int, body []byte, err error) {
	response, err := port.Client(0).Do(request)
	if hinted, ok := errors.AsType[*tlshint.Error](err); ok {
		return 0, nil, hinted
	}
	if errors.Is(err, io.EOF) {
		return 0, nil, fmt.Errorf("%s closed the connection without a response. Check that the broker is running, and that "+
			"this address is not its Kafka port. Use the broker's HTTP port, 9644 by default", request.URL.Host)
	}
	if err != nil {
		return 0, nil, noResponse(err)
	}
	defer response.Body.Close()
	if body, err = io.ReadAll(io.LimitReader(response.Body, limit)); err != nil {
		return 0, nil, noResponse(err)
	}
	return response.StatusCode, body, nil
}

// noResponse returns the error for an HTTP request that failed in transport.
func noResponse(cause error) error {
	err := fmt.Errorf("no response from the broker: %w", cause)
	if errno.Is(cause, syscall.ECONNREFUSED) {
		return notListeningError{err}
	}
	return err
}

// notListeningError adds advice to the error for a refused connection.
type notListeningError struct{ cause error }

func (e notListeningError) Error() string {
	return e.cause.Error() + ". Nothing listens there. Start the broker, or pass its HTTP address with --http HOST:PORT"
}

func (e notListeningError) Unwrap() error { return e.cause }

// withoutAdvice removes the advice of a notListeningError, for commands that give their own.
func withoutAdvice(err error) error {
	if refused, ok := errors.AsType[notListeningError](err); ok {
		return refused.cause
	}
	return err
}
