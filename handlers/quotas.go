package handlers

import (
	"net/netip"
	"time"

	"github.com/kbroker/kbroker/internal/auth/quota"
	"github.com/kbroker/kbroker/internal/auth/quota/rate"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// startQuotas makes the quotas of clients, which follow the metadata from now on.
func (h *Handlers) startQuotas() {
	windows := func(prefix string) rate.Windows {
		return rate.Windows{Number: h.Static.Int(prefix + ".window.num"),
			Size: time.Duration(h.Static.Int(prefix+".window.size.seconds")) * time.Second}
	}
	h.quotas = quota.New(windows("quota"), windows("controller.quota"), h.Now)
	h.Metadata.Subscribe(h.quotas.Follow)
}

// Admit counts a new connection of an address. If the address has made too many, it returns for how long the connection
// waits before it is closed, else 0 (wire.Config).
func (h *Handlers) Admit(address netip.Addr) time.Duration {
	if !h.quotas.Limits(quota.Connections) {
		return 0
	}
	return h.quotas.Connect(address.String())
}

// quotaClient returns whose use a request counts for.
func quotaClient(r *wire.Request) quota.Client {
	return quota.Client{User: r.Conn.Session().Principal.Name, ID: r.ClientID}
}

// charged handles a request whose client may have a quota.
func (h *Handlers) charged(a *API, r *wire.Request) { r.Charge(h.charge, func() { a.handle(h, r) }) }

// charge counts what a request has used, and returns for how long its client has to pause (wire.Quota). Fetch has
// counted the records that it sends already (fetch_throttle.go).
func (h *Handlers) charge(r *wire.Request, answer int64) time.Duration {
	client, wait := quotaClient(r), time.Duration(0)
	switch kmsg.Key(r.Key) {
	case kmsg.Produce:
		wait = h.quotas.Use(quota.Produced, client, float64(r.Bytes))
		if answer == wire.NoAnswer {
			return wait // QUOTA-07
		}
	case kmsg.Fetch:
		if answer > 0 {
			return 0
		}
	case kmsg.ShareFetch:
		wait = h.quotas.Use(quota.Fetched, client, float64(answer))
	case kmsg.WriteTxnMarkers: // an action of the cluster (QUOTA-08)
		return 0
	}
	return max(wait, h.useTime(r, client)) // QUOTA-10
}

// useTime counts the time that the handler took.
func (h *Handlers) useTime(r *wire.Request, client quota.Client) time.Duration {
	return h.quotas.Use(quota.Time, client, 100*r.HandlerTime().Seconds())
}
