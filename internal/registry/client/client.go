// Package client talks to any schema registry that has Confluent's HTTP API: it lists, reads, registers and checks
// schemas, and is a serde.Source. It trusts no answer: each is bounded in size and time, and so are the references that
// it follows.
package client

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/registry/serde"
)

const (
	// defaultTimeout is how long a request may take unless Options says otherwise.
	defaultTimeout = 15 * time.Second
	// maxAnswerBytes is the size of an answer: room for the largest schema, or for a million subjects.
	maxAnswerBytes = 64 << 20
	// maxMessageBytes is how much of a registry's error message is passed on.
	maxMessageBytes = 16 << 10
	maxRedirects    = 5

	contentType = "application/vnd.schemaregistry.v1+json"
)

// Options are what a URL doesn't say. The zero value is fine.
type Options struct {
	// User and Password log in, unless the URL has its own. Token is a bearer token, for when there is no user.
	User, Password, Token string
	// TLS is for https; nil trusts the system's authorities.
	TLS *tls.Config
	// Timeout limits each request.
	Timeout time.Duration
}

// Client is safe for concurrent use.
type Client struct {
	// bases are the registry's addresses, without a login and without a slash at the end.
	bases   []string
	options Options
	http    *http.Client
}

// New connects to nothing yet. urls is one URL, or several of the same registry with commas between, which are tried in
// turn. Each may have a path and user:password; without a scheme it is http, or https if Options has TLS.
func New(urls string, options Options) (*Client, error) {
	c := &Client{options: options}
	c.options.Timeout = cmp.Or(options.Timeout, defaultTimeout)
	for _, one := range splitURLs(urls) {
		if one = strings.TrimSpace(one); !strings.Contains(one, "://") && options.TLS != nil {
			one = "https://" + one
		} else if !strings.Contains(one, "://") {
			one = "http://" + one
		}
		u, err := url.Parse(one) // its error would repeat the password
		if err != nil || u.Hostname() == "" || u.Scheme != "http" && u.Scheme != "https" || u.RawQuery != "" ||
			strings.Contains(one, "#") || strings.Contains(u.Path, "@") {
			return nil, errors.New("that is no URL of a registry (allowed: http[s]://[USER:PASSWORD@]HOST[:PORT][/PATH], " +
				"with %XX for special characters in the password)")
		}
		if u.User != nil {
			password, has := u.User.Password()
			if c.options.User, u.User = u.User.Username(), nil; has {
				c.options.Password = password
			}
		}
		c.bases = append(c.bases, strings.TrimRight(u.String(), "/"))
	}
	c.http = &http.Client{CheckRedirect: checkRedirect, Transport: &http.Transport{Proxy: http.ProxyFromEnvironment,
		TLSClientConfig: options.TLS, IdleConnTimeout: time.Minute}}
	return c, nil
}

// splitURLs splits at commas, but not at those in a password.
func splitURLs(urls string) []string {
	var all []string
	for _, part := range strings.Split(urls, ",") {
		if last := len(all) - 1; last >= 0 && !strings.Contains(part, "://") && !strings.Contains(all[last], "@") &&
			strings.Contains(urls, "@") {
			all[last] += "," + part
		} else {
			all = append(all, part)
		}
	}
	return all
}

// checkRedirect keeps the login and the schemas with the registry that the user named.
func checkRedirect(next *http.Request, before []*http.Request) error {
	first := before[0]
	if len(before) > maxRedirects || next.URL.Host != first.URL.Host || next.URL.Scheme != first.URL.Scheme ||
		next.Method != first.Method {
		return http.ErrUseLastResponse
	}
	return nil
}

// URL returns the registry's addresses without the login, for messages.
func (c *Client) URL() string { return strings.Join(c.bases, ",") }

// Close ends the connections that are idle.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// Error is a registry's refusal. It is serde.ErrNotFound if the subject, version or schema doesn't exist.
type Error struct {
	// Status is HTTP's; Code is the registry's error_code, or 0 if the answer wasn't a registry's.
	Status, Code int
	// Message has no control characters.
	Message string
}

// The registry's codes that callers tell apart.
const (
	CodeSubjectNotFound = 40401
	CodeSchemaNotFound  = 40403
)

func (e *Error) Error() string { return e.Message }

// Is makes errors.Is(err, serde.ErrNotFound) work.
func (e *Error) Is(target error) bool {
	return target == serde.ErrNotFound && e.Code >= CodeSubjectNotFound && e.Code <= CodeSchemaNotFound
}

// Incompatible reports whether a schema was refused because it breaks the subject's compatibility level.
func (e *Error) Incompatible() bool { return e.Status == http.StatusConflict }

// call sends request, if that isn't nil, and reads the answer. path is escaped, and may have a query.
func (c *Client) call(ctx context.Context, method, path string, request, answer any) error {
	var body []byte
	if request != nil {
		var err error
		if body, err = json.Marshal(request); err != nil {
			return err
		}
	}
	var failures []error
	for _, base := range c.bases { // all calls here may be repeated: a schema that is registered twice is there once
		err := c.callOne(ctx, method, base, path, body, answer)
		var refusal *Error
		if err == nil || ctx.Err() != nil || errors.As(err, &refusal) && refusal.Status < http.StatusInternalServerError {
			return err
		}
		failures = append(failures, err)
	}
	return errors.Join(failures...)
}

func (c *Client) callOne(parent context.Context, method, base, path string, body []byte, answer any) error {
	ctx, cancel := context.WithTimeout(parent, c.options.Timeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, base+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Accept", contentType+", application/json")
	if body != nil {
		req.Header.Set("Content-Type", contentType)
	}
	if c.options.User != "" {
		req.SetBasicAuth(c.options.User, c.options.Password)
	} else if c.options.Token != "" {
		req.Header.Set("Authorization", "Bearer "+c.options.Token)
	}
	unreachable := func(err error) error {
		if ctx.Err() != nil && parent.Err() == nil {
			return fmt.Errorf("the registry at %s didn't answer within %v: %w", base, c.options.Timeout, ctx.Err())
		}
		if wrapped, ok := errors.AsType[*url.Error](err); ok {
			err = wrapped.Err
		}
		return fmt.Errorf("can't reach the registry at %s: %w", base, err)
	}
	resp, err := c.http.Do(req)
	if err != nil {
		return unreachable(err)
	}
	defer resp.Body.Close()
	data, err := io.ReadAll(io.LimitReader(resp.Body, maxAnswerBytes+1))
	switch {
	case err != nil:
		return unreachable(err)
	case len(data) > maxAnswerBytes:
		return fmt.Errorf("the answer of %s is longer than %d bytes", base, maxAnswerBytes)
	case resp.StatusCode != http.StatusOK:
		return refusalOf(base, resp, data)
	}
	if err := json.Unmarshal(data, answer); err != nil {
		return fmt.Errorf("%s doesn't answer as a schema registry does: %w", base, err)
	}
	return nil
}

func refusalOf(base string, resp *http.Response, data []byte) *Error {
	var told struct {
		Code    int    `json:"error_code"`
		Message string `json:"message"`
	}
	if json.Unmarshal(data, &told) != nil {
		told.Code, told.Message = 0, ""
	}
	e := &Error{Status: resp.StatusCode, Code: told.Code, Message: told.Message}
	switch status := fmt.Sprintf("%d %s", e.Status, http.StatusText(e.Status)); {
	case e.Status == http.StatusUnauthorized:
		e.Message = fmt.Sprintf("the registry at %s needs a login, or refuses this one (%s)", base, cmp.Or(e.Message, status))
	case resp.Header.Get("Location") != "":
		e.Message = fmt.Sprintf("%s sends its clients to %s; use that URL if you trust it", base, resp.Header.Get("Location"))
	case e.Status == http.StatusNotFound && e.Code < CodeSubjectNotFound:
		e.Message = fmt.Sprintf("%s answers %s: is a schema registry at this port and path?", base, status)
	case e.Message == "":
		e.Message = fmt.Sprintf("%s answers %s", base, status)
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
