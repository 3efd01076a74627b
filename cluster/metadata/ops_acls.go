package metadata

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/internal/config"
)

const (
	// MaxACLsPerRequest is how many ACLs one request may create or delete, as in Kafka.
	MaxACLsPerRequest = 10_000
	// MaxACLs is how many ACLs a cluster may have.
	MaxACLs = 100_000
	// maxACLLength is the maximum combined length in bytes of an ACL's resource name, principal and host.
	maxACLLength = 32767
	// maxACLSearches is the maximum number of filters per request that require a scan of all ACLs.
	maxACLSearches = 100
	// featureLevelACLRanges is the metadata version that allows CIDR hosts (KIP-1276).
	featureLevelACLRanges = 32
)

// CreateACLs adds ACLs. The result is []*APIError, one for each ACL, in request order. An entry is nil if the ACL was
// added or already existed.
type CreateACLs struct{ ACLs []ACL }

// Decide returns the records of the new ACLs.
func (op CreateACLs) Decide(img *Image, env Env) (Decision, error) {
	results := make([]*APIError, len(op.ACLs))
	d := Decision{Result: results}
	added := map[ACL]bool{}
	for i, a := range op.ACLs {
		if results[i] = a.check(img, env.Static.KafkaVersion()); results[i] != nil {
			continue
		}
		if img.HasACL(a) || added[a] {
			continue
		}
		if img.NumACLs()+len(added) >= MaxACLs {
			results[i] = NewAPIError(kerr.PolicyViolation, "The cluster would exceed the limit of %d ACLs.", MaxACLs)
			continue
		}
		added[a] = true
		d.Records = append(d.Records, aclTable.set(a.resource().Name, a.key(), a))
	}
	if len(added) > MaxACLsPerRequest {
		for i := range results {
			results[i] = NewAPIError(kerr.PolicyViolation, "Unable to perform excessively large batch operation.")
		}
		d.Records = nil
	}
	return d, nil
}

// check rejects an ACL that cannot be created. As in Kafka, the ACL's operation doesn't have to be valid for its
// resource type.
func (a ACL) check(img *Image, release config.KafkaVersion) *APIError {
	switch {
	case a.ResourceType == aclResourceCluster && a.Name != "kafka-cluster":
		return NewAPIError(kerr.InvalidRequest, "The only valid name for the CLUSTER resource is kafka-cluster")
	case a.Name == "":
		return NewAPIError(kerr.InvalidRequest, "Invalid empty resource name")
	case aclName(aclResources, a.ResourceType) == "":
		return NewAPIError(kerr.InvalidRequest, "Invalid resourceType %s", anyOr(a.ResourceType, "UNKNOWN"))
	case a.PatternType == aclPatternMatch:
		return NewAPIError(kerr.InvalidRequest, "Invalid patternType MATCH")
	case aclName(aclPatterns, a.PatternType) == "":
		return NewAPIError(kerr.InvalidRequest, "Invalid patternType %s", anyOr(a.PatternType, "UNKNOWN"))
	case aclName(aclOperation, a.Operation) == "":
		return NewAPIError(kerr.InvalidRequest, "Invalid operation %s", anyOr(a.Operation, "UNKNOWN"))
	case aclName(aclPermissions, a.Permission) == "":
		return NewAPIError(kerr.InvalidRequest, "Invalid permissionType %s", anyOr(a.Permission, "UNKNOWN"))
	case !strings.Contains(a.Principal, ":"):
		return NewAPIError(kerr.InvalidRequest, "Could not parse principal from `%s` (no colon is present separating the "+
			"principal type from the principal name)", a.Principal)
	case len(a.Name)+len(a.Principal)+len(a.Host) > maxACLLength:
		return NewAPIError(kerr.InvalidRequest,
			"The ACL's resource name, principal and host are longer than %d bytes in total.", maxACLLength)
	case a.Host == "":
		return NewAPIError(kerr.InvalidRequest, "Host pattern cannot be null or empty")
	case strings.Contains(a.Host, "/") && release >= config.Kafka44: // earlier releases compare the host as text
		if img.Features()[FeatureMetadataVersion] < featureLevelACLRanges {
			return NewAPIError(kerr.UnsupportedVersion,
				"CIDR-based ACL host patterns require metadata version 4.4-IV1 or higher.")
		}
		if _, err := ParseHostRange(a.Host); err != nil {
			return NewAPIError(kerr.InvalidRequest, "Invalid CIDR notation '%s': %s", a.Host, err)
		}
	}
	return nil
}

func anyOr(n int8, other string) string {
	if n == aclAny {
		return "ANY"
	}
	return other
}

// DeletedACLs is the result for one filter of DeleteACLs: the matching ACLs, or an error.
type DeletedACLs struct {
	ACLs []ACL     `json:",omitempty"`
	Err  *APIError `json:"Refusal,omitempty"`
}

// DeleteACLs removes the ACLs that match the filters. The result is []DeletedACLs, one for each filter, in request
// order. An ACL that matches several filters appears in the result of each.
type DeleteACLs struct{ Filters []ACLFilter }

// Decide returns the records that remove the ACLs.
func (op DeleteACLs) Decide(img *Image, _ Env) (Decision, error) {
	results := make([]DeletedACLs, len(op.Filters))
	deleted := map[ACL]bool{}
	searches, selected := 0, 0
	for i, f := range op.Filters {
		if results[i].Err = f.check(); results[i].Err != nil {
			continue
		}
		if _, exact := f.exact(); !exact {
			searches++
			if searches > maxACLSearches {
				results[i].Err = NewAPIError(kerr.PolicyViolation,
					"A request may have at most %d ACL filters that use MATCH or omit the resource name or type. "+
						"Split the request.", maxACLSearches)
				continue
			}
		}
		for a := range img.ACLs(f) {
			results[i].ACLs = append(results[i].ACLs, a)
			deleted[a] = true
			selected++
			if len(deleted) > MaxACLsPerRequest || selected > MaxACLs {
				return Decision{}, NewAPIError(kerr.InvalidRequest,
					"Cannot remove more than %d acls in a single delete operation.", MaxACLsPerRequest)
			}
		}
		slices.SortFunc(results[i].ACLs, ACL.Compare)
	}
	d := Decision{Result: results}
	for _, a := range slices.SortedFunc(maps.Keys(deleted), ACL.Compare) {
		d.Records = append(d.Records, aclTable.remove(a.resource().Name, a.key()))
	}
	return d, nil
}

// check rejects a filter with unknown enum values.
func (f *ACLFilter) check() *APIError {
	known := func(names []string, n int8) bool { return n == aclAny || aclName(names, n) != "" }
	knownPatternType := f.PatternType == aclPatternMatch || known(aclPatterns, f.PatternType)
	switch {
	case !known(aclResources, f.ResourceType) || !knownPatternType:
		return NewAPIError(kerr.InvalidRequest, "Unknown patternFilter.")
	case !known(aclOperation, f.Operation) || !known(aclPermissions, f.Permission):
		return NewAPIError(kerr.InvalidRequest, "Unknown entryFilter.")
	}
	return nil
}

// Compare orders ACLs by resource pattern, then by principal.
func (a ACL) Compare(b ACL) int {
	return cmp.Or(cmp.Compare(a.ResourceType, b.ResourceType), cmp.Compare(a.Name, b.Name),
		cmp.Compare(a.PatternType, b.PatternType), cmp.Compare(a.Principal, b.Principal), cmp.Compare(a.Host, b.Host),
		cmp.Compare(a.Operation, b.Operation), cmp.Compare(a.Permission, b.Permission))
}
