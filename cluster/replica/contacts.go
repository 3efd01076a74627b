package replica

import "sync"

// Contacts reports to partition leaders which brokers are reachable.
type Contacts interface {
	// Count returns a counter that increases with each fetch from the given broker, for any partition, and with each
	// successful probe of that broker.
	Count(broker int32) uint64
	// Probe asks a broker whether it is still fetching from this broker. It must not block.
	Probe(broker int32)
}

// BrokerContacts implements Contacts. It only tracks brokers that are in the metadata.
type BrokerContacts struct {
	// Send sends a probe without blocking. It calls done exactly once, with true if the broker confirmed its connection.
	Send func(broker int32, done func(connected bool))

	mu      sync.Mutex
	counts  map[int32]uint64
	probing map[int32]bool
}

// Add counts a contact with a broker.
func (c *BrokerContacts) Add(broker int32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.counts == nil {
		c.counts = map[int32]uint64{}
	}
	c.counts[broker]++
}

// Count implements Contacts.
func (c *BrokerContacts) Count(broker int32) uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.counts[broker]
}

// Probe implements Contacts. At most one probe per broker is in flight.
func (c *BrokerContacts) Probe(broker int32) {
	if c.Send == nil || !c.setProbing(broker, true) {
		return
	}
	c.Send(broker, func(connected bool) {
		if connected {
			c.Add(broker)
		}
		c.setProbing(broker, false)
	})
}

func (c *BrokerContacts) setProbing(broker int32, probing bool) (changed bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.probing == nil {
		c.probing = map[int32]bool{}
	}
	changed = c.probing[broker] != probing
	c.probing[broker] = probing
	return changed
}
