package handlers

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// AlterClientQuotas (key 49) sets and removes quotas, atomically for each entity. When the response is sent, the new
// quotas are already in effect on this broker. v1 is flexible.
func (h *Handlers) alterClientQuotas(r *wire.Request) {
	req := r.Body.(*kmsg.AlterClientQuotasRequest)
	resp := req.ResponseKind().(*kmsg.AlterClientQuotasResponse)
	var rejected []*metadata.APIError
	var err error
	if h.mayCluster(r, kmsg.ACLOperationAlterConfigs) {
		var result any
		if result, err = h.submitChange(r, maxAdminWait, quotaAlterations(req)); err == nil {
			rejected = result.([]*metadata.APIError)
		}
	} else {
		err = metadata.NewAPIError(kerr.ClusterAuthorizationFailed, clusterAuthMessage)
	}
	responded := map[string]bool{}
	for i := range req.Entries {
		name := entityName(req.Entries[i].Entity)
		if responded[name] { // one response entry per entity
			continue
		}
		responded[name] = true
		row := kmsg.NewAlterClientQuotasResponseEntry()
		if err != nil {
			row.ErrorCode, row.ErrorMessage = h.topLevelError(err)
		} else {
			row.ErrorCode, row.ErrorMessage = codeAndMessage(rejected[i])
		}
		for _, part := range req.Entries[i].Entity {
			p := kmsg.NewAlterClientQuotasResponseEntryEntity()
			p.Type, p.Name = part.Type, part.Name
			row.Entity = append(row.Entity, p)
		}
		slices.SortFunc(row.Entity, func(a, b kmsg.AlterClientQuotasResponseEntryEntity) int {
			return compareQuotaNames(a.Type, b.Type)
		})
		resp.Entries = append(resp.Entries, row)
	}
	r.Reply(resp)
}

// entityName returns a key that identifies a quota entity, regardless of the order of its components.
func entityName(entity []kmsg.AlterClientQuotasRequestEntryEntity) string {
	parts := make([]string, len(entity))
	for i, part := range entity {
		parts[i] = strconv.Quote(part.Type)
		if part.Name != nil {
			parts[i] += strconv.Quote(*part.Name)
		}
	}
	slices.Sort(parts)
	return strings.Join(parts, ",")
}

func quotaAlterations(req *kmsg.AlterClientQuotasRequest) metadata.AlterClientQuotas {
	op := metadata.AlterClientQuotas{ValidateOnly: req.ValidateOnly}
	for _, e := range req.Entries {
		var a metadata.QuotaAlteration
		for _, part := range e.Entity {
			a.Entity = append(a.Entity, metadata.QuotaEntityPart{Type: part.Type, Name: part.Name})
		}
		for _, o := range e.Ops {
			change := metadata.QuotaChange{Key: o.Key}
			if !o.Remove {
				v := min(o.Value, math.MaxFloat64)
				if math.IsNaN(v) || math.IsInf(v, 0) {
					v = -1 // replace NaN and -Inf with a value that validation rejects
				}
				change.Value = &v
			}
			a.Changes = append(a.Changes, change)
		}
		op.Entities = append(op.Entities, a)
	}
	return op
}
