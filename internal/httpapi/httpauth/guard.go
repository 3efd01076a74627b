// Package httpauth implements access control for a broker's HTTP server: cross-site protection, authentication and
// authorization. docs/running/security.md describes the rules for users.
//
// RejectCrossSite wraps every path and rejects cross-site browser requests. Authenticate wraps the paths that show
// records or make changes. In their handlers, CallerOf returns the authenticated caller, and Caller.Authorize checks
// the cluster's ACLs.
package httpauth

import (
	"cmp"
	"context"
	"log/slog"
	"net/http"
	"net/netip"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/auth"
	"github.com/kbroker/kbroker/internal/auth/audit"
	"github.com/kbroker/kbroker/internal/base/logger"
	"github.com/kbroker/kbroker/internal/config"
)

// Config configures a Guard. The zero value has no users, no ACLs and no host names.
type Config struct {
	// Names lists the host names at which browsers may reach the broker, in addition to IP addresses and non-public names.
	Names []string
	// Password reports whether a user has this password. If it is nil, there are no users and callers are anonymous.
	Password func(user, password string) bool
	// Stored is like Password, for the users in the cluster's metadata. It is used only if Password is set, and may be
	// nil. An error says why the password can't be checked now.
	Stored func(ctx context.Context, from netip.Addr, user, password string) (bool, error)
	// Allowed reports whether a client may perform op on a resource. If it is nil, everything is allowed.
	Allowed func(s *auth.Session, op kmsg.ACLOperation, kind kmsg.ACLResourceType, name string) bool
	// Denials logs the requests that Allowed denies. It may be nil.
	Denials *audit.Denials
	// Remote says what each API asks of callers on other machines.
	Remote map[config.HTTPAPI]config.RemoteAccess
	// Logger logs wrong passwords. It may be nil.
	Logger *slog.Logger
}

// These limit the lines of a minute about wrong passwords.
const (
	maxFailureLines        = 600
	maxFailureLinesPerHost = 10
)

// Guard provides the access control middleware. It is safe for concurrent use.
type Guard struct {
	cfg      Config
	api      config.HTTPAPI
	failures *logger.Limiter
}

// New returns the Guard of the paths that have no flag of their own.
func New(cfg Config) *Guard {
	log := cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))
	return &Guard{cfg: cfg, api: config.APIWithoutFlag,
		failures: logger.NewLimiter(log, maxFailureLines, maxFailureLinesPerHost)}
}

// For returns the Guard of an API.
func (g *Guard) For(api config.HTTPAPI) *Guard {
	return &Guard{cfg: g.cfg, api: api, failures: g.failures}
}

// RejectFunc writes the response to a rejected request, in the error format that the request's path uses.
type RejectFunc func(w http.ResponseWriter, status int, reason string)

// RejectCrossSite rejects cross-site browser requests, and passes all others to next.
func (g *Guard) RejectCrossSite(next http.Handler, reject RejectFunc) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if reason := g.crossSiteReason(r); reason != "" {
			reject(w, http.StatusForbidden, reason)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// Admits reports whether the API responds to the machine that a request comes from.
func (g *Guard) Admits(r *http.Request) bool { return g.admits(isLocal(r)) }

func (g *Guard) admits(isLocal bool) bool { return isLocal || g.cfg.Remote[g.api].Rejection == "" }

// Authenticate requires HTTP basic authentication as one of the broker's users, unless the broker has no users. It
// attaches a Caller to each request.
func (g *Guard) Authenticate(next http.Handler, reject RejectFunc) http.Handler {
	return g.authenticate(next, reject, anyUser)
}

// audience says which users a path is for.
type audience int

const (
	anyUser audience = iota
	// administrators are never stored users, so it doesn't help to retry a password that can't be checked now.
	administrators
)

func (g *Guard) authenticate(next http.Handler, reject RejectFunc, to audience) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// This comes first, so that a browser doesn't ask for a password that it would send in clear.
		if !g.Admits(r) {
			reject(w, http.StatusForbidden, g.cfg.Remote[g.api].Rejection)
			return
		}

		c := Caller{Session: auth.Session{Principal: auth.Anonymous, TLS: r.TLS != nil, Host: ipOf(r.RemoteAddr)}, guard: g,
			request: r.Method + " " + r.URL.Path, isLocal: isLocal(r)}
		if g.cfg.Password != nil {
			if err := g.logIn(r, &c); err != nil && to == anyUser {
				reject(w, http.StatusServiceUnavailable, err.Error())
				return
			}
			if !c.LoggedIn {
				w.Header().Set("WWW-Authenticate", `Basic realm="kbroker", charset="UTF-8"`)
				reject(w, http.StatusUnauthorized, "authentication required; log in as one of the broker's users, for example with curl --user "+
					"NAME:PASSWORD")
				return
			}
		}
		ctx := audit.WithActor(r.Context(), audit.ActorOf(&c.Session))
		next.ServeHTTP(w, r.WithContext(context.WithValue(ctx, callerKey{}, c)))
	})
}

// logIn makes c the user that a request names, if the request has that user's password.
func (g *Guard) logIn(r *http.Request, c *Caller) (err error) {
	user, password, given := r.BasicAuth()
	c.LoggedIn = g.cfg.Password(user, password)
	if given && !c.LoggedIn && g.cfg.Stored != nil {
		if c.IsStored, err = g.cfg.Stored(r.Context(), c.Session.Host, user, password); err != nil {
			return err
		}
		c.LoggedIn = c.IsStored
	}

	switch {
	case c.LoggedIn:
		c.Session.Principal, c.Session.Mechanism = auth.User(user), "PLAIN"
	case given: // browsers and many clients first try without a password
		g.logFailure(r, *c)
	}
	return nil
}

// logFailure logs a wrong password. As for SASL, the line has no user name, because that may be a misplaced password.
func (g *Guard) logFailure(r *http.Request, c Caller) {
	g.failures.Log(slog.LevelWarn, c.Session.Host.String(), "HTTP authentication failed",
		slog.String("remote", r.RemoteAddr), slog.String("request", logger.Untrusted(c.request)),
		slog.String("reason", "invalid user name or password"))
}

// NotForStoredUsers is the reason for rejecting a stored user's request that needs Alter on the cluster.
const NotForStoredUsers = "this operation is only for the users of --user and --user-file, not for stored SCRAM users"

// RequireAdmin is like Authenticate, for paths that bypass all ACLs, such as the control API. The user needs the Alter
// permission on the cluster. That permission is enough, because a user who has it can create any ACL anyway.
func (g *Guard) RequireAdmin(next http.Handler, reject RejectFunc) http.Handler {
	return g.authenticate(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c := CallerOf(r.Context())
		if c.IsStored {
			reject(w, http.StatusForbidden, NotForStoredUsers)
			return
		}
		if c.needsAdminACL(g.api) && !c.AuthorizeOnCluster(kmsg.ACLOperationAlter) {
			reject(w, http.StatusForbidden, c.Session.Principal.String()+" is not authorized: this operation requires Alter on the cluster")
			return
		}
		next.ServeHTTP(w, r)
	}), reject, administrators)
}

// Caller is the sender of a request.
type Caller struct {
	// Session is the caller's identity, as on a Kafka connection.
	Session auth.Session
	// LoggedIn is false for the anonymous callers of a broker without users.
	LoggedIn bool
	// IsStored is set for a user from the cluster's metadata. Over HTTP, such a user never has Alter on the cluster:
	// without an authorizer every user would, and could then take backups or reset the broker.
	IsStored bool
	guard    *Guard
	request  string // the method and path
	isLocal  bool
}

// needsAdminACL reports whether the ACLs decide if the caller is an administrator of an API.
func (c Caller) needsAdminACL(api config.HTTPAPI) bool {
	return c.LoggedIn || (c.guard.cfg.Remote[api].NeedsACL && !c.isLocal)
}

// MayAdminister reports whether RequireAdmin would pass the caller's requests to an API. It logs no denial.
func (c Caller) MayAdminister(api config.HTTPAPI) bool {
	if c.guard == nil || !c.guard.For(api).admits(c.isLocal) {
		return false
	}
	return !c.needsAdminACL(api) || c.MayOnCluster(kmsg.ACLOperationAlter)
}

type callerKey struct{}

// CallerOf returns the caller of a request that has passed through Authenticate. For any other request, the result has
// no permissions.
func CallerOf(ctx context.Context) Caller {
	c, _ := ctx.Value(callerKey{}).(Caller)
	return c
}

// clusterResource is the ACL resource name of the cluster.
const clusterResource = "kafka-cluster"

// Authorize reports whether the caller may perform op on a resource. If not, it logs a denial, so the request must be
// rejected.
func (c Caller) Authorize(op kmsg.ACLOperation, kind kmsg.ACLResourceType, name string) bool {
	allowed := c.May(op, kind, name)
	if !allowed && c.guard != nil {
		c.guard.cfg.Denials.Log(&c.Session, c.request, op, kind, name)
	}
	return allowed
}

// AuthorizeOnCluster is like Authorize, for the cluster resource.
func (c Caller) AuthorizeOnCluster(op kmsg.ACLOperation) bool {
	return c.Authorize(op, kmsg.ACLResourceTypeCluster, clusterResource)
}

// May is like Authorize, for a check that denies nothing: it decides what to show, or has another check as its
// fallback.
func (c Caller) May(op kmsg.ACLOperation, kind kmsg.ACLResourceType, name string) bool {
	if c.IsStored && op == kmsg.ACLOperationAlter && kind == kmsg.ACLResourceTypeCluster {
		return false
	}
	return c.guard != nil && (c.guard.cfg.Allowed == nil || c.guard.cfg.Allowed(&c.Session, op, kind, name))
}

// MayOnCluster is like May, for the cluster resource.
func (c Caller) MayOnCluster(op kmsg.ACLOperation) bool {
	return c.May(op, kmsg.ACLResourceTypeCluster, clusterResource)
}
