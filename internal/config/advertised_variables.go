package config

import (
	"net"
	"slices"
	"strconv"
	"strings"
)

// The properties that preceded advertised.listeners. Compose files for wurstmeister's image set them as variables.
const (
	advertisedHostName = "advertised.host.name"
	advertisedPort     = "advertised.port"
)

// randomPortVariable is set by the image's start script if wurstmeister's image would ask Docker for the published
// port.
const randomPortVariable = "IMAGE_PORT_MAY_BE_RANDOM"

// applyAdvertisedVariables applies KAFKA_ADVERTISED_HOST_NAME and KAFKA_ADVERTISED_PORT, unless another setting
// describes the listeners. A variable that has no effect remains an unknown property, and gets that warning.
func (b *builder) applyAdvertisedVariables(listeners []Listener) {
	_, hasListeners := b.get("listeners")
	_, hasAdvertised := b.get(AdvertisedListeners)
	hasAdvertise := b.own[ownAdvertise].origin.Kind != FromDefault
	if hasListeners || hasAdvertised || hasAdvertise || b.forTests || len(listeners) != 1 {
		return
	}
	l := &listeners[0]
	listenHost, listenPort, _ := net.SplitHostPort(l.Addresses[0])
	if IsLoopback(listenHost) {
		return // no other address leads to this broker
	}

	port, _ := strconv.ParseUint(listenPort, 10, 16)
	given := b.unknownVariableFor(advertisedPort)
	if n, err := strconv.ParseUint(trim(given.Value), 10, 16); err == nil && n > 0 {
		port, l.PublishedPort = n, int32(n)
		b.markKnown(given)
	}

	// Only the host reaches a loopback address, and only containers resolve a name without a dot. "auto" serves both.
	given = b.unknownVariableFor(advertisedHostName)
	e := endpoint{host: strings.Trim(trim(given.Value), "[]"), port: int(port)}
	isQualified := isIPv6(e.host) || isName(e.host, maxHostName, ".-_") && strings.Contains(e.host, ".")
	if !isQualified || IsLoopback(e.host) || advertisable(e) != nil {
		return
	}
	b.markKnown(given)

	if l.PublishedPort == 0 && b.environ[randomPortVariable] != "" {
		l.PublishedHost = e.host
		b.warn(given.Origin, "the published port is unknown, because kbroker doesn't use Docker's socket. Only a standalone "+
			"broker advertises %s, and only to clients outside the container's network. Publish a fixed port, and set "+
			"KAFKA_ADVERTISED_PORT to it", net.JoinHostPort(e.host, listenPort))
		return
	}
	l.AdvertisedHost, l.AdvertisedPort = e.host, int32(e.port)
	b.advertiseFrom = given.Origin
}

// unknownVariableFor returns the variable that sets a property which isn't in the table, or the zero Setting.
func (b *builder) unknownVariableFor(property string) Setting {
	for _, s := range b.unknownProperties {
		if s.Name == property && s.Origin.Kind == FromEnvironment {
			return s
		}
	}
	return Setting{}
}

// markKnown withdraws the warning about an unknown property.
func (b *builder) markKnown(s Setting) {
	b.unknownProperties = slices.DeleteFunc(b.unknownProperties, func(o Setting) bool { return o == s })
}
