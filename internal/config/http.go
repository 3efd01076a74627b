package config

import (
	"slices"
	"strings"
)

const (
	ownHTTPHost = "http-host"
	ownBackups  = "backups"
)

var httpSettings = []ownSetting{
	{name: ownHTTPHost, argument: "NAME", repeatable: true, separator: ",",
		doc: "A name in the internet's DNS under which browsers reach --http, or *.DOMAIN. Addresses, names without a dot " +
			"and those that listeners advertise need none. Repeatable."},
	{name: ownBackups, argument: "on|off",
		doc: "Whether kbroker backup may copy all records and metadata by HTTP. By default on where --control is on or " +
			"there are users of --user."},
}

// httpPaths decides what HTTP serves beside health and metrics. Where clients need logins or rights and nobody could
// log in by HTTP, nothing is on that only the profile turns on: it would be a way around them.
func (b *builder) httpPaths(c *Config) (err error) {
	hosts := b.own[ownHTTPHost]
	for _, name := range hosts.values {
		if !isName(strings.TrimPrefix(name, "*."), 253, ".-_") {
			return hosts.problem(ownHTTPHost, "%q is not a host's name (allowed: NAME or *.DOMAIN, without a port)", name)
		}
	}
	c.HTTPHosts = hosts.values
	c.NoHTTPLogin = b.restrictsClients(c) && len(c.Users()) == 0
	if v := b.own[ownControl]; c.Control && c.NoHTTPLogin && v.origin.Kind == FromProfile {
		c.Control, b.own[ownControl] = false, ownValue{values: []string{"off"}, origin: v.origin}
	}
	c.AdvertisedAtRunTime = c.AdvertisedAtRunTime && c.Control
	if c.Registry, err = b.registry(c); err != nil {
		return err
	}
	if c.Backups, err = b.onOrOff(ownBackups, c.Control || len(c.Users()) > 0); err != nil {
		return err
	}
	if c.Follow, err = b.follow(c); err != nil {
		return err
	}
	c.UI, err = b.console(c)
	return err
}

// onOrOff reads a switch, which is fallback unless it is given.
func (b *builder) onOrOff(name string, fallback bool) (bool, error) {
	v, given := b.own[name]
	switch choice := strings.ToLower(truth(v.joined())); {
	case !given:
		return fallback, nil
	case choice == "true", choice == "on", choice == "false", choice == "off":
		return choice == "true" || choice == "on", nil
	}
	return false, v.problem(name, "%q is not allowed (allowed: on, off)", v.joined())
}

// restrictsClients says whether clients need rights, or on any listener a login or a certificate.
func (b *builder) restrictsClients(c *Config) bool {
	if _, set := b.get("authorizer.class.name"); set {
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
