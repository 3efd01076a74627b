package acl

import (
	"net/netip"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/auth"
)

// maxAnyResults is how many results of allowsAny are cached.
const maxAnyResults = 10_000

// anyResultCache caches results of allowsAny, because computing one scans all entries.
type anyResultCache struct {
	mu      sync.Mutex
	answers map[anyCheck]bool
}

type anyCheck struct {
	principal auth.Principal
	host      netip.Addr
	op        operations
	kind      kmsg.ACLResourceType
}

// allowsAny reports whether there is an entry that allows a client op on some names of which no other entry denies all.
func (x *index) allowsAny(q accessCheck, kind kmsg.ACLResourceType) bool {
	if x.onAny == nil || kind < 0 || int(kind) >= numKinds {
		return false
	}
	key := anyCheck{q.principal, q.host, q.op, kind}
	a := x.onAny
	a.mu.Lock()
	defer a.mu.Unlock()
	answer, known := a.answers[key]
	if !known {
		answer = x.kinds[kind].allowsAny(q)
		if len(a.answers) >= maxAnyResults || a.answers == nil {
			a.answers = map[anyCheck]bool{}
		}
		a.answers[key] = answer
	}
	return answer
}

func (k *kindIndex) allowsAny(q accessCheck) bool {
	k.every.evaluate(&q)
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
