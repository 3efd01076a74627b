package audit

import (
	"log/slog"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/auth"
	"github.com/kbroker/kbroker/internal/base/logger"
)

// These limit the lines of a minute. Denials are equal if they have the same user, host, operation and resource.
const (
	maxDenialLines      = 1000
	maxEqualDenialLines = 10
)

// Denials logs the requests that the ACLs have denied. It is safe for concurrent use. A nil *Denials logs nothing.
type Denials struct{ lines *logger.Limiter }

// NewDenials returns a Denials. A broker has one, so that its limits cover Kafka and HTTP requests together.
func NewDenials(log *slog.Logger) *Denials {
	return &Denials{lines: logger.NewLimiter(log, maxDenialLines, maxEqualDenialLines)}
}

// Log logs that a request failed, as a whole or in part, because its client may not perform op on a resource. request
// is the name of a Kafka API, or the method and path of an HTTP request.
func (d *Denials) Log(s *auth.Session, request string, op kmsg.ACLOperation, kind kmsg.ACLResourceType,
	resource string) {
	if d == nil {
		return
	}
	attrs := append(ActorOf(s).Attrs(), slog.String("operation", op.String()),
		slog.String("resource_type", kind.String()), name("resource", resource))
	subject := make([]byte, 0, 256)
	for _, a := range attrs {
		subject = append(append(subject, a.Value.String()...), 0)
	}
	d.lines.Log(slog.LevelInfo, string(subject), "request denied", append(attrs, name("request", request))...)
}

// Suppressed returns how many denials weren't logged because of the limits.
func (d *Denials) Suppressed() uint64 { return d.lines.Suppressed() }
