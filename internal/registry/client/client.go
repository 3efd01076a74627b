// Package client adapts franz-go's schema registry client, package sr, for kbroker's commands. It adds lenient URL
// parsing, response size limits and timeouts, failover after server errors, user-facing error messages, and the
// reference resolution that serde.Source requires.
package client

import (
	"cmp"
	"crypto/tls"
	"errors"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/kbroker/kbroker/internal/base/httpproxy"
	"github.com/kbroker/kbroker/internal/base/tlshint"
	"github.com/kbroker/kbroker/internal/registry/serde"
)

const (
	// defaultTimeout is the default for Options.Timeout.
	defaultTimeout = 15 * time.Second
	// maxResponseBytes is enough for the largest schema, or for a million subjects.
	maxResponseBytes = 64 << 20
	// maxMessageBytes is the length at which a registry's error message is truncated.
	maxMessageBytes = 16 << 10
	maxRedirects    = 5
)

var urlHints = tlshint.Hints{Enable: "Use https:// in the registry's URL", Disable: "Use http:// in the registry's URL"}

// Options holds the connection settings that are not part of the URL. The zero value is valid.
type Options struct {
	// User and Password are for basic authentication, unless the URL contains credentials. Token is a bearer token, which
	// is used only if no user name is given.
	User, Password, Token string
	// TLS configures https connections. If it is nil, the system's CAs are trusted.
	TLS *tls.Config
	// CheckImpliedHTTP, if set, can keep a password from being sent to an address that uses plain HTTP only because it
	// has no scheme.
	CheckImpliedHTTP func(address string) error
	// Hints are added to the errors about TLS. By default, they refer to the URL's scheme.
	Hints tlshint.Hints
	// LoginHint, if set, is added to the error for status 401.
	LoginHint string
	// Timeout is the time limit for each request.
	Timeout time.Duration
}

// AllowImpliedHTTP calls CheckImpliedHTTP, if that is set and there are credentials.
func (o Options) AllowImpliedHTTP(address string) error {
	if o.CheckImpliedHTTP == nil || o.User+o.Token == "" {
		return nil
	}
	return o.CheckImpliedHTTP(address)
}

// Client is safe for concurrent use.
type Client struct {
	// urls are the registry's addresses, without credentials or a trailing slash. endpoints has a client for each.
	urls      []string
	endpoints []*sr.Client
	options   Options
	http      *http.Client
	transport *httpproxy.Transport
}

// New returns a Client without connecting. urls is a comma-separated list of one registry's URLs, which are tried in
// order. Each URL may have a path and user:password. The scheme defaults to http, or to https if Options.TLS is set.
func New(urls string, options Options) (*Client, error) {
	c := &Client{options: options}
	c.options.Timeout = cmp.Or(options.Timeout, defaultTimeout)
	for _, one := range splitURLs(urls) {
		one = strings.TrimSpace(one)
		if !strings.Contains(one, "://") && options.TLS != nil {
			one = "https://" + one
		}
		impliesHTTP := !strings.Contains(one, "://")
		if impliesHTTP {
			one = "http://" + one
		}
		u, err := url.Parse(one) // don't return this error: it contains the password
		isHTTP := err == nil && u.Hostname() != "" && (u.Scheme == "http" || u.Scheme == "https")
		// A password with an unescaped ?, # or / ends up in the query, the fragment or the path.
		if !isHTTP || u.RawQuery != "" || strings.Contains(one, "#") || strings.Contains(u.Path, "@") {
			return nil, errors.New("invalid registry URL: it must be http[s]://[USER:PASSWORD@]HOST[:PORT][/PATH], " +
				"with special characters in the password percent-encoded")
		}
		if u.User != nil {
			password, has := u.User.Password()
			c.options.User, u.User = u.User.Username(), nil
			if has {
				c.options.Password = password
			}
		}
		if impliesHTTP {
			if err := c.options.AllowImpliedHTTP(u.Host); err != nil {
				return nil, err
			}
		}
		c.urls = append(c.urls, strings.TrimRight(u.String(), "/"))
	}

	c.transport = httpproxy.NewTransport(&http.Transport{TLSClientConfig: options.TLS, IdleConnTimeout: time.Minute})
	hinting := tlshint.Transport{Base: c.transport, Hints: cmp.Or(options.Hints, urlHints)}
	c.http = &http.Client{CheckRedirect: checkRedirect, Transport: boundedTransport{hinting}}
	credentials := sr.BearerToken(c.options.Token)
	if c.options.User != "" {
		credentials = sr.BasicAuth(c.options.User, c.options.Password)
	}
	for _, one := range c.urls {
		endpoint, err := sr.NewClient(sr.URLs(one), sr.HTTPClient(c.http), sr.UserAgent("kbroker"), credentials)
		if err != nil {
			return nil, err
		}
		c.endpoints = append(c.endpoints, endpoint)
	}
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

// URL returns the registry's addresses without credentials, for messages.
func (c *Client) URL() string { return strings.Join(c.urls, ",") }

// Close closes idle connections.
func (c *Client) Close() { c.transport.CloseIdleConnections() }

// Error is a registry's error response. It matches serde.ErrNotFound if the subject, version or schema doesn't exist.
type Error struct {
	// Status is the HTTP status. Code is the registry's error_code, or 0 if the response did not come from a schema
	// registry.
	Status, Code int
	// Message has no control characters.
	Message string
}

// The registry error codes that callers check for.
const (
	CodeSubjectNotFound = 40401
	CodeSchemaNotFound  = 40403
)

func (e *Error) Error() string { return e.Message }

// Is makes errors.Is(err, serde.ErrNotFound) work.
func (e *Error) Is(target error) bool {
	return target == serde.ErrNotFound && e.Code >= CodeSubjectNotFound && e.Code <= CodeSchemaNotFound
}

// Incompatible reports whether a schema was rejected because it breaks the subject's compatibility level.
func (e *Error) Incompatible() bool { return e.Status == http.StatusConflict }
