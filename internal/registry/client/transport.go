package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/kbroker/kbroker/internal/base/httpproxy"
	"github.com/kbroker/kbroker/internal/base/text"
)

// boundedTransport limits the size of responses.
type boundedTransport struct{ http.RoundTripper }

func (t boundedTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := t.RoundTripper.RoundTrip(r)
	if err == nil {
		resp.Body = http.MaxBytesReader(nil, resp.Body, maxResponseBytes)
	}
	return resp, err
}

// redirectError reports a redirect that checkRedirect rejected.
type redirectError struct{ location string }

func (e *redirectError) Error() string { return "redirect to " + e.location }

// checkRedirect rejects redirects that would send credentials or schemas to a registry other than the one that the user
// specified.
func checkRedirect(next *http.Request, before []*http.Request) error {
	first := before[0]
	if len(before) > maxRedirects || next.URL.Host != first.URL.Host || next.URL.Scheme != first.URL.Scheme ||
		next.Method != first.Method {
		return &redirectError{next.Response.Header.Get("Location")}
	}
	return nil
}

// call tries request against each URL in turn until one responds without a server error. All requests of this package
// are idempotent.
func call[T any](ctx context.Context, c *Client, request func(context.Context, *sr.Client) (T, error)) (T, error) {
	var result T
	var failures []error
	for i, endpoint := range c.endpoints {
		attempt, cancel := context.WithTimeout(ctx, c.options.Timeout)
		var err error
		result, err = request(attempt, endpoint)
		_, proxied := errors.AsType[*httpproxy.Error](err)
		if err != nil && attempt.Err() != nil && ctx.Err() == nil && !proxied {
			err = fmt.Errorf("the registry at %s did not respond within %v: %w", c.urls[i], c.options.Timeout, attempt.Err())
		} else {
			err = userError(c.urls[i], err)
		}
		cancel()

		rejection, responded := errors.AsType[*Error](err)
		if responded && rejection.Status == http.StatusUnauthorized && c.options.LoginHint != "" {
			rejection.Message += ". " + c.options.LoginHint
		}
		isClientError := responded && rejection.Status < http.StatusInternalServerError
		if err == nil || ctx.Err() != nil || isClientError {
			return result, err
		}
		failures = append(failures, err)
	}
	return result, errors.Join(failures...)
}

// userError converts an error of package sr to an actionable message for the user.
func userError(base string, err error) error {
	if err == nil {
		return nil
	}
	if response, ok := errors.AsType[*sr.ResponseError](err); ok {
		return errorOf(base, response)
	}
	if redirect, ok := errors.AsType[*redirectError](err); ok {
		return &Error{Status: http.StatusFound,
			Message: printable(fmt.Sprintf("%s redirects to %s; use that URL if you trust it", base, redirect.location))}
	}
	if _, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return fmt.Errorf("the response from %s is longer than %d bytes, the limit for a schema registry "+
			"response", base, maxResponseBytes)
	}
	if transport, ok := errors.AsType[*url.Error](err); ok {
		return fmt.Errorf("cannot reach the registry at %s: %w", base, transport.Err)
	}
	if cause := errors.Unwrap(err); cause != nil && !errors.Is(err, io.ErrUnexpectedEOF) &&
		!errors.Is(err, context.Canceled) {
		return fmt.Errorf("%s returned a response that is not from a schema registry; check the URL: %w", base, cause)
	}
	return err
}

func errorOf(base string, r *sr.ResponseError) *Error {
	e := &Error{Status: r.StatusCode, Code: r.ErrorCode}
	if len(r.Raw) > 0 {
		e.Message = r.Message
	}
	switch status := fmt.Sprintf("%d %s", e.Status, http.StatusText(e.Status)); {
	case e.Status == http.StatusUnauthorized:
		e.Message = fmt.Sprintf("the registry at %s requires credentials, or rejected the ones that were sent (%s)", base,
			cmp.Or(e.Message, status))
	case e.Status == http.StatusNotFound && e.Code < CodeSubjectNotFound:
		e.Message = fmt.Sprintf("%s returned %s; check that a schema registry is at this port and path", base, status)
	case e.Message == "":
		e.Message = fmt.Sprintf("%s returned %s", base, status)
	}
	e.Message = printable(e.Message)
	return e
}

// printable makes a registry's message safe for a terminal.
func printable(message string) string {
	if len(message) > maxMessageBytes {
		message = strings.ToValidUTF8(message[:maxMessageBytes], "") + "..."
	}
	return text.Printable(message)
}
