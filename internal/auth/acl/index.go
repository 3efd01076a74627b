package acl

import (
	"net/netip"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/auth"
)

// numKinds is the length of an array that is indexed by Kafka's resource type codes.
const numKinds = int(kmsg.ACLResourceTypeUser) + 1

// index holds all ACLs. It is immutable.
type index struct {
	kinds [numKinds]kindIndex
	// anyResults caches results of allowsAny.
	anyResults   *anyResultCache
	noHostRanges bool
}

// kindIndex holds the ACLs of one resource type.
type kindIndex struct {
	// wildcard holds the entries for the literal name *, or is nil if there are none.
	wildcard *entries
	// literal holds the entries for all other literal names.
	literal  metadata.ShardMap[string, *entries]
	prefixes prefixes
}

// accessCheck is the input and the result of one authorization check.
type accessCheck struct {
	principal auth.Principal
	host      netip.Addr
	op        operations

	// found is set if the resource has an ACL for any principal.
	found           bool
	allowed, denied bool
}

func newAccessCheck(s *auth.Session, op kmsg.ACLOperation) accessCheck {
	return accessCheck{principal: s.Principal, host: s.Host.Unmap(), op: bit(op)}
}

// evaluate applies a resource's entries to a check.
func (x *index) evaluate(q *accessCheck, kind kmsg.ACLResourceType, name string) {
	if kind < 0 || int(kind) >= numKinds {
		return
	}
	k := &x.kinds[kind]
	k.wildcard.evaluate(q)
	if e, ok := k.literal.Get(shardOf(name), name); ok {
		e.evaluate(q)
	}
	k.prefixes.evaluate(q, k.prefixes.longestOf(name))
}

// with returns a copy of the index in which the entries of the changed patterns are replaced by those in img.
func (x *index) with(changed []metadata.ACLPattern, img *metadata.Image) *index {
	next := &index{kinds: x.kinds, anyResults: &anyResultCache{}, noHostRanges: x.noHostRanges}
	var literal [numKinds]map[string]*entries
	var prefixed [numKinds]map[string]*entries
	for _, p := range changed {
		e := newEntries(img.ACLEntries(p), x.noHostRanges)
		of := &literal
		switch {
		case p.PatternType == metadata.ACLPatternPrefixed:
			of = &prefixed
		case p.Name == metadata.AnyACLName:
			next.kinds[p.ResourceType].wildcard = e
			continue
		}
		if of[p.ResourceType] == nil {
			of[p.ResourceType] = map[string]*entries{}
		}
		of[p.ResourceType][p.Name] = e
	}
	for i := range next.kinds {
		k := &next.kinds[i]
		if len(prefixed[i]) > 0 {
			k.prefixes = k.prefixes.with(prefixed[i])
		}
		if len(literal[i]) == 0 {
			continue
		}
		edit := metadata.EditShards(k.literal)
		for name, e := range literal[i] {
			if e == nil {
				edit.Remove(shardOf(name), name)
			} else {
				edit.Set(shardOf(name), name, e)
			}
		}
		k.literal = edit.M
	}
	return next
}

// shardOf picks a ShardMap shard from a few bytes of the name, in constant time.
func shardOf(name string) uint8 {
	h, step := uint32(len(name)), len(name)/8+1
	for i := len(name) - 1; i >= 0; i -= step {
		h = (h ^ uint32(name[i])) * 16777619
	}
	return uint8(h ^ h>>8 ^ h>>16 ^ h>>24)
}
