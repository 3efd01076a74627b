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

var (
	flaggedAPIs = []HTTPAPI{APIControl, APIConsole, APIRegistry, APIBackups, APILinks, APIPprof}
	allAPIs     = append(slices.Clone(flaggedAPIs), APIWithoutFlag)
)

// RemoteAccess says what an HTTP API asks of callers on other machines. The zero value treats them like local ones.
type RemoteAccess struct {
	// Rejection, if set, is why they are all rejected, with the remedy.
	Rejection string
	// Flag is the flag that ends the rejection, as a user would write it.
	Flag string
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

// exposure holds the facts about a broker that remoteRules depend on.
type exposure struct {
	// requested lists the APIs whose own flag asks for serving other machines.
	requested []HTTPAPI
	hasUsers  bool
	// control is set if the control API is on. Without users, it has opened all records on purpose.
	control       bool
	hasAuthorizer bool
	// kafkaOnLoopback is set if there are Kafka listeners, and other machines reach none.
	kafkaOnLoopback bool
	// kafkaAuthenticates is set if other machines reach a Kafka listener, and must authenticate at each that they reach.
	kafkaAuthenticates bool
	// kafkaEncrypts is like kafkaAuthenticates, for TLS.
	kafkaEncrypts bool
	tlsFlag       bool
	// httpTLSDecided is set if --http-tls is given, with either value, or if this is a test broker.
	httpTLSDecided bool
}

// remoteRule restricts callers on other machines.
type remoteRule struct {
	apis    []HTTPAPI
	applies func(exposure, HTTPAPI) bool
	access  func(HTTPAPI) RemoteAccess
}

// remoteRules keep the HTTP ports, which are often opened only for metrics, from being more open than the Kafka
// listeners. The first rule that applies to an API decides. Without one, other machines are treated like loopback.
var remoteRules = []remoteRule{
	{
		apis:    allAPIs,
		applies: func(e exposure, _ HTTPAPI) bool { return e.tlsFlag && !e.httpTLSDecided },
		access:  rejectUnencrypted,
	},
	{
		apis:    allAPIs,
		applies: func(e exposure, _ HTTPAPI) bool { return e.kafkaEncrypts && e.hasUsers && !e.httpTLSDecided },
		access:  rejectUnencrypted,
	},
	{
		apis: allAPIs,
		applies: func(e exposure, api HTTPAPI) bool {
			return e.kafkaOnLoopback && !e.hasUsers && !slices.Contains(e.requested, api)
		},
		access: rejectLikeKafka,
	},
	{
		apis:    []HTTPAPI{APIConsole, APILinks},
		applies: func(e exposure, _ HTTPAPI) bool { return e.kafkaAuthenticates && !e.hasUsers && !e.control },
		access:  rejectAnonymous,
	},
	{
		apis:    []HTTPAPI{APIBackups, APILinks},
		applies: func(e exposure, _ HTTPAPI) bool { return e.hasAuthorizer && !e.hasUsers && !e.control },
		access:  func(HTTPAPI) RemoteAccess { return RemoteAccess{NeedsACL: true} },
	},
}

const onlyLoopback = "this path responds only to connections from loopback, "

func rejectUnencrypted(HTTPAPI) RemoteAccess {
	const flag = "--" + ownHTTPTLS
	return RemoteAccess{Flag: flag, Rejection: onlyLoopback + "because the broker uses TLS, but its HTTP port is not " +
		"encrypted. Start the broker with " + flag + ", or with " + flag + "=false to allow passwords and records in clear"}
}

func rejectLikeKafka(api HTTPAPI) RemoteAccess {
	const orUser = ", or with --" + ownUser
	flag := "--" + string(api) + " on"
	remedy := flag + orUser
	switch api {
	case APIConsole:
		flag, remedy = "--ui read", "--ui read or --ui write"+orUser
	case APIWithoutFlag:
		flag, remedy = "--"+ownUser, "--"+ownUser
	}
	return RemoteAccess{Flag: flag, Rejection: onlyLoopback + "like the broker's Kafka listeners. To serve other " +
		"machines, start the broker with " + remedy}
}

func rejectAnonymous(HTTPAPI) RemoteAccess {
	const flag = "--" + ownUser
	return RemoteAccess{Flag: flag, Rejection: onlyLoopback + "because Kafka clients must authenticate, but HTTP has no " +
		"users. Start the broker with " + flag + " or --" + ownUserFile + ", which also makes the schema registry ask " +
		"for a login, and turns on SASL for each --listen address without a NAME:// prefix"}
}

// remoteAccess applies remoteRules to each API.
func (b *builder) remoteAccess(c *Config, requested []HTTPAPI) map[HTTPAPI]RemoteAccess {
	if !c.servesHTTPBeyondLoopback() {
		return nil
	}
	e := b.exposure(c, requested)
	access := map[HTTPAPI]RemoteAccess{}
	for _, api := range allAPIs {
		for _, rule := range remoteRules {
			if slices.Contains(rule.apis, api) && rule.applies(e, api) {
				access[api] = rule.access(api)
				break
			}
		}
	}
	return access
}

func (b *builder) exposure(c *Config, requested []HTTPAPI) exposure {
	if at := c.Registry.Address; at != "" && !isBeyondLoopback(at) { // the flag asks for a local registry
		requested = slices.DeleteFunc(requested, func(api HTTPAPI) bool { return api == APIRegistry })
	}
	return exposure{
		requested:          requested,
		hasUsers:           len(c.Users()) > 0,
		control:            c.Control,
		hasAuthorizer:      b.hasAuthorizer(),
		kafkaOnLoopback:    c.servesKafkaOnlyOnLoopback(),
		kafkaAuthenticates: c.AllReachableListeners(b.authenticates),
		kafkaEncrypts:      c.AllReachableListeners(func(l Listener) bool { return l.Protocol.TLS() }),
		tlsFlag:            c.TLS().On,
		httpTLSDecided:     b.own[ownHTTPTLS].origin.Kind != FromDefault || b.forTests,
	}
}

// IsAPIReachable reports whether other machines may reach a port that has an API's paths.
func (c *Config) IsAPIReachable(api HTTPAPI) bool {
	if api == APIRegistry { // it may have ports of its own
		return c.servesHTTPBeyondLoopback()
	}
	return isBeyondLoopback(c.HTTP)
}

func (c *Config) servesHTTPBeyondLoopback() bool {
	return slices.ContainsFunc(append([]string{c.HTTP, c.Registry.Address}, c.Registry.IfFree...), isBeyondLoopback)
}

// servesKafkaOnlyOnLoopback is false for a dedicated controller, which has no listeners.
func (c *Config) servesKafkaOnlyOnLoopback() bool {
	return len(c.Listeners) > 0 && !slices.ContainsFunc(c.Listeners, isReachable)
}

// AllReachableListeners reports whether other machines reach a listener, and each that they reach meets a condition.
func (c *Config) AllReachableListeners(meets func(Listener) bool) bool {
	isException := func(l Listener) bool { return isReachable(l) && !meets(l) }
	return slices.ContainsFunc(c.Listeners, isReachable) && !slices.ContainsFunc(c.Listeners, isException)
}

func isReachable(l Listener) bool { return slices.ContainsFunc(l.Addresses, isBeyondLoopback) }

func (b *builder) authenticates(l Listener) bool {
	return l.Protocol.SASL() || b.requiresCertificate(l)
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

	authenticates := slices.ContainsFunc(c.Listeners, b.authenticates)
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
// asked for TLS, and for an address whose URL doesn't say http://.
func CheckPasswordOverHTTP(address string) error {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		host = address
	}
	if IsThisMachine(host) {
		return nil
	}
	return fmt.Errorf("the command uses TLS, but the password would be sent to %s without encryption. To allow that, "+
		"give the address as http://%[1]s", address)
}
