package config

import (
	"fmt"
	"slices"
)

// AdvertisedListeners is the name of the property with the addresses that clients are given.
const AdvertisedListeners = "advertised.listeners"

// AllowAdvertisedChanges makes advertised.listeners a dynamic per-broker config, as it is in ZooKeeper-based Kafka.
// Older Testcontainers modules rely on that. It is only for a standalone broker that hasn't started.
func (c *Config) AllowAdvertisedChanges() {
	static := *c.Static
	static.advertisable = nil
	for _, l := range c.Listeners {
		static.advertisable = append(static.advertisable, l.Name)
	}
	c.Static = &static
}

// AllowsAdvertisedChanges reports whether advertised.listeners is a dynamic config.
func (s *Static) AllowsAdvertisedChanges() bool { return s != nil && len(s.advertisable) > 0 }

// ParseAdvertised parses a dynamic value of advertised.listeners. It returns all listeners, with only their names and
// the advertised addresses that the value has.
func (s *Static) ParseAdvertised(value string) ([]Listener, error) {
	listeners := make([]Listener, len(s.advertisable))
	for i, name := range s.advertisable {
		listeners[i].Name = name
	}
	for _, entry := range SplitList(value) {
		e, err := parseEndpoint(entry)
		if err != nil {
			return nil, err
		}
		if err := advertisable(e); err != nil {
			return nil, err
		}
		i := slices.Index(s.advertisable, e.name)
		if i < 0 {
			return nil, fmt.Errorf("there is no listener %s. Use a name from the listeners property", e.name)
		}
		listeners[i].AdvertisedHost, listeners[i].AdvertisedPort = e.host, int32(e.port)
	}
	return listeners, nil
}
