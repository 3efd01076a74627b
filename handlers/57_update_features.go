package handlers

import (
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// UpdateFeatures (key 57) changes feature levels atomically.
//
//	v0  a flag allows downgrades; Kafka's controllers now ignore it
//	v1  a type of upgrade instead of the flag; a dry run
//	v2  the response has no per-feature results
func (h *Handlers) updateFeatures(r *wire.Request) {
	req := r.Body.(*kmsg.UpdateFeaturesRequest)
	resp := req.ResponseKind().(*kmsg.UpdateFeaturesResponse)
	if !h.mayCluster(r, kmsg.ACLOperationAlter) {
		resp.ErrorCode, resp.ErrorMessage = refuseCluster()
		r.Reply(resp)
		return
	}
	op := metadata.UpdateFeatures{ValidateOnly: req.ValidateOnly}
	for _, u := range req.FeatureUpdates {
		kind := metadata.UpgradeType(u.UpgradeType)
		if r.Version == 0 {
			kind = metadata.Upgrade
		}
		op.Updates = append(op.Updates, metadata.FeatureUpdate{Name: u.Feature, Level: u.MaxVersionLevel, Type: kind})
	}
	var err error
	if release := h.release(r); release < config.LatestKafka {
		op.Updates, err = storedUpdates(release, h.Metadata.Image().Features(), op.Updates)
	}
	if err == nil {
		_, err = h.decideWithin(maxAdminWait, op)
	}
	if err != nil {
		resp.ErrorCode, resp.ErrorMessage = h.failure(err)
		r.Reply(resp)
		return
	}
	for _, u := range req.FeatureUpdates {
		row := kmsg.NewUpdateFeaturesResponseResult()
		row.Feature, row.ErrorMessage = u.Feature, text("NONE") // Kafka's message if there is no error
		resp.Results = append(resp.Results, row)
	}
	r.Reply(resp)
}
