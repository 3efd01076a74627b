package metadata

import (
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"
)

// ACLs are stored as configs of a private resource type (one that Kafka doesn't define), so that older brokers preserve
// them. The resource name is the ACL's resource pattern, the config key is the access control entry, and the value is
// empty:
//
//	resource  TYPE PATTERN NAME                     TOPIC PREFIXED orders-
//	setting   PERMISSION OPERATION "HOST" PRINCIPAL  ALLOW READ "10.0.0.0/8" User:alice
//
// Hosts are quoted as in Go; names and principals extend to the end of the string and may contain spaces. A broker
// ignores entries with unknown keywords, since they refer to features that it doesn't support.

var aclTable = &table[ACL]{kind: resourceACL,
	encode: func(ACL) string { return "" },
	decode: func(c storedConfig) (ACL, bool) {
		p, knownPattern := parseACLPattern(c.name)
		e, knownEntry := parseACLEntry(c.key)
		return ACL{p, e}, knownPattern && knownEntry
	}}

// Kafka's codes for the ACL resource types, pattern types and permission types that this package uses.
const (
	aclResourceCluster int8 = 4

	aclPatternAny      int8 = 1
	aclPatternMatch    int8 = 2
	ACLPatternLiteral  int8 = 3
	ACLPatternPrefixed int8 = 4

	aclAny int8 = 1

	ACLDeny  int8 = 2
	ACLAllow int8 = 3
)

// The names of those codes, indexed by code. Codes with an empty name can't be stored.
var (
	aclResources = []string{2: "TOPIC", "GROUP", "CLUSTER", "TRANSACTIONAL_ID", "DELEGATION_TOKEN", "USER"}
	aclPatterns  = []string{ACLPatternLiteral: "LITERAL", "PREFIXED"}
	aclOperation = []string{2: "ALL", "READ", "WRITE", "CREATE", "DELETE", "ALTER", "DESCRIBE", "CLUSTER_ACTION",
		"DESCRIBE_CONFIGS", "ALTER_CONFIGS", "IDEMPOTENT_WRITE", "CREATE_TOKENS", "DESCRIBE_TOKENS", "TWO_PHASE_COMMIT"}
	aclPermissions = []string{ACLDeny: "DENY", "ALLOW"}
)

// AnyACLName is the literal name that matches every resource of a type.
const AnyACLName = "*"

// ACLPattern is the resource pattern of an ACL: a resource type with a literal or prefixed name.
type ACLPattern struct {
	ResourceType, PatternType int8
	Name                      string
}

// ACLEntry is an access control entry: it allows or denies an operation to a principal.
type ACLEntry struct {
	// Principal is TYPE:NAME.
	Principal string
	// Host is "*", an IP address or a CIDR range.
	Host                  string
	Operation, Permission int8
}

// ACL is an ACL binding: a resource pattern and an access control entry. It uses Kafka's codes.
type ACL struct {
	ACLPattern
	ACLEntry
}

// aclName returns the name of a code, or "" if the code can't be stored.
func aclName(names []string, n int8) string {
	if n < 0 || int(n) >= len(names) {
		return ""
	}
	return names[n]
}

func aclNumber(names []string, name string) (int8, bool) {
	n := slices.Index(names, name)
	return int8(n), n > 0 && name != ""
}

// resource returns the config resource under which the pattern's entries are stored.
func (p ACLPattern) resource() ConfigResource {
	return resourceACL.named(
		aclName(aclResources, p.ResourceType) + " " + aclName(aclPatterns, p.PatternType) + " " + p.Name)
}

func parseACLPattern(s string) (p ACLPattern, ok bool) {
	kind, rest, _ := strings.Cut(s, " ")
	pattern, name, _ := strings.Cut(rest, " ")
	var known, knownPattern bool
	p.ResourceType, known = aclNumber(aclResources, kind)
	p.PatternType, knownPattern = aclNumber(aclPatterns, pattern)
	p.Name = name
	return p, known && knownPattern
}

func (e ACLEntry) key() string {
	return aclName(aclPermissions, e.Permission) + " " + aclName(aclOperation, e.Operation) + " " + strconv.Quote(e.Host) +
		" " + e.Principal
}

func parseACLEntry(s string) (e ACLEntry, ok bool) {
	permission, rest, _ := strings.Cut(s, " ")
	operation, rest, _ := strings.Cut(rest, " ")
	quoted, err := strconv.QuotedPrefix(rest)
	if err != nil {
		return e, false
	}
	e.Host, err = strconv.Unquote(quoted)
	var space, known, knownOperation bool
	e.Principal, space = strings.CutPrefix(rest[len(quoted):], " ")
	e.Permission, known = aclNumber(aclPermissions, permission)
	e.Operation, knownOperation = aclNumber(aclOperation, operation)
	return e, err == nil && space && known && knownOperation
}

// ACLPatternOf returns the ACL pattern for a resource in Delta.Configs. ok is false if the resource doesn't store ACLs.
func ACLPatternOf(r ConfigResource) (p ACLPattern, ok bool) {
	if !r.is(resourceACL) {
		return p, false
	}
	return parseACLPattern(r.Name)
}

// NumACLs returns the number of ACLs.
func (i *Image) NumACLs() int { return i.acls }

// HasACL reports whether an ACL exists.
func (i *Image) HasACL(a ACL) bool {
	_, exists := i.Configs(a.resource())[a.key()]
	return exists
}

// ACLEntries ranges over the entries for a pattern in no particular order.
func (i *Image) ACLEntries(p ACLPattern) iter.Seq[ACLEntry] {
	return func(yield func(ACLEntry) bool) {
		for _, a := range aclTable.in(i, p.resource().Name) {
			if !yield(a.ACLEntry) {
				return
			}
		}
	}
}

// ACLFilter selects ACLs. A nil field matches everything, as does Kafka's code ANY. Pattern type 2 (MATCH) selects all
// patterns that apply to a resource of that name (KIP-290).
type ACLFilter struct {
	ResourceType, PatternType int8
	Name                      *string
	Principal, Host           *string
	Operation, Permission     int8
}

func (f *ACLFilter) matchesPattern(p ACLPattern) bool {
	if f.ResourceType != aclAny && f.ResourceType != p.ResourceType {
		return false
	}
	anyPatternType := f.PatternType == aclPatternAny || f.PatternType == aclPatternMatch
	if !anyPatternType && f.PatternType != p.PatternType {
		return false
	}

	switch {
	case f.Name == nil || *f.Name == p.Name:
		return true
	case f.PatternType != aclPatternMatch:
		return false
	case p.PatternType == ACLPatternLiteral:
		return p.Name == AnyACLName
	default:
		return strings.HasPrefix(*f.Name, p.Name)
	}
}

func (f *ACLFilter) matchesEntry(e ACLEntry) bool {
	return (f.Principal == nil || *f.Principal == e.Principal) && (f.Host == nil || *f.Host == e.Host) &&
		(f.Operation == aclAny || f.Operation == e.Operation) && (f.Permission == aclAny || f.Permission == e.Permission)
}

// exact returns the resource patterns that the filter can match, if the filter is specific enough to look them up by
// key. ok is false if the filter must be compared with every pattern.
func (f *ACLFilter) exact() (patterns []ACLPattern, ok bool) {
	if f.Name == nil || f.ResourceType == aclAny || f.PatternType == aclPatternMatch {
		return nil, false
	}
	for _, kind := range []int8{ACLPatternLiteral, ACLPatternPrefixed} {
		if f.PatternType == aclPatternAny || f.PatternType == kind {
			patterns = append(patterns, ACLPattern{ResourceType: f.ResourceType, PatternType: kind, Name: *f.Name})
		}
	}
	return patterns, true
}

// ACLs ranges over the ACLs that a filter selects, grouped by pattern.
func (i *Image) ACLs(f ACLFilter) iter.Seq[ACL] {
	return func(yield func(ACL) bool) {
		if patterns, ok := f.exact(); ok {
			for _, p := range patterns {
				if !i.yieldACLs(p, &f, yield) {
					return
				}
			}
			return
		}
		for a := range aclTable.all(i) {
			if f.matchesPattern(a.ACLPattern) && f.matchesEntry(a.ACLEntry) && !yield(a) {
				return
			}
		}
	}
}

func (i *Image) yieldACLs(p ACLPattern, f *ACLFilter, yield func(ACL) bool) bool {
	for e := range i.ACLEntries(p) {
		if f.matchesEntry(e) && !yield(ACL{p, e}) {
			return false
		}
	}
	return true
}

// String returns the ACL as it is stored.
func (a ACL) String() string { return fmt.Sprintf("%s: %s", a.resource().Name, a.key()) }
