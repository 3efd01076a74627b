package security

import (
	"log/slog"
	"net"
	"os"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/handlers"
	"github.com/kbroker/kbroker/internal/auth"
	"github.com/kbroker/kbroker/internal/auth/audit"
	"github.com/kbroker/kbroker/internal/auth/sasl"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/httpapi/httpauth"
)

// HTTPGuardDeps is what NewHTTPGuard needs from the broker.
type HTTPGuardDeps struct {
	// Authorizer returns nil while the ACLs are unknown, and nothing is allowed then.
	Authorizer func() handlers.Authorizer
	// StoredLogins returns nil while the metadata may lack users.
	StoredLogins func() *StoredLogins
	Denials      *audit.Denials
	Logger       *slog.Logger
}

// NewHTTPGuard creates the authentication and authorization for all HTTP routes.
func NewHTTPGuard(cfg *config.Config, deps HTTPGuardDeps) *httpauth.Guard {
	guard := httpauth.Config{Names: browserNames(cfg), Password: httpUsers(cfg), Denials: deps.Denials,
		Remote: cfg.RemoteAccess, Logger: deps.Logger}
	if slices.ContainsFunc(cfg.Listeners, func(l config.Listener) bool { return l.Protocol.SASL() }) {
		guard.Stored = newStoredUsers(cfg, deps.StoredLogins).check
	}
	if cfg.Static.Authorizer() != nil {
		guard.Allowed = func(s *auth.Session, op kmsg.ACLOperation, kind kmsg.ACLResourceType, name string) bool {
			a := deps.Authorizer()
			return a != nil && a.Allowed(s, op, kind, name)
		}
	}
	return httpauth.New(guard)
}

// browserNames lists the host names that browsers may use for this broker: the configured ones and the machine's.
func browserNames(cfg *config.Config) []string {
	names := slices.Clone(cfg.HTTPHosts)
	addresses := []string{cfg.HTTP, cfg.Registry.Address}
	for _, l := range cfg.Listeners {
		names = append(names, l.NamedHost())
		addresses = append(addresses, l.Addresses...)
	}
	for _, address := range addresses {
		host, _, _ := net.SplitHostPort(address)
		names = append(names, host)
	}
	machine, _ := os.Hostname()
	return slices.DeleteFunc(append(names, machine), func(name string) bool { return name == "" })
}

// httpUsers returns a password check for the users of --user, or nil if there are none.
func httpUsers(cfg *config.Config) func(user, password string) bool {
	if len(cfg.Users()) == 0 {
		return nil
	}
	passwords := map[string]string{}
	for user, password := range cfg.Users() {
		passwords[user] = string(password)
	}
	plain := sasl.NewPlain(passwords)
	return func(user, password string) bool {
		_, login, err := plain.Begin().Next([]byte("\x00"+user+"\x00"+password), time.Time{})
		return err == nil && login != nil
	}
}
