package config

import (
	"slices"
	"strings"
)

const (
	ownHTTPHost = "http-host"
	ownBackups  = "backups"
	ownPprof    = "pprof"
)

// maxHostName is the maximum length of a DNS name.
const maxHostName = 253

var httpSettings = []ownSetting{
	{name: ownHTTPHost, argument: "NAME", repeatable: true, separator: ",",
		doc: "Host name that browsers may use to reach the --http listener. *.DOMAIN allows all names in that domain. IP " +
			"addresses, names without a dot and advertised listener hosts are always allowed. Repeatable."},
	{name: ownBackups, argument: "on|off",
		doc: "Allow 'kbroker backup' to read all records and metadata over HTTP. On by default if --control is on or " +
			"--user is set."},
	{name: ownPprof, argument: "on|off",
		doc: "Serve CPU, heap and goroutine profiles for 'go tool pprof' below /debug/pprof, to those who may read " +
			"/config. Off by default."},
}

// httpPaths decides which HTTP APIs are enabled besides health checks and metrics. HTTP clients have to authenticate
// only if --user or --user-file defines users. If there are no such users but Kafka clients are authenticated or
// authorized, these APIs are off by default, because they would bypass Kafka's authentication and ACLs.
func (b *builder) httpPaths(c *Config) (err error) {
	hosts := b.own[ownHTTPHost]
	for _, name := range hosts.values {
		if !isName(strings.TrimPrefix(name, "*."), maxHostName, ".-_") {
			return hosts.problem(ownHTTPHost, "invalid host name %q: must be NAME or *.DOMAIN, without a port", name)
		}
	}
	c.HTTPHosts = hosts.values
	requested := b.requestedAPIs()
	c.NoHTTPUsers = b.restrictsClients(c) && len(c.Users()) == 0
	if v := b.own[ownControl]; c.Control && c.NoHTTPUsers && v.origin.Kind == FromProfile {
		c.Control, b.own[ownControl] = false, ownValue{values: []string{"off"}, origin: v.origin}
	}
	c.AdvertisedAtRunTime = c.AdvertisedAtRunTime && c.Control
	if c.Registry, err = b.registry(c); err != nil {
		return err
	}
	if c.Backups, err = b.onOrOff(ownBackups, c.Control || len(c.Users()) > 0); err != nil {
		return err
	}
	b.refuseStart(b.checkOpenBackups(c))
	if c.Pprof, err = b.onOrOff(ownPprof, false); err != nil {
		return err
	}
	if c.Follow, err = b.clusterLink(c); err != nil {
		return err
	}
	if c.UI, err = b.console(c); err != nil {
		return err
	}
	c.RemoteAccess = b.remoteAccess(c, requested)
	return nil
}

// fallbackHTTP returns a free loopback port for a node that starts from Kafka's properties in the dev profile, if it is
// standalone or its only voter is on this machine, and otherwise "". Such properties give each broker of a machine its
// own ports, but know nothing of the HTTP port.
func (b *builder) fallbackHTTP(c *Config) string {
	_, hasListeners := b.get("listeners")
	_, hasRoles := b.get("process.roles")
	isFromKafka := hasListeners || hasRoles
	isDefault := b.own[ownHTTP].origin.Kind == FromDefault
	if isFromKafka && isDefault && (c.Cluster == nil || b.hasOneLocalVoter()) && c.Profile == ProfileDev {
		return "127.0.0.1:0"
	}
	return ""
}

func (b *builder) httpMayHaveMoved(c *Config) bool {
	if origin := b.own[ownHTTP].origin.Kind; origin == FromFlag || origin == FromEnvironment {
		return false
	}
	fallsBackWithZooKeeper := c.ZooKeeper != nil && c.ZooKeeper.FallbackHTTP != ""
	return c.FallbackHTTP != "" || fallsBackWithZooKeeper
}

// onOrOff parses a boolean setting, and returns fallback if it isn't set.
func (b *builder) onOrOff(name string, fallback bool) (bool, error) {
	v, given := b.own[name]
	switch choice := strings.ToLower(normalizeBool(v.joined())); {
	case !given:
		return fallback, nil
	case choice == "true", choice == "on", choice == "false", choice == "off":
		return choice == "true" || choice == "on", nil
	}
	return false, v.problem(name, "invalid value %q: must be on or off", v.joined())
}

// restrictsClients reports whether there is an authorizer, or any listener requires SASL or a client certificate.
func (b *builder) restrictsClients(c *Config) bool {
	if b.hasAuthorizer() {
		return true
	}
	return slices.ContainsFunc(c.Listeners, func(l Listener) bool {
		certificates, set := b.get(ListenerName(l.Name, "ssl.client.auth"))
		if !set {
			certificates, _ = b.get("ssl.client.auth")
		}
		return l.Protocol.SASL() || strings.EqualFold(trim(certificates.Value), "required")
	})
}
