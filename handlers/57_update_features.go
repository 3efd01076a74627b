package handlers

import (
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// UpdateFeatures (key 57) changes feature levels. The updates of a request are applied atomically, unless
// --kafka-version is older than 4.0.
//
//	v0  allow_downgrade flag, which current Kafka controllers ignore
//	v1  upgrade type instead of the flag; validate-only
//	v2  the response has no per-feature results
func (h *Handlers) updateFeatures(r *wire.Request) {
	req := r.Body.(*kmsg.UpdateFeaturesRequest)
	resp := req.ResponseKind().(*kmsg.UpdateFeaturesResponse)
	if !h.mayCluster(r, kmsg.ACLOperationAlter) {
		resp.ErrorCode, resp.ErrorMessage = clusterAuthorizationError()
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
	release := h.release(r)
	atomic := release >= config.Kafka40 // earlier releases apply each update separately
	if !atomic {
		resp.ErrorMessage = text("")
	} else if err := h.applyFeatureUpdates(release, op); err != nil {
		resp.ErrorCode, resp.ErrorMessage = h.topLevelError(err)
		r.Reply(resp)
		return
	}
	for i, u := range op.Updates {
		row := kmsg.NewUpdateFeaturesResponseResult()
		row.Feature = u.Name
		one := metadata.UpdateFeatures{ValidateOnly: op.ValidateOnly, Updates: op.Updates[i : i+1]}
		if atomic {
			row.ErrorMessage = text("NONE") // Kafka's message if there is no error
		} else if err := h.applyFeatureUpdates(release, one); err != nil {
			row.ErrorCode, row.ErrorMessage = h.topLevelError(err)
		}
		resp.Results = append(resp.Results, row)
	}
	r.Reply(resp)
}

func (h *Handlers) applyFeatureUpdates(release config.KafkaVersion, op metadata.UpdateFeatures) (err error) {
	if release < config.LatestKafka {
		if op.Updates, err = storedUpdates(release, h.Metadata.Image().Features(), op.Updates); err != nil {
			return err
		}
	}
	_, err = h.submitWithin(maxAdminWait, op)
	return err
}
