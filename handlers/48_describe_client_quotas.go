package handlers

import (
	"maps"
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// DescribeClientQuotas (key 48) lists the entities that match all components of the request, with their quotas. v1 is
// flexible.
func (h *Handlers) describeClientQuotas(r *wire.Request) {
	req := r.Body.(*kmsg.DescribeClientQuotasRequest)
	resp := req.ResponseKind().(*kmsg.DescribeClientQuotasResponse)
	if !h.mayCluster(r, kmsg.ACLOperationDescribeConfigs) {
		resp.ErrorCode = kerr.ClusterAuthorizationFailed.Code
		r.Reply(resp)
		return
	}
	matches, none, rejected := quotaMatches(req.Components)
	if rejected != nil {
		resp.ErrorCode, resp.ErrorMessage = codeAndMessage(rejected)
		r.Reply(resp)
		return
	}
	resp.ErrorMessage, resp.Entries = text(""), []kmsg.DescribeClientQuotasResponseEntry{}
	if none {
		r.Reply(resp)
		return
	}
	for _, q := range h.Metadata.Image().MatchingQuotas(matches, req.Strict) {
		row := kmsg.NewDescribeClientQuotasResponseEntry()
		for kind, part := range q.Entity.Parts() {
			p := kmsg.NewDescribeClientQuotasResponseEntryEntity()
			p.Type = kind
			if part.Name != "" {
				p.Name = &part.Name
			}
			row.Entity = append(row.Entity, p)
		}
		for _, key := range slices.SortedFunc(maps.Keys(q.Values), compareQuotaNames) {
			v := kmsg.NewDescribeClientQuotasResponseEntryValue()
			v.Key, v.Value = key, q.Values[key]
			row.Values = append(row.Values, v)
		}
		resp.Entries = append(resp.Entries, row)
	}
	r.Reply(resp)
}

// quotaMatches parses the filter components of a request. none is true if the filter can't match any entity.
func quotaMatches(components []kmsg.DescribeClientQuotasRequestComponent) (matches []metadata.QuotaMatch, none bool,
	_ *metadata.APIError) {
	types := map[string]bool{}
	for i := range components {
		c := &components[i]
		known := c.EntityType == metadata.QuotaUser || c.EntityType == metadata.QuotaClientID ||
			c.EntityType == metadata.QuotaIP
		switch {
		case c.EntityType == "":
			return nil, false, metadata.NewAPIError(kerr.InvalidRequest, "Invalid empty entity type.")
		case types[c.EntityType]:
			return nil, false, metadata.NewAPIError(kerr.InvalidRequest,
				"Entity type %s cannot appear more than once in the filter.", c.EntityType)
		case !known:
			return nil, false, metadata.NewAPIError(kerr.UnsupportedVersion, "Unsupported entity type %s", c.EntityType)
		}
		types[c.EntityType] = true
		m := metadata.QuotaMatch{Type: c.EntityType}
		switch c.MatchType {
		case kmsg.QuotasMatchTypeExact:
			if c.Match == nil {
				return nil, false, metadata.NewAPIError(kerr.InvalidRequest,
					"Request specified MATCH_TYPE_EXACT, but set match string to null.")
			}
			m.Name = *c.Match
			none = none || m.Name == "" // no entity has an empty name
		case kmsg.QuotasMatchTypeDefault, kmsg.QuotasMatchTypeAny:
			m.Any = c.MatchType == kmsg.QuotasMatchTypeAny
			if c.Match != nil {
				name := "MATCH_TYPE_DEFAULT"
				if m.Any {
					name = "MATCH_TYPE_SPECIFIED"
				}
				return nil, false, metadata.NewAPIError(kerr.InvalidRequest,
					"Request specified %s, but also specified a match string.", name)
			}
		default:
			return nil, false, metadata.NewAPIError(kerr.InvalidRequest, "Unknown match type %d", int8(c.MatchType))
		}
		matches = append(matches, m)
	}
	if types[metadata.QuotaIP] && len(types) > 1 {
		return nil, false, metadata.NewAPIError(kerr.InvalidRequest,
			"Invalid entity filter component combination. IP filter component should not be used with user or clientId filter "+
				"component.")
	}
	return matches, none, nil
}
