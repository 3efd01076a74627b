package acl

import (
	"net/netip"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/auth"
)

// maxAnyResults is the maximum number of cached allowsAny results.
const maxAnyResults = 10_000

// anyResultCache caches results of allowsAny, because computing one scans all entries.
type anyResultCache struct {
	mu      sync.Mutex
	results map[anyCheck]bool
}

type anyCheck struct {
	principal auth.Principal
	host      netip.Addr
	op        operations
	kind      kmsg.ACLResourceType
}

// allowsAny reports whether some ALLOW entry matches the check and is not completely overridden by a DENY entry.
func (x *index) allowsAny(q accessCheck, kind kmsg.ACLResourceType) bool {
	if x.anyResults == nil || kind < 0 || int(kind) >= numKinds {
		return false
	}
	key := anyCheck{q.principal, q.host, q.op, kind}
	a := x.anyResults
	a.mu.Lock()
	defer a.mu.Unlock()
	response, known := a.results[key]
	if !known {
		response = x.kinds[kind].allowsAny(q)
		if len(a.results) >= maxAnyResults || a.results == nil {
			a.results = map[anyCheck]bool{}
		}
		a.results[key] = response
	}
	return response
}

func (k *kindIndex) allowsAny(q accessCheck) bool {
	k.wildcard.evaluate(&q)
	if q.allowed || q.denied {
		return !q.denied
	}
	for i, p := range k.prefixes.list {
		here := q
		p.entries.evaluate(&here)
		if here.allowed {
			k.prefixes.evaluate(&here, i)
			if !here.denied {
				return true
			}
		}
	}
	for name, e := range k.literal.All() {
		here := q
		e.evaluate(&here)
		if here.allowed {
			k.prefixes.evaluate(&here, k.prefixes.longestOf(name))
			if !here.denied {
				return true
			}
		}
	}
	return false
}
