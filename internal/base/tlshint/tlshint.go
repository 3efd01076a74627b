// Package tlshint explains why a connection has failed if only one side uses TLS, or if the client doesn't trust the
// server's CA. It never retries, so a client that asks for TLS sends nothing in clear.
package tlshint

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"syscall"

	"github.com/kbroker/kbroker/internal/base/errno"
)

// Hints tell the user of one client how to change its TLS settings. Each is a sentence without the final period.
type Hints struct {
	Enable, Disable string
	// Trust says how to trust another CA. It may be empty.
	Trust string
}

// Error is a failed connection with its hint. A retry would fail in the same way.
type Error struct {
	message string
	cause   error
}

func (e *Error) Error() string { return e.message }
func (e *Error) Unwrap() error { return e.cause }

// Required returns the error for a client without TLS at a TLS port. cause may be nil.
func (h Hints) Required(address string, cause error) error {
	return &Error{fmt.Sprintf("%s requires TLS. %s", address, h.Enable), cause}
}

// Handshake returns an *Error for a failed handshake, or nil if no hint applies.
func (h Hints) Handshake(address string, cause error) error {
	// A Kafka broker closes the connection, because it reads the handshake as a request that is too large.
	if errors.Is(cause, io.EOF) || errno.Is(cause, syscall.ECONNRESET) {
		return &Error{fmt.Sprintf("%s closed the connection during the TLS handshake, so it may not use TLS. %s", address,
			h.Disable), cause}
	}
	return h.explain(address, cause)
}

// explain returns an *Error if cause proves that a hint applies, and otherwise nil.
func (h Hints) explain(address string, cause error) error {
	if header, ok := errors.AsType[tls.RecordHeaderError](cause); ok && header.Conn != nil { // it is the first record
		return &Error{fmt.Sprintf("%s doesn't use TLS. %s", address, h.Disable), cause}
	}
	_, isUntrusted := errors.AsType[*tls.CertificateVerificationError](cause)
	_, isForOtherHost := errors.AsType[x509.HostnameError](cause)
	if isUntrusted && !isForOtherHost && h.Trust != "" {
		return &Error{fmt.Sprintf("%s: %v. %s", address, cause, h.Trust), cause}
	}
	return nil
}

// Transport is an http.RoundTripper that returns an *Error where a hint applies.
type Transport struct {
	Base interface {
		http.RoundTripper
		CloseIdleConnections()
	}
	Hints Hints
}

const (
	// maxRejectionBytes is how much of a response with status 400 is searched for a server's request for TLS.
	maxRejectionBytes = 512
	// alertResponse is how net/http reports a TLS alert in place of a response, as Java's servers send it.
	alertResponse = `malformed HTTP response "\x15\x03`
)

// RoundTrip implements http.RoundTripper.
func (t Transport) RoundTrip(request *http.Request) (*http.Response, error) {
	response, err := t.Base.RoundTrip(request)
	if err != nil {
		return nil, t.explain(request.URL.Host, err)
	}
	if request.URL.Scheme != "http" || response.StatusCode != http.StatusBadRequest {
		return response, nil
	}

	body := response.Body
	start, _ := io.ReadAll(io.LimitReader(body, maxRejectionBytes)) // the caller's read repeats an error
	// These are the words of Go's server and of nginx.
	if bytes.Contains(start, []byte("request to an HTTPS server")) || bytes.Contains(start, []byte("sent to HTTPS port")) {
		body.Close()
		return nil, t.Hints.Required(request.URL.Host, nil)
	}
	response.Body = struct {
		io.Reader
		io.Closer
	}{io.MultiReader(bytes.NewReader(start), body), body}
	return response, nil
}

func (t Transport) explain(address string, err error) error {
	if failed, ok := errors.AsType[*net.OpError](err); ok && failed.Op == "proxyconnect" {
		return err
	}
	if strings.Contains(err.Error(), alertResponse) {
		return t.Hints.Required(address, err)
	}
	if hinted := t.Hints.explain(address, err); hinted != nil {
		return hinted
	}
	return err
}

// CloseIdleConnections is called by the method of http.Client with the same name.
func (t Transport) CloseIdleConnections() { t.Base.CloseIdleConnections() }
