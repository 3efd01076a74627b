package broker

import (
	"net/http"
	"time"

	"github.com/kbroker/kbroker/cluster/tier"
	"github.com/kbroker/kbroker/internal/base/httpjson"
)

// TierResponse is the response to POST /tier/ACTION, which the command "kbroker tier" sends. With an Error, the report
// lists what was done before it.
type TierResponse struct {
	tier.Report
	Error string `json:"error,omitempty"`
}

// tierHandler returns the handler of POST /tier/ACTION, or nil if it is disabled. Like backups, these requests concern
// the records of all topics, so the same setting allows them.
func (b *Broker) tierHandler() http.Handler {
	if !b.cfg.Backups {
		return nil
	}
	return http.HandlerFunc(b.resolveTier)
}

func (b *Broker) resolveTier(w http.ResponseWriter, r *http.Request) {
	live := b.live()
	if live == nil || !b.ready.Load() {
		httpjson.WriteError(w, http.StatusServiceUnavailable, "the broker is not ready")
		return
	}
	// A listing of the store can take minutes.
	_ = http.NewResponseController(w).SetWriteDeadline(time.Time{})
	report, err := live.node.ResolveTier(r.Context(), tier.Action(r.PathValue("action")))
	if err != nil {
		httpjson.Write(w, http.StatusConflict, TierResponse{Report: report, Error: err.Error()})
		return
	}
	httpjson.Write(w, http.StatusOK, TierResponse{Report: report})
}
