package config

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
)

// endpoint is a parsed NAME://HOST:PORT.
type endpoint struct {
	name, host string
	port       int
}

func (e endpoint) address() string { return net.JoinHostPort(e.host, strconv.Itoa(e.port)) }

// parseEndpoint parses NAME://HOST:PORT. As in Kafka, it converts the name to upper case.
func parseEndpoint(s string) (endpoint, error) {
	name, address, ok := strings.Cut(s, "://")
	if !ok || name == "" || strings.ContainsAny(name, " :/") {
		return endpoint{}, fmt.Errorf("%q is not NAME://HOST:PORT", s)
	}
	if err := checkAddress(address); err != nil {
		return endpoint{}, err
	}
	host, port, _ := net.SplitHostPort(address)
	n, _ := strconv.Atoi(port)
	return endpoint{name: strings.ToUpper(name), host: host, port: n}, nil
}

// resolveListeners builds the listeners, either from --listen and --advertise or from Kafka's listeners and
// advertised.listeners. Kafka's properties are more detailed, so they take precedence. The exception is a --listen or
// --advertise on the command line, which overrides a property from the environment or a file.
func (b *builder) resolveListeners() ([]Listener, error) {
	endpoints, problem, err := b.listenEndpoints()
	if err != nil {
		return nil, err
	}
	protocols, err := b.protocols()
	if err != nil {
		return nil, err
	}
	controllers := b.upper("controller.listener.names")
	var listeners []Listener
	index := map[string]int{}
	for _, e := range endpoints {
		if slices.Contains(controllers, e.name) {
			continue
		}
		protocol, ok := protocols[e.name]
		if !ok {
			return nil, problem("no security protocol is defined for the listener %s. Add it to listener.security.protocol.map",
				e.name)
		}
		i, found := index[e.name]
		if !found {
			i = len(listeners)
			index[e.name] = i
			listeners = append(listeners, Listener{Name: e.name, Protocol: protocol})
		}
		for _, l := range listeners {
			if e.port != 0 && slices.Contains(l.Addresses, e.address()) {
				return nil, problem("the address %s is listed twice", e.address())
			}
		}
		listeners[i].Addresses = append(listeners[i].Addresses, e.address())
	}
	if len(listeners) == 0 {
		return nil, problem("there is no listener for clients. Add one that isn't in controller.listener.names")
	}
	b.warnOfOverridden(listeners)
	if err := b.resolveAdvertised(listeners, index, controllers); err != nil {
		return nil, err
	}
	if name, set := b.get("inter.broker.listener.name"); set {
		if _, ok := index[strings.ToUpper(trim(name.Value))]; !ok {
			return nil, fmt.Errorf("%s: inter.broker.listener.name: there is no listener %s. Use a name from the listeners "+
				"property", name.Origin.place(), name.Value)
		}
	}
	return listeners, nil
}

// imageListen is the container images' default for --listen.
const imageListen = "0.0.0.0:9092"

// warnOfOverridden warns if --listen is set, but Kafka's "listeners" property overrides it.
func (b *builder) warnOfOverridden(listeners []Listener) {
	listen := b.own[ownListen]
	if listen.origin.Kind == FromDefault || listen.origin == b.listenFrom {
		return
	}
	if listen.joined() != imageListen || !slices.ContainsFunc(listeners, func(l Listener) bool {
		host, _, _ := net.SplitHostPort(l.Addresses[0])
		return !IsLoopback(host)
	}) {
		b.warn(listen.origin, "ignored, because the listeners are set in %s: %s", b.listenFrom.place(),
			endpointsOf(listeners))
	}
}

// listenersWithout returns the names of the listeners whose protocol lacks a feature, such as TLS. The has callback
// tests a protocol for that feature.
func listenersWithout(listeners []Listener, has func(Protocol) bool) (names []string) {
	for _, l := range listeners {
		if !has(l.Protocol) {
			names = append(names, l.Name)
		}
	}
	return names
}

type problemFunc func(format string, args ...any) error

func propertyProblem(s Setting) problemFunc {
	return func(format string, args ...any) error {
		return fmt.Errorf("%s: %s: %s", s.Origin.place(), s.Name, fmt.Sprintf(format, args...))
	}
}

// listenEndpoints returns the endpoints to listen on, and a function that reports problems with them.
func (b *builder) listenEndpoints() ([]endpoint, problemFunc, error) {
	listen := b.own[ownListen]
	property, set := b.get("listeners")
	if !set {
		property, set = b.derivedListeners(listen)
	}
	if set && !(listen.origin.Kind == FromFlag && property.Origin.Kind != FromFlag) {
		b.listenFrom = property.Origin
		problem := propertyProblem(property)
		var endpoints []endpoint
		var names []string
		for _, s := range SplitList(property.Value) {
			e, err := parseEndpoint(s)
			if err != nil {
				return nil, nil, problem("%v", err)
			}
			if slices.Contains(names, e.name) &&
				!slices.ContainsFunc(endpoints,
					func(o endpoint) bool { return o.name == e.name && o.port == e.port && isIPv6(o.host) != isIPv6(e.host) }) {
				return nil, nil, problem("each listener must have a different name, but %s is listed twice", e.name)
			}
			endpoints, names = append(endpoints, e), append(names, e.name)
		}
		return endpoints, problem, nil
	}
	b.listenFrom = listen.origin
	problem := func(format string, args ...any) error { return listen.problem(ownListen, format, args...) }
	unnamed, err := b.listenerOfAddress()
	if err != nil {
		return nil, nil, err
	}
	var endpoints []endpoint
	for _, s := range listen.values {
		if !strings.Contains(s, "://") {
			s = unnamed + "://" + s
		}
		e, err := parseEndpoint(s)
		if err != nil {
			return nil, nil, problem("%v", err)
		}
		endpoints = append(endpoints, e)
	}
	return endpoints, problem, nil
}

// derivedListeners handles environments that set only KAFKA_ADVERTISED_LISTENERS. Like Kafka's container images, it
// listens on the same ports on all interfaces.
func (b *builder) derivedListeners(listen ownValue) (Setting, bool) {
	advertised, set := b.get("advertised.listeners")
	if !set || advertised.Origin.Kind != FromEnvironment || listen.origin.Kind > FromEnvironment {
		return Setting{}, false
	}
	var derived []string
	for _, s := range SplitList(advertised.Value) {
		e, err := parseEndpoint(s)
		if err != nil {
			return Setting{}, false // resolveAdvertised reports the problem
		}
		e.host = "0.0.0.0"
		derived = append(derived, e.name+"://"+e.address())
	}
	return Setting{Name: "listeners", Value: strings.Join(derived, ","), Origin: advertised.Origin}, true
}

func isIPv6(host string) bool {
	a, err := netip.ParseAddr(host)
	return err == nil && a.Is6()
}

// protocols reads listener.security.protocol.map. If it isn't set, each protocol name maps to itself, so a listener
// must be named after its protocol.
func (b *builder) protocols() (map[string]Protocol, error) {
	protocols := map[string]Protocol{}
	s, set := b.get("listener.security.protocol.map")
	if !set {
		for i, name := range securityProtocols {
			protocols[name] = Protocol(i)
		}
		return protocols, nil
	}
	for _, entry := range listEntries(unquote(s.Value), nil) {
		name, value, ok := strings.Cut(entry, ":")
		protocol, known := ParseProtocol(strings.ToUpper(trim(value)))
		if !ok || trim(name) == "" || !known {
			return nil, propertyProblem(s)("%q is not NAME:PROTOCOL. The protocols are %s", entry,
				strings.Join(securityProtocols, ", "))
		}
		protocols[strings.ToUpper(trim(name))] = protocol
	}
	return protocols, nil
}

// resolveAdvertised sets the address that each listener advertises to clients.
func (b *builder) resolveAdvertised(listeners []Listener, index map[string]int, controllers []string) error {
	property, set := b.get("advertised.listeners")
	advertise := b.own[ownAdvertise]
	b.advertiseFrom = advertise.origin
	if set && !(advertise.origin.Kind == FromFlag && property.Origin.Kind != FromFlag) {
		b.advertiseFrom = property.Origin
		if advertise.origin.Kind != FromDefault && !strings.EqualFold(advertise.joined(), "auto") {
			b.warn(advertise.origin, "ignored, because advertised.listeners is set in %s", property.Origin.place())
		}
		for _, s := range SplitList(property.Value) {
			problem := propertyProblem(property)
			e, err := parseEndpoint(s)
			if err != nil {
				return problem("%v", err)
			}
			if slices.Contains(controllers, e.name) {
				continue
			}
			i, ok := index[e.name]
			if !ok {
				return problem("there is no listener %s. Use a name from the listeners property", e.name)
			}
			// For an empty host, Kafka advertises the machine's host name. If the port is the listener's own, kbroker instead
			// advertises the address that each client connected to, because clients often can't resolve the machine's host name.
			if e.host == "" && e.port != 0 {
				if _, port, _ := net.SplitHostPort(listeners[i].Addresses[0]); port == strconv.Itoa(e.port) {
					continue
				}
				e.host, _ = os.Hostname() // if it fails, advertisable rejects the empty host
			}
			if err := advertisable(e); err != nil {
				return problem("%v", err)
			}
			if strings.ContainsAny(e.host, "{$") {
				b.warn(property.Origin, "the advertised host %q contains a placeholder that was not expanded", e.host)
			}
			listeners[i].AdvertisedHost, listeners[i].AdvertisedPort = e.host, int32(e.port)
		}
		return nil
	}
	for _, s := range advertise.values {
		if strings.EqualFold(s, "auto") {
			continue
		}
		problem := func(err error) error {
			return advertise.problem(ownAdvertise, "%v (use auto or HOST:PORT)", err)
		}
		name, address, named := strings.Cut(s, "://")
		if !named {
			address = s
			name = "ALL"
		}
		e, err := parseEndpoint(name + "://" + address)
		if err != nil {
			return problem(err)
		}
		if err := advertisable(e); err != nil {
			return problem(err)
		}
		if _, ok := index[e.name]; named && !ok {
			return problem(fmt.Errorf("there is no listener %s. Use the name of a configured listener", e.name))
		}
		for i := range listeners {
			if !named || listeners[i].Name == e.name {
				listeners[i].AdvertisedHost, listeners[i].AdvertisedPort = e.host, int32(e.port)
			}
		}
	}
	return nil
}

// advertisable returns an error for an address that no client can connect to.
func advertisable(e endpoint) error {
	if a, err := netip.ParseAddr(e.host); e.host == "" || (err == nil && a.IsUnspecified()) {
		return fmt.Errorf("clients can't connect to the host %q. Advertise an address that they can reach", e.host)
	}
	if e.port == 0 {
		return fmt.Errorf("clients can't connect to port 0. Advertise the port that they can reach")
	}
	return nil
}

// upper returns the entries of a LIST property in upper case.
func (b *builder) upper(name string) []string {
	s, _ := b.get(name)
	list := SplitList(s.Value)
	for i := range list {
		list[i] = strings.ToUpper(list[i])
	}
	return list
}

// endpointsOf returns the listeners in the format of Kafka's listeners property.
func endpointsOf(listeners []Listener) string {
	var list []string
	for _, l := range listeners {
		for _, a := range l.Addresses {
			list = append(list, l.Name+"://"+a)
		}
	}
	return strings.Join(list, ",")
}

func advertisedOf(listeners []Listener) string {
	var list []string
	for _, l := range listeners {
		if l.AdvertisedHost != "" {
			list = append(list, l.Name+"://"+l.advertised())
		}
	}
	return strings.Join(list, ",")
}
