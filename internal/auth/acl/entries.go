package acl

import (
	"iter"
	"net/netip"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/auth"
)

// operations is a bit set of ACL operations, indexed by Kafka's operation codes.
type operations uint32

// bit returns the set that contains only op, or the empty set for an unknown operation code.
func bit(op kmsg.ACLOperation) operations {
	if op < 0 {
		return 0
	}
	return 1 << op
}

// covered returns the operations that an ACL applies to. Only ALLOW entries imply other operations: allowing Read also
// allows Describe, but denying Read does not deny Describe.
func covered(e metadata.ACLEntry) operations {
	op := kmsg.ACLOperation(e.Operation)
	switch {
	case op == kmsg.ACLOperationAll:
		return ^operations(0)
	case e.Permission == metadata.ACLDeny:
	case op == kmsg.ACLOperationRead, op == kmsg.ACLOperationWrite, op == kmsg.ACLOperationDelete,
		op == kmsg.ACLOperationAlter:
		return bit(op) | bit(kmsg.ACLOperationDescribe)
	case op == kmsg.ACLOperationAlterConfigs:
		return bit(op) | bit(kmsg.ACLOperationDescribeConfigs)
	}
	return bit(op)
}

// wildcardPrincipal is User:*, which matches all clients.
var wildcardPrincipal = auth.User("*")

// entries holds all ACL entries of one resource pattern.
type entries struct {
	wildcard *rules // the wildcard principal's rules; nil if there are none
	principals[*rules]
}

// principals is a map keyed by principal. Principals of type User, the common case, are keyed by name alone, which is
// faster.
type principals[V any] struct {
	users  map[string]V
	others map[auth.Principal]V
}

func (m *principals[V]) get(p auth.Principal) (v V) {
	if p.Type == auth.UserType {
		return m.users[p.Name]
	}
	return m.others[p]
}

func (m *principals[V]) set(p auth.Principal, v V) {
	if m.users == nil {
		m.users, m.others = map[string]V{}, map[auth.Principal]V{}
	}
	if p.Type == auth.UserType {
		m.users[p.Name] = v
	} else {
		m.others[p] = v
	}
}

// newEntries builds the entries of one resource pattern. It returns nil if there are none.
func newEntries(of iter.Seq[metadata.ACLEntry], noHostRanges bool) *entries {
	var e *entries
	for entry := range of {
		if e == nil {
			e = &entries{}
		}
		if noHostRanges && strings.Contains(entry.Host, "/") {
			continue
		}
		kind, name, _ := strings.Cut(entry.Principal, ":")
		p := auth.Principal{Type: kind, Name: name}
		r := e.wildcard
		if p != wildcardPrincipal {
			r = e.get(p)
		}
		if r == nil {
			r = &rules{}
			if p == wildcardPrincipal {
				e.wildcard = r
			} else {
				e.set(p, r)
			}
		}
		r.add(entry)
	}
	return e
}

// evaluate applies the matching entries to a check.
func (e *entries) evaluate(q *accessCheck) {
	if e == nil {
		return
	}
	q.found = true
	if e.wildcard != nil {
		e.wildcard.evaluate(q)
	}
	if r := e.get(q.principal); r != nil {
		r.evaluate(q)
	}
}

// rules holds the operations that a principal is allowed and denied, by client address.
type rules struct {
	anywhere rule
	ranges   map[netip.Prefix]rule
	// lengths holds the distinct prefix lengths of the CIDR ranges that have entries. An address is looked up once for
	// each length. There are at most 33 for IPv4 and 129 for IPv6.
	lengths []rangeLength
	// ranged is the union of the operations of all entries that apply to a CIDR range.
	ranged operations
}

type rule struct{ allowed, denied operations }

type rangeLength struct {
	ipv4 bool
	bits int
}

func (r *rules) add(e metadata.ACLEntry) {
	if e.Host == "*" {
		r.anywhere = r.anywhere.with(e)
		return
	}
	hosts, ok := hostRange(e.Host)
	if !ok {
		return // as in Kafka, host names are accepted but never match
	}
	if r.ranges == nil {
		r.ranges = map[netip.Prefix]rule{}
	}
	r.ranges[hosts] = r.ranges[hosts].with(e)
	r.ranged |= covered(e)
	if length := (rangeLength{hosts.Addr().Is4(), hosts.Bits()}); !slices.Contains(r.lengths, length) {
		r.lengths = append(r.lengths, length)
	}
}

// hostRange parses an ACL's host as a CIDR range. A plain IP address is treated as a range that contains only that
// address.
func hostRange(host string) (netip.Prefix, bool) {
	if strings.Contains(host, "/") {
		p, err := metadata.ParseHostRange(host)
		return p, err == nil
	}
	a, err := netip.ParseAddr(host)
	a = a.Unmap().WithZone("")
	return netip.PrefixFrom(a, a.BitLen()), err == nil
}

func (r rule) with(e metadata.ACLEntry) rule {
	if e.Permission == metadata.ACLDeny {
		r.denied |= covered(e)
	} else {
		r.allowed |= covered(e)
	}
	return r
}

func (r *rules) evaluate(q *accessCheck) {
	r.anywhere.evaluate(q)
	if r.ranged&q.op == 0 {
		return
	}
	for _, length := range r.lengths {
		if length.ipv4 != q.host.Is4() {
			continue
		}
		if hosts, err := q.host.Prefix(length.bits); err == nil {
			r.ranges[hosts].evaluate(q)
		}
	}
}

func (r rule) evaluate(q *accessCheck) {
	q.allowed = q.allowed || r.allowed&q.op != 0
	q.denied = q.denied || r.denied&q.op != 0
}
