// Package door is the one rule for all that a broker serves by HTTP: from where a request may come, who its caller is,
// and what that caller may do. docs/running/security.md states it for users.
//
// Guard stands before every path and refuses what web pages of other sites make a browser send. Login stands before
// the paths that show records or change something. Behind it, CallerOf returns who asks, and Caller.May what the
// cluster's access control lists allow them.
package door

import (
	"context"
	"net/http"
	"net/netip"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/auth"
)

// Config says who may come in. The zero value has no users and no rights, and knows no names.
type Config struct {
	// Names are the host names under which browsers may reach the broker, beside those that no site can have.
	Names []string
	// Password says whether a user has this password. nil: there are no users, and callers are anonymous.
	Password func(user, password string) bool
	// Allowed says whether a client may do op on a resource. nil: everybody may do everything.
	Allowed func(s *auth.Session, op kmsg.ACLOperation, kind kmsg.ACLResourceType, name string) bool
}

// Door lets requests in. It is safe for concurrent use.
type Door struct{ cfg Config }

// New makes a Door.
func New(cfg Config) *Door { return &Door{cfg: cfg} }

// Refusal answers a request that isn't let in, in the form that its path has for errors.
type Refusal func(w http.ResponseWriter, status int, reason string)

// Guard passes on all requests but those that come from a web page of another site.
func (d *Door) Guard(next http.Handler, refuse Refusal) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if reason := d.foreign(r); reason != "" {
			refuse(w, http.StatusForbidden, reason)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// Login passes on the requests of the broker's users, or all requests if it has none. Each then has its Caller.
func (d *Door) Login(next http.Handler, refuse Refusal) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c := Caller{Session: auth.Session{Principal: auth.Anonymous, TLS: r.TLS != nil}, door: d}
		if from, err := netip.ParseAddrPort(r.RemoteAddr); err == nil {
			c.Session.Host = from.Addr().Unmap()
		}
		if d.cfg.Password != nil {
			user, password, _ := r.BasicAuth()
			if !d.cfg.Password(user, password) {
				w.Header().Set("WWW-Authenticate", `Basic realm="kbroker", charset="UTF-8"`)
				refuse(w, http.StatusUnauthorized, "authentication required; pass one of the broker's users: curl --user "+
					"NAME:PASSWORD")
				return
			}
			c.Session.Principal, c.Session.Mechanism, c.LoggedIn = auth.User(user), "PLAIN", true
		}
		next.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), callerKey{}, c)))
	})
}

// Admin is Login for paths that get past all rights, such as those that steer tests. A user needs Alter on the
// cluster, with which they could give themselves any other right, too.
func (d *Door) Admin(next http.Handler, refuse Refusal) http.Handler {
	return d.Login(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c := CallerOf(r.Context())
		if c.LoggedIn && !c.MayOnCluster(kmsg.ACLOperationAlter) {
			refuse(w, http.StatusForbidden, c.Session.Principal.String()+" is not authorized: this needs Alter on the cluster")
			return
		}
		next.ServeHTTP(w, r)
	}), refuse)
}

// Caller is who sent a request.
type Caller struct {
	// Session is the caller as a Kafka connection would know them.
	Session auth.Session
	// LoggedIn is false for the anonymous callers of a broker without users.
	LoggedIn bool
	door     *Door
}

type callerKey struct{}

// CallerOf returns the caller of a request that has passed Login. For any other it returns one who may do nothing.
func CallerOf(ctx context.Context) Caller {
	c, _ := ctx.Value(callerKey{}).(Caller)
	return c
}

// May says whether the caller may do op on a resource.
func (c Caller) May(op kmsg.ACLOperation, kind kmsg.ACLResourceType, name string) bool {
	return c.door != nil && (c.door.cfg.Allowed == nil || c.door.cfg.Allowed(&c.Session, op, kind, name))
}

// MayOnCluster is May for the cluster.
func (c Caller) MayOnCluster(op kmsg.ACLOperation) bool {
	return c.May(op, kmsg.ACLResourceTypeCluster, "kafka-cluster")
}
