package handlers

import (
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// AlterConfigs (key 33) replaces all dynamic configs of the given resources, so omitted configs revert to their
// defaults. It is deprecated in favor of IncrementalAlterConfigs, but still supported.
func (h *Handlers) alterConfigs(r *wire.Request) {
	req := r.Body.(*kmsg.AlterConfigsRequest)
	resp := req.ResponseKind().(*kmsg.AlterConfigsResponse)
	op := metadata.AlterConfigs{ValidateOnly: req.ValidateOnly, NodeID: h.NodeID}
	for _, res := range req.Resources {
		a := metadata.ConfigAlteration{Resource: metadata.ConfigResource{Type: int8(res.ResourceType),
			Name: res.ResourceName}}
		for _, c := range res.Configs {
			a.Changes = append(a.Changes, metadata.ConfigChange{Key: c.Name, Value: c.Value})
		}
		op.Resources = append(op.Resources, a)
	}
	for i, o := range h.alter(r, op) {
		row := kmsg.NewAlterConfigsResponseResource()
		row.ResourceType, row.ResourceName = req.Resources[i].ResourceType, req.Resources[i].ResourceName
		row.ErrorCode, row.ErrorMessage = o.code, o.message
		resp.Resources = append(resp.Resources, row)
	}
	r.Reply(resp)
}

// outcome is the error code and message of a response entry.
type outcome struct {
	code    int16
	message *string
}

// alter changes configs, and returns one outcome for each resource.
func (h *Handlers) alter(r *wire.Request, op metadata.AlterConfigs) []outcome {
	outcomes := make([]outcome, len(op.Resources))
	op = op.ValidatedLocally(h.Metadata.Image(), h.Static)
	if h.Authorizer != nil {
		op = op.Authorized(func(res metadata.ConfigResource) *metadata.APIError {
			if res.Type == metadata.ResourceBrokerLogger {
				return nil // no ACL check: metadata.AlterConfigs rejects broker logger resources for every client
			}
			return h.authorizeAlterConfigs(r, res.Type, res.Name)
		})
	}
	result, err := h.submitChange(r, maxAdminWait, op)
	if err != nil {
		code, message := h.topLevelError(err)
		for i := range outcomes {
			outcomes[i] = outcome{code, message}
		}
		return outcomes
	}
	for i, rejected := range result.([]*metadata.APIError) {
		outcomes[i].code, outcomes[i].message = codeAndMessage(rejected)
	}
	return outcomes
}

// authorizeAlterConfigs returns an error if the client isn't authorized to alter the configs of a resource.
func (h *Handlers) authorizeAlterConfigs(r *wire.Request, resourceType int8, name string) *metadata.APIError {
	rejected := h.authorizeConfigs(r, kmsg.ACLOperationAlterConfigs, resourceType, name)
	if rejected != nil && (resourceType == metadata.ResourceBroker || resourceType == metadata.ResourceBrokerLogger) {
		rejected.Message = "" // Kafka sends no message for these resource types
	}
	return rejected
}
