package config

import (
	"fmt"
	"net"
	"slices"
	"strings"
)

// HTTPAPI is a group of HTTP paths that need authentication, named after the flag that enables it.
type HTTPAPI string

const (
	APIControl  HTTPAPI = ownControl
	APIConsole  HTTPAPI = ownUI
	APIRegistry HTTPAPI = ownRegistry
	APIBackups  HTTPAPI = ownBackups
	APILinks    HTTPAPI = ownFollowControl
	APIPprof    HTTPAPI = ownPprof
	// APIWithoutFlag stands for the paths that are always enabled, such as /config.
	APIWithoutFlag HTTPAPI = ""
)

var flaggedAPIs = []HTTPAPI{APIControl, APIConsole, APIRegistry, APIBackups, APILinks, APIPprof}

// RemoteAccess says what an HTTP API asks of callers on other machines. The zero value treats them like local ones.
type RemoteAccess struct {
	// Rejection, if set, is why they are all rejected, with the remedy.
	Rejection string
	// NeedsACL is set if an anonymous caller needs the permission that a user would need.
	NeedsACL bool
}

// requestedAPIs returns the APIs whose own flag the user has set. It must be called before their defaults are stored.
func (b *builder) requestedAPIs() []HTTPAPI {
	return slices.DeleteFunc(slices.Clone(flaggedAPIs), func(api HTTPAPI) bool {
		if b.forTests && api == APIRegistry {
			return false // --http is how tests ask for a registry that their containers can reach
		}
		kind := b.own[string(api)].origin.Kind
		isTestDefault := b.forTests && kind == FromEnvironment // a test broker gets its defaults as variables
		return kind == FromDefault || kind == FromProfile || isTestDefault
	})
}

// remoteAccess keeps the HTTP ports, which are often opened only for metrics, from being more open than the Kafka
// listeners.
func (b *builder) remoteAccess(c *Config, requested []HTTPAPI) map[HTTPAPI]RemoteAccess {
	if !c.servesHTTPBeyondLoopback() {
		return nil
	}
	lacksTLS := c.TLS().On && b.own[ownHTTPTLS].origin.Kind == FromDefault && !b.forTests
	isLocal := c.servesKafkaOnlyOnLoopback() && len(c.Users()) == 0
	bypassesACLs := b.hasAuthorizer() && c.NoHTTPUsers && !c.Control
	if at := c.Registry.Address; at != "" && !isBeyondLoopback(at) { // the flag asks for a local registry
		requested = slices.DeleteFunc(requested, func(api HTTPAPI) bool { return api == APIRegistry })
	}

	access := map[HTTPAPI]RemoteAccess{}
	for _, api := range append(slices.Clone(flaggedAPIs), APIWithoutFlag) {
		switch {
		case lacksTLS:
			access[api] = RemoteAccess{Rejection: unencryptedRejection}
		case isLocal && !slices.Contains(requested, api):
			access[api] = RemoteAccess{Rejection: localRejection(api)}
		case api == APIBackups:
			access[api] = RemoteAccess{NeedsACL: bypassesACLs}
		}
	}
	return access
}

const unencryptedRejection = "this path responds only to connections from loopback, because the broker has --" + ownTLS +
	", but its HTTP port is not encrypted. Start the broker with --" + ownHTTPTLS + ", or with --" + ownHTTPTLS +
	"=false to allow passwords and records in clear"

func localRejection(api HTTPAPI) string {
	remedy := "--" + ownUser
	switch {
	case api == APIConsole:
		remedy = "--ui read or --ui write, or with " + remedy
	case api != APIWithoutFlag:
		remedy = "--" + string(api) + " on, or with " + remedy
	}
	return "this path responds only to connections from loopback, like the broker's Kafka listeners. To serve other " +
		"machines, start the broker with " + remedy
}

func (c *Config) servesHTTPBeyondLoopback() bool {
	return slices.ContainsFunc(append([]string{c.HTTP, c.Registry.Address}, c.Registry.IfFree...), isBeyondLoopback)
}

// servesKafkaOnlyOnLoopback is false for a dedicated controller, which has no listeners.
func (c *Config) servesKafkaOnlyOnLoopback() bool {
	return len(c.Listeners) > 0 && !slices.ContainsFunc(c.Listeners, func(l Listener) bool {
		return slices.ContainsFunc(l.Addresses, isBeyondLoopback)
	})
}

// isBeyondLoopback reports whether other machines may reach a HOST:PORT. An empty address stands for no listener.
func isBeyondLoopback(address string) bool {
	host, _, _ := net.SplitHostPort(address)
	return address != "" && !IsLoopback(strings.ToLower(host))
}

func (b *builder) hasAuthorizer() bool {
	_, set := b.get("authorizer.class.name")
	return set
}

// checkOpenBackups fails if other machines could take a backup without the authentication that Kafka clients need. With
// an authorizer they need an ACL instead, and --control on has opened all records on purpose. It warns if backups
// bypass the protection of the Kafka listeners in another way. A test broker always has the control API, so it doesn't.
func (b *builder) checkOpenBackups(c *Config) error {
	if !c.Backups || !c.NoHTTPUsers || c.HTTP == "" || b.forTests {
		return nil
	}
	enabledBy, given := b.own[ownBackups]
	if !given {
		enabledBy = b.own[ownControl]
	}

	authenticates := slices.ContainsFunc(c.Listeners, func(l Listener) bool {
		return l.Protocol.SASL() || b.requiresCertificate(l)
	})
	if authenticates && isBeyondLoopback(c.HTTP) && !b.hasAuthorizer() && !c.Control {
		return enabledBy.problem(ownBackups, "Kafka clients must authenticate, but anyone who can reach %s could take a "+
			"backup of all records. Pass --%s or --%s, a loopback address as --%s, or --%s off", c.HTTP, ownUser, ownUserFile,
			ownHTTP, ownBackups)
	}
	b.warn(enabledBy.origin, "Kafka clients are restricted, but backups of all records need no password on the HTTP "+
		"port. Pass --%s or --%s, or --%s off", ownUser, ownUserFile, ownBackups)
	return nil
}

// HTTPHasScheme reports whether --http was given as a URL with http://.
func (c *Config) HTTPHasScheme() bool { return c.own[ownHTTP].hadScheme }

// CheckPasswordOverHTTP returns an error if a password would leave this machine in clear. It is for commands that were
// given --tls, and for an address whose URL doesn't say http://.
func CheckPasswordOverHTTP(address string) error {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		host = address
	}
	if IsThisMachine(host) {
		return nil
	}
	return fmt.Errorf("--%s is set, but the password would be sent to %s without encryption. To allow that, give the "+
		"address as http://%[2]s", ownTLS, address)
}
