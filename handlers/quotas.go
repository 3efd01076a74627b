package handlers

import (
	"net/netip"
	"time"

	"github.com/kbroker/kbroker/internal/auth/quota"
	"github.com/kbroker/kbroker/internal/auth/quota/rate"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// startQuotas creates the client quotas, and keeps them up to date with the metadata.
func (h *Handlers) startQuotas() {
	windows := func(prefix string) rate.Windows {
		return rate.Windows{Number: h.Static.Int(prefix + ".window.num"),
			Size: time.Duration(h.Static.Int(prefix+".window.size.seconds")) * time.Second}
	}
	h.quotas = quota.New(windows("quota"), windows("controller.quota"), h.Now)
	h.Metadata.Subscribe(h.quotas.ApplyDelta)
}

// Admit applies the connection creation rate quota to a new connection (see wire.Config). If the address has exceeded
// its quota, Admit returns how long to wait before closing the connection. Otherwise it returns 0.
func (h *Handlers) Admit(address netip.Addr) time.Duration {
	if !h.quotas.Limits(quota.Connections) {
		return 0
	}
	return h.quotas.Connect(address.String())
}

// quotaClient returns the quota entity that a request is charged to.
func quotaClient(r *wire.Request) quota.Client {
	return quota.Client{User: r.Conn.Session().Principal.Name, ID: r.ClientID}
}

// handleWithQuota handles a request and charges it to the client's quotas.
func (h *Handlers) handleWithQuota(a *API, r *wire.Request) {
	r.Charge(h.charge, func() { a.handle(h, r) })
}

// charge records a request's usage, and returns its throttle time (wire.Quota). The records of a Fetch response have
// already been charged (fetch_throttle.go).
func (h *Handlers) charge(r *wire.Request, responseBytes int64) time.Duration {
	client, wait := quotaClient(r), time.Duration(0)
	switch kmsg.Key(r.Key) {
	case kmsg.Produce:
		wait = h.quotas.Use(quota.Produced, client, float64(r.Bytes))
		if responseBytes == wire.NoResponse {
			return wait // a request with acks=0 isn't charged for handler time (rule QUOTA-07 in kafka-rules.md)
		}
	case kmsg.Fetch:
		if responseBytes > 0 {
			return 0
		}
	case kmsg.ShareFetch:
		wait = h.quotas.Use(quota.Fetched, client, float64(responseBytes))
	case kmsg.WriteTxnMarkers: // cluster actions are exempt from quotas (QUOTA-08)
		return 0
	}
	return max(wait, h.chargeRequestTime(r, client)) // see rule QUOTA-10 in kafka-rules.md
}

// chargeRequestTime charges the handler's time to the client's request quota, and returns the throttle time.
func (h *Handlers) chargeRequestTime(r *wire.Request, client quota.Client) time.Duration {
	return h.quotas.Use(quota.Time, client, 100*r.HandlerTime().Seconds())
}
