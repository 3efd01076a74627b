// Package acl authorizes client requests with the same semantics as Kafka's StandardAuthorizer.
//
// An Authorizer does no I/O. It builds an immutable index of the ACLs by resource name from the metadata deltas, and
// checks requests against that index. A check takes no lock, allocates nothing, and costs the same for ten ACLs as for
// ten thousand.
package acl

import (
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/auth"
)

// Authorizer decides whether a client may perform an operation. It is safe for concurrent use, except that calls to
// ApplyDelta must be serialized.
type Authorizer struct {
	cfg   Config
	super principals[bool]
	index atomic.Pointer[index]
}

// Config holds the broker's authorization settings.
type Config struct {
	// SuperUsers are allowed all operations, regardless of the ACLs.
	SuperUsers []auth.Principal
	// OpenWithoutACL is allow.everyone.if.no.acl.found: it allows all operations on a resource that has no ACLs.
	OpenWithoutACL bool
	// NoHostRanges makes a CIDR host match no client, as in Kafka before 4.4.
	NoHostRanges bool
}

// New returns an Authorizer without ACLs.
func New(cfg Config) *Authorizer {
	a := &Authorizer{cfg: cfg}
	for _, p := range cfg.SuperUsers {
		a.super.set(p, true)
	}
	a.index.Store(&index{noHostRanges: cfg.NoHostRanges})
	return a
}

// ApplyDelta applies the ACL changes in a metadata delta. They are visible to all checks that start after it returns.
func (a *Authorizer) ApplyDelta(d metadata.Delta, img *metadata.Image) {
	var changed []metadata.ACLPattern
	for _, r := range d.Configs {
		if p, ok := metadata.ACLPatternOf(r); ok {
			changed = append(changed, p)
		}
	}
	if len(changed) > 0 {
		a.index.Store(a.index.Load().with(changed, img))
	}
}

// Allowed reports whether a client may perform op on a resource.
func (a *Authorizer) Allowed(s *auth.Session, op kmsg.ACLOperation, kind kmsg.ACLResourceType, name string) bool {
	if a.super.get(s.Principal) {
		return true
	}
	q := newAccessCheck(s, op)
	a.index.Load().evaluate(&q, kind, name)
	if q.denied {
		return false
	}
	open := a.cfg.OpenWithoutACL && !q.found
	return q.allowed || open
}

// AllowedOnAny reports whether a client may perform op on at least one resource of a type, like Kafka's
// authorizeByResourceType. The resource need not exist.
func (a *Authorizer) AllowedOnAny(s *auth.Session, op kmsg.ACLOperation, kind kmsg.ACLResourceType) bool {
	// Allowed covers super users and wildcard ACLs, because only wildcard ACLs match an empty resource name. allowsAny
	// covers ACLs for specific names and prefixes.
	return a.Allowed(s, op, kind, "") || a.index.Load().allowsAny(newAccessCheck(s, op), kind)
}
