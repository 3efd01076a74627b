package backup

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
	"sync/atomic"
	"time"

	"github.com/kbroker/kbroker/internal/backup/service"
	"github.com/kbroker/kbroker/internal/base/tlshint"
	"github.com/kbroker/kbroker/internal/base/wake"
)

const (
	// requestTimeout limits one HTTP request.
	requestTimeout = service.RequestTimeout + 20*time.Second
	// minBackoff and maxBackoff limit the time between two attempts.
	minBackoff = 20 * time.Millisecond
	maxBackoff = 2 * time.Second
	// renewInterval is how often the client renews the compaction pause. It is short because a broker that restarts
	// forgets the pause and resumes compaction.
	renewInterval = service.PauseLease / 6
	// maxResponseBytes limits the size of a response. It is large because a response may contain the entire cluster
	// metadata.
	maxResponseBytes = 1 << 30
)

// Client is the Source that reaches a cluster through the HTTP port of one broker.
type Client struct {
	URL  string
	HTTP *http.Client
	// User is empty if no authentication is needed.
	User, Password string
	// Unauthorized, if not nil, is the error for status 401. It can say where the credentials come from.
	Unauthorized error
	// Wait is how long a request is retried, for example while a broker restarts.
	Wait time.Duration

	// reached is set once a broker has responded. Until then, requests are not retried, because the address may be wrong.
	reached atomic.Bool
	// waited is set once a request has been retried for the whole of Wait. Later requests are retried only briefly;
	// otherwise each offline partition would add the same delay to the backup.
	waited atomic.Bool
}

// UnavailableError means that the broker responds, but could not serve a request within Client.Wait.
type UnavailableError struct{ Reason string }

func (e *UnavailableError) Error() string { return e.Reason }

// permanentError is an error that must not be retried.
type permanentError struct{ error }

func (e permanentError) Unwrap() error { return e.error }

// Point implements Source.
func (c *Client) Point(ctx context.Context, r service.PointRequest) (service.Response, error) {
	return c.postWithRetries(ctx, "cut", r)
}

// Read implements Source.
func (c *Client) Read(ctx context.Context, r service.ReadRequest) (service.Response, error) {
	resp, err := c.postWithRetries(ctx, "read", r)
	for err == nil && resp.More && len(resp.Batches) < maxChunkBytes {
		start := resp.Batches
		r.One, r.Skip = true, len(start)
		resp, err = c.postWithRetries(ctx, "read", r)
		resp.Batches = append(start, resp.Batches...)
	}
	return resp, err
}

// PauseCompaction implements Source. It ignores errors, because the backup detects whether compaction ran during the
// copy.
func (c *Client) PauseCompaction(ctx context.Context, holder string) (resume func()) {
	_, _ = c.post(ctx, "pause", service.PauseRequest{Holder: holder})
	renewing, stop := context.WithCancel(ctx)
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		for wake.Sleep(renewing, renewInterval) {
			_, _ = c.post(renewing, "pause", service.PauseRequest{Holder: holder})
		}
	}()
	return func() {
		stop()
		<-stopped
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), renewInterval)
		defer cancel()
		_, _ = c.post(ctx, "pause", service.PauseRequest{Holder: holder, Resume: true})
	}
}

// RecordBackup implements Source.
func (c *Client) RecordBackup(ctx context.Context, point time.Time) error {
	_, err := c.postWithRetries(ctx, "done", service.DoneRequest{Millis: point.UnixMilli()})
	return err
}

func (c *Client) postWithRetries(ctx context.Context, route string, request any) (service.Response, error) {
	var deadline time.Time
	for backoff := minBackoff; ; backoff = min(2*backoff, maxBackoff) {
		resp, err := c.post(ctx, route, request)
		if _, permanent := errors.AsType[permanentError](err); err == nil || permanent || !c.reached.Load() {
			return resp, err
		}
		if deadline.IsZero() {
			deadline = time.Now().Add(c.Wait)
		}
		timedOut := !time.Now().Before(deadline)
		briefRetriesOver := c.waited.Load() && backoff == maxBackoff
		if timedOut || briefRetriesOver {
			c.waited.Store(true)
			return resp, fmt.Errorf("%w (gave up after --wait %v)", err, c.Wait)
		}
		if !wake.Sleep(ctx, backoff) {
			return resp, ctx.Err()
		}
	}
}

func (c *Client) post(ctx context.Context, route string, request any) (resp service.Response, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	body, _ := json.Marshal(request) // cannot fail for numbers and strings
	httpRequest, err := http.NewRequestWithContext(ctx, http.MethodPost, c.URL+"/backup/"+route, bytes.NewReader(body))
	if err != nil {
		return resp, permanentError{err}
	}
	httpRequest.Header.Set("Content-Type", "application/json")
	if c.User != "" {
		httpRequest.SetBasicAuth(c.User, c.Password)
	}
	httpResponse, err := c.HTTP.Do(httpRequest)
	if hinted, ok := errors.AsType[*tlshint.Error](err); ok {
		return resp, permanentError{hinted}
	}
	if _, untrusted := errors.AsType[*tls.CertificateVerificationError](err); untrusted {
		return resp, permanentError{err}
	}
	if err != nil {
		return resp, fmt.Errorf("the broker is not responding (it must be running, and --http must be its HTTP port, "+
			"not its Kafka port): %w", err)
	}
	defer httpResponse.Body.Close()
	c.reached.Store(true)
	var raw bytes.Buffer
	raw.Grow(int(min(max(httpResponse.ContentLength, 0), 2*service.MaxPartBytes)) + bytes.MinRead)
	if _, err := raw.ReadFrom(io.LimitReader(httpResponse.Body, maxResponseBytes)); err != nil {
		return resp, fmt.Errorf("reading the broker's response: %w", err)
	}
	return c.decode(httpResponse.StatusCode, raw.Bytes())
}

func (c *Client) decode(status int, body []byte) (service.Response, error) {
	resp, err := service.DecodeResponse(body)
	switch {
	case status == http.StatusOK && err == nil && (resp.Error == "" || resp.Corrupt != ""):
		return resp, nil
	case status == http.StatusServiceUnavailable && resp.Error != "":
		return resp, &UnavailableError{Reason: resp.Error}
	case status >= http.StatusInternalServerError: // such a status comes from a proxy, not from the broker
		return resp, fmt.Errorf("%s responded with status %d", c.URL, status)
	case status == http.StatusUnauthorized:
		err = cmp.Or(c.Unauthorized, errors.New("authentication failed. Pass one of the broker's users with --user "+
			"NAME:PASSWORD or --user-file"))
	case status == http.StatusNotFound:
		err = fmt.Errorf("%s is not a kbroker HTTP endpoint, or its version is too old for backups", c.URL)
	case resp.Error != "":
		err = errors.New(resp.Error)
	default:
		err = fmt.Errorf("%s responded with status %d: %.200s", c.URL, status, bytes.TrimSpace(body))
	}
	return resp, permanentError{err}
}
