// Package aclsyntax parses the short notation for ACLs that "kbroker acl" and setup files use.
package aclsyntax

import (
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// ResourceTypes are the short names of resource types.
var ResourceTypes = map[string]kmsg.ACLResourceType{
	"topic": kmsg.ACLResourceTypeTopic, "group": kmsg.ACLResourceTypeGroup,
	"cluster": kmsg.ACLResourceTypeCluster, "txn": kmsg.ACLResourceTypeTransactionalId,
	"token": kmsg.ACLResourceTypeDelegationToken, "user": kmsg.ACLResourceTypeUser}

// Resource is the resource pattern of an ACL.
type Resource struct {
	Type    kmsg.ACLResourceType
	Name    string
	Pattern kmsg.ACLResourcePatternType
}

// Principal returns the principal of a user name. A principal such as User:alice is returned unchanged.
func Principal(user string) string {
	if strings.Contains(user, ":") {
		return user
	}
	return "User:" + user
}

// ParseResource parses TYPE:NAME, TYPE:PREFIX* or "cluster".
func ParseResource(s string) (Resource, error) {
	kind, name, _ := strings.Cut(s, ":")
	resourceType, known := ResourceTypes[strings.ToLower(kind)]
	switch {
	case !known:
		return Resource{}, fmt.Errorf("invalid resource %q: must be topic:NAME, group:NAME, txn:ID, token:ID, "+
			"user:NAME or cluster", s)
	case resourceType == kmsg.ACLResourceTypeCluster:
		name = "kafka-cluster"
	case name == "":
		return Resource{}, fmt.Errorf("resource %q has no name: must be %s:NAME", s, kind)
	}
	if prefix, ok := strings.CutSuffix(name, "*"); ok && prefix != "" {
		return Resource{resourceType, prefix, kmsg.ACLResourcePatternTypePrefixed}, nil
	}
	return Resource{resourceType, name, kmsg.ACLResourcePatternTypeLiteral}, nil
}

// CheckCreatable rejects a resource that an ACL would never apply to. Kafka stores such ACLs, so they can be deleted.
func (r Resource) CheckCreatable() error {
	if r.Type != kmsg.ACLResourceTypeTopic || metadata.CheckTopicName(r.Name) == nil {
		return nil
	}
	const rule = "a topic's name has up to 249 letters, digits, '.', '_' and '-'. Specify one topic for each ACL, or a " +
		"prefix with a final *"
	if r.Pattern == kmsg.ACLResourcePatternTypePrefixed {
		if r.Name == "." || r.Name == ".." { // these are invalid only as whole names
			return nil
		}
		return fmt.Errorf("no topic can start with %q: %s", r.Name, rule)
	}
	if r.Name == "*" {
		return nil
	}
	return fmt.Errorf("no topic can be named %q: %s", r.Name, rule)
}

// ParseOperations parses a comma-separated list of operations.
func ParseOperations(s string) (all []kmsg.ACLOperation, err error) {
	for name := range strings.SplitSeq(s, ",") {
		operation, err := kmsg.ParseACLOperation(strings.TrimSpace(name))
		if err != nil {
			return nil, fmt.Errorf("unknown operation %q: use read, write, create, delete, alter, describe, all, or another "+
				"Kafka ACL operation", name)
		}
		all = append(all, operation)
	}
	return all, nil
}
