package main

import (
	"bytes"
	"context"
	"crypto/tls"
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
	"github.com/kbroker/kbroker/internal/config"
)

// adminClient calls the administrative routes of the broker at --http, as the first user given with --user.
type adminClient struct {
	cfg *config.Config
	url string
}

func newAdminClient(cmd *cobra.Command) (adminClient, error) {
	cfg, err := queriedConfig(cmd, nil)
	if err != nil {
		return adminClient{}, err
	}
	url, err := clusterURL(cmd.Context(), cfg, nil)
	if err != nil {
		return adminClient{}, err
	}
	return adminClient{cfg: cfg, url: url}, checkPassword(cfg, url)
}

// call sends argument as JSON, and reads at most limit bytes of the response. Of the error statuses, it reports only
// failed authentication, because the others may come with a partial result.
func (c adminClient) call(ctx context.Context, method, path string, argument any, limit int64) (adminResponse, error) {
	body, err := json.Marshal(argument)
	if err != nil {
		return adminResponse{}, err
	}
	request, err := http.NewRequestWithContext(ctx, method, c.url+path, bytes.NewReader(body))
	if err != nil {
		return adminResponse{}, err
	}
	request.Header.Set("Content-Type", "application/json")
	if user, password := c.cfg.FirstUser(); user != "" {
		request.SetBasicAuth(user, string(password))
	}
	status, raw, err := send(c.cfg, request, limit)
	if status == http.StatusUnauthorized {
		err = errors.New("the broker requires authentication. Pass --user NAME:PASSWORD or --user-file")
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

// adminTransport returns the transport for a broker's HTTP port. It ignores any HTTP proxy in the environment, because
// the broker is expected to be on this machine or in its network.
func adminTransport(cfg *config.Config, host string) *http.Transport {
	return &http.Transport{TLSClientConfig: clientTLS(cfg, host)}
}

// get sends a GET request and reads at most limit bytes of the response body.
func get(ctx context.Context, cfg *config.Config, url string, limit int64) (status int, body []byte, err error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return 0, nil, err
	}
	return send(cfg, request, limit)
}

// send sends an HTTP request and reads at most limit bytes of the response body.
func send(cfg *config.Config, request *http.Request, limit int64) (status int, body []byte, err error) {
	transport := adminTransport(cfg, request.URL.Host)
	transport.DisableKeepAlives = true
	response, err := (&http.Client{Transport: transport}).Do(request)
	if errors.Is(err, io.EOF) {
		return 0, nil, fmt.Errorf("%s closed the connection without a response. Check that the broker is running, and that "+
			"this address is not its Kafka port. Use the broker's HTTP port, 9644 by default", request.URL.Host)
	}
	if _, untrusted := errors.AsType[*tls.CertificateVerificationError](err); untrusted {
		return 0, nil, fmt.Errorf("%w. To trust the broker's CA, set SSL_CERT_FILE to the path of the CA certificate", err)
	}
	if err != nil {
		return 0, nil, noResponse(err)
	}
	defer response.Body.Close()
	if body, err = io.ReadAll(io.LimitReader(response.Body, limit)); err != nil {
		return 0, nil, noResponse(err)
	}
	// This is how Go's HTTPS server responds to a plaintext request.
	if response.StatusCode == http.StatusBadRequest && bytes.Contains(body, []byte("HTTPS server")) {
		return 0, nil, fmt.Errorf("%s requires TLS. Pass --http-tls", request.URL.Host)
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
