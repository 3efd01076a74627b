// Package acl decides what clients may do, by Kafka's rules (StandardAuthorizer).
//
// An Authorizer is a core: it is given every metadata change and decides from an immutable index, which has the entries
// by resource name. A check takes no lock and allocates nothing, and costs the same for ten entries and for ten
// thousand.
package acl

import (
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/auth"
)

// Authorizer decides whether a client may perform an operation. Its methods can be called from any goroutine, but
// Follow only from one at a time.
type Authorizer struct {
	cfg   Config
	super principals[bool]
	index atomic.Pointer[index]
}

// Config holds the broker's authorization settings.
type Config struct {
	// SuperUsers may do everything, regardless of the ACLs.
	SuperUsers []auth.Principal
	// OpenWithoutACL allows everybody everything on a resource that no ACL applies to.
	OpenWithoutACL bool
}

// New returns an Authorizer that knows no ACLs yet.
func New(cfg Config) *Authorizer {
	a := &Authorizer{cfg: cfg}
	for _, p := range cfg.SuperUsers {
		a.super.set(p, true)
	}
	a.index.Store(&index{})
	return a
}

// Follow takes over the ACLs that a change of the metadata touches. Checks made after it returns see them.
func (a *Authorizer) Follow(d metadata.Delta, img *metadata.Image) {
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

// Allowed reports whether a client may do op on a resource.
func (a *Authorizer) Allowed(s *auth.Session, op kmsg.ACLOperation, kind kmsg.ACLResourceType, name string) bool {
	if a.super.get(s.Principal) {
		return true
	}
	q := newAccessCheck(s, op)
	a.index.Load().evaluate(&q, kind, name)
	return !q.denied && (q.allowed || a.cfg.OpenWithoutACL && !q.found)
}

// AllowedOnAny reports whether a client may do op on at least one resource of a kind, whatever its name. It doesn't
// matter whether there is such a resource.
func (a *Authorizer) AllowedOnAny(s *auth.Session, op kmsg.ACLOperation, kind kmsg.ACLResourceType) bool {
	// No entry is about the empty name but those for every name.
	return a.Allowed(s, op, kind, "") || a.index.Load().allowsAny(newAccessCheck(s, op), kind)
}
