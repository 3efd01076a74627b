package listen

import (
	"context"
	"errors"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/kbroker/kbroker/cluster/gossip"
)

// Clients choose the names to look up, and a wildcard certificate covers any number of them.
const (
	// maxCachedNames limits the cache. The name that expires first is evicted.
	maxCachedNames = 256
	// maxNameLookups limits the concurrent lookups. Beyond it, a name that isn't cached counts as unknown.
	maxNameLookups = 8
	// nameLookupTimeout limits one lookup, and with it the delay of a request.
	nameLookupTimeout = time.Second
	// foundNameLifetime and missingNameLifetime are how long a result is used. The second is short, because a
	// container's DNS record often appears after its start.
	foundNameLifetime, missingNameLifetime = time.Minute, 5 * time.Second
)

// nameCache resolves host names for requests. It has no goroutine: the caller that finds a name missing or expired
// looks it up. Meanwhile, other callers use the expired result, or wait if there is none.
type nameCache struct {
	resolver gossip.Resolver

	mu      sync.Mutex
	names   map[string]*cachedName
	lookups int
}

// cachedName is the latest result for a name. The cache's mutex guards its fields.
type cachedName struct {
	known     chan struct{} // closed when the first lookup has completed
	addresses []netip.Addr
	expiresAt time.Time
	inLookup  bool
}

// newNameCache returns an empty cache. A nil resolver means the system's.
func newNameCache(resolver gossip.Resolver) *nameCache {
	if resolver == nil {
		resolver = net.DefaultResolver
	}
	return &nameCache{resolver: resolver, names: map[string]*cachedName{}}
}

// resolvesTo reports whether a host name has this address.
func (c *nameCache) resolvesTo(name string, address netip.Addr) bool {
	name = strings.ToLower(name)
	if name == "localhost" { // regardless of the hosts file, as for listen addresses
		return address == netip.AddrFrom4([4]byte{127, 0, 0, 1}) || address == netip.IPv6Loopback()
	}

	entry, mustLookUp := c.entry(name)
	if entry == nil {
		return false
	}
	if mustLookUp {
		c.lookUp(name, entry)
	}
	<-entry.known

	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Contains(entry.addresses, address)
}

// entry returns a name's entry, and whether the caller must look it up. It returns nil if the name isn't cached and too
// many lookups are in progress.
func (c *nameCache) entry(name string) (entry *cachedName, mustLookUp bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	entry = c.names[name]
	isCurrent := entry != nil && (entry.inLookup || time.Now().Before(entry.expiresAt))
	if isCurrent || c.lookups == maxNameLookups {
		return entry, false
	}

	if entry == nil {
		if len(c.names) == maxCachedNames {
			c.evict()
		}
		entry = &cachedName{known: make(chan struct{})}
		c.names[name] = entry
	}
	entry.inLookup = true
	c.lookups++
	return entry, true
}

// evict removes the name that expires first, apart from those that are being looked up.
func (c *nameCache) evict() {
	idle := slices.DeleteFunc(slices.Collect(maps.Keys(c.names)), func(name string) bool { return c.names[name].inLookup })
	delete(c.names, slices.MinFunc(idle, func(a, b string) int {
		return c.names[a].expiresAt.Compare(c.names[b].expiresAt)
	}))
}

// lookUp refreshes an entry. If the name server doesn't respond, the entry keeps its addresses, so that the broker's
// advertised address doesn't change during an outage.
func (c *nameCache) lookUp(name string, entry *cachedName) {
	ctx, cancel := context.WithTimeout(context.Background(), nameLookupTimeout)
	defer cancel()
	found, err := c.resolver.LookupIPAddr(ctx, name)
	dnsErr, isDNSError := errors.AsType[*net.DNSError](err)
	isMissing := isDNSError && dnsErr.IsNotFound

	c.mu.Lock()
	defer c.mu.Unlock()
	if err == nil || isMissing {
		entry.addresses = nil
		for _, a := range found {
			address, _ := netip.AddrFromSlice(a.IP)
			entry.addresses = append(entry.addresses, normalizeAddr(address))
		}
	}
	if entry.expiresAt.IsZero() {
		close(entry.known)
	}
	lifetime := foundNameLifetime
	if len(entry.addresses) == 0 {
		lifetime = missingNameLifetime
	}
	entry.expiresAt, entry.inLookup = time.Now().Add(lifetime), false
	c.lookups--
}
