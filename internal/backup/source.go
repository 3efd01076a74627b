package backup

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/kbroker/kbroker/internal/base/wake"
)

const (
	// requestTime bounds one request by HTTP.
	requestTime = cutTime + 20*time.Second
	// firstPause and lastPause bound the time between two attempts.
	firstPause = 20 * time.Millisecond
	lastPause  = 2 * time.Second
	// maxAnswerBytes bounds an answer, which may have all metadata.
	maxAnswerBytes = 1 << 30
)

// Source is the broker through which a cluster is copied.
type Source struct {
	// URL is that of its HTTP port.
	URL    string
	Client *http.Client
	// User is empty if there is no login.
	User, Password string
	// Patience is how long a request is tried again, for example while a broker restarts.
	Patience time.Duration

	answered atomic.Bool
}

// refusal is an error that another attempt would meet again.
type refusal struct{ error }

func (r refusal) Unwrap() error { return r.error }

// ask sends a request until it is answered. An address where no broker has ever answered is given up at once.
func (s *Source) ask(ctx context.Context, path string, r read) (answer, error) {
	var failing time.Time
	for pause := firstPause; ; pause = min(2*pause, lastPause) {
		a, err := s.askOnce(ctx, path, r)
		if _, refused := errors.AsType[refusal](err); err == nil || refused || !s.answered.Load() {
			return a, err
		}
		if failing.IsZero() {
			failing = time.Now()
		}
		if time.Since(failing) >= s.Patience {
			return a, fmt.Errorf("%w (tried for %s: --wait)", err, s.Patience)
		}
		if !wake.Sleep(ctx, pause) {
			return a, ctx.Err()
		}
	}
}

func (s *Source) askOnce(ctx context.Context, path string, r read) (a answer, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	body, _ := json.Marshal(r) // it has only numbers and strings
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, s.URL+"/backup/"+path, bytes.NewReader(body))
	if err != nil {
		return a, refusal{err}
	}
	request.Header.Set("Content-Type", "application/json")
	if s.User != "" {
		request.SetBasicAuth(s.User, s.Password)
	}
	response, err := s.Client.Do(request)
	if _, unknown := errors.AsType[*tls.CertificateVerificationError](err); unknown {
		return a, refusal{err}
	}
	if err != nil {
		return a, fmt.Errorf("the broker doesn't answer (--http names its HTTP port, not Kafka's): %w", err)
	}
	defer response.Body.Close()
	s.answered.Store(true)
	raw := bytes.NewBuffer(make([]byte, 0, min(max(response.ContentLength, 0), 2*maxPartBytes)+bytes.MinRead))
	if _, err := raw.ReadFrom(io.LimitReader(response.Body, maxAnswerBytes)); err != nil {
		return a, fmt.Errorf("the broker's answer broke off: %w", err)
	}
	a, err = decodeAnswer(raw.Bytes())
	switch status := response.StatusCode; {
	case status == http.StatusOK, status == http.StatusServiceUnavailable:
		return a, err
	case status == http.StatusUnauthorized:
		err = errors.New("this needs one of the broker's users: --user NAME:PASSWORD, or --user-file")
	case status == http.StatusNotFound:
		err = fmt.Errorf("%s is no kbroker, or one that is too old for backups", s.URL)
	case a.Error == "":
		err = fmt.Errorf("%s answers %d: %.200s", s.URL, status, bytes.TrimSpace(raw.Bytes()))
	}
	return a, refusal{err}
}

// read returns whole batches, also if one takes several answers.
func (s *Source) read(ctx context.Context, r read) (answer, error) {
	a, err := s.ask(ctx, "read", r)
	for err == nil && a.More && len(a.batches) < maxPieceBytes {
		begun := a.batches
		r.One, r.Skip = true, len(begun)
		a, err = s.ask(ctx, "read", r)
		a.batches = append(begun, a.batches...)
	}
	return a, err
}
