package peers

import (
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"sync"
	"time"
)

// rejectionKind is the reason why an incoming connection was rejected, or why the node at an address is not the
// expected one.
type rejectionKind int

const (
	kindNoTLS rejectionKind = iota
	kindCertificate
	kindOwnCertificate
	kindHandshake
	kindNoHello
	kindMalformed
	kindVersion
	kindCluster
	kindNode
	kindSameNode
	kindTimeout
	kindTooMany
	kindFrame
	kinds // number of kinds
)

func (k rejectionKind) String() string {
	return [...]string{
		"the peer does not use TLS, which the cluster key requires",
		"invalid peer certificate", "the peer rejected this broker's certificate", "the TLS handshake failed",
		"the peer does not use kbroker's inter-broker protocol", "malformed handshake",
		"the peer uses a different version of the inter-broker protocol",
		"the peer belongs to another cluster", "the peer expects a different node at this address",
		"the peer's node ID is in use by another process", "the handshake timed out",
		"too many connections", "the peer sent a malformed frame",
	}[k]
}

// rejectionLog logs rejected connections, at most once per rejectionLogInterval for each kind.
type rejectionLog struct {
	log        *slog.Logger
	mu         sync.Mutex
	last       [kinds]time.Time
	suppressed [kinds]int // messages suppressed since the last one
}

func (r *rejectionLog) record(k rejectionKind, remote net.Addr, detail error) {
	now := time.Now()
	r.mu.Lock()
	if last := r.last[k]; !last.IsZero() && now.Sub(last) < rejectionLogInterval {
		r.suppressed[k]++
		r.mu.Unlock()
		return
	}
	more := r.suppressed[k]
	r.last[k], r.suppressed[k] = now, 0
	r.mu.Unlock()
	reason := k.String()
	if k == kindCertificate {
		reason += ": " + certificateProblem(detail)
	}
	args := []any{"remote", remote, "reason", reason}
	if detail != nil {
		args = append(args, "detail", detail)
	}
	if more > 0 {
		args = append(args, "suppressed", more)
	}
	r.log.Warn("rejected a connection on the internal port", args...)
}

// kindOf classifies an error from the TLS handshake or from reading the hello. ok is false if the peer simply
// disconnected.
func kindOf(err error) (k rejectionKind, ok bool) {
	var record tls.RecordHeaderError
	var timeout net.Error
	switch {
	case errors.As(err, &record):
		return kindNoTLS, true
	case certificateProblem(err) != "":
		return kindCertificate, true
	case isCertificateRejection(err):
		return kindOwnCertificate, true
	case errors.Is(err, errNoMagic):
		return kindNoHello, true
	case errors.Is(err, errHello):
		return kindMalformed, true
	case errors.Is(err, errVersion):
		return kindVersion, true
	case errors.Is(err, os.ErrDeadlineExceeded), errors.As(err, &timeout) && timeout.Timeout():
		return kindTimeout, true
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), errors.As(err, &timeout):
		return 0, false
	default:
		return kindHandshake, true
	}
}
