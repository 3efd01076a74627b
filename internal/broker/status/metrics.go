package status

import (
	"net"
	"strconv"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/httpapi"
)

// Metrics collects the values of the metrics when they are scraped.
type Metrics struct{ view *View }

// Metrics returns the source of the broker's metrics.
func (v *View) Metrics() Metrics { return Metrics{view: v} }

func (m Metrics) EachTopic(fn func(httpapi.Topic)) {
	live := m.view.source.Live()
	if live == nil {
		return
	}
	owner := newMetricsOwner(m.view.availability(live.Node))
	img := owner.img
	for _, name := range img.TopicNames() {
		partitions := img.Topic(name).Partitions
		fn(httpapi.Topic{Name: name, Partitions: len(partitions), Elsewhere: owner.elsewhere(partitions[0]),
			Stats: live.Node.TopicStats(name)})
	}
}

func (m Metrics) EachPartition(fn func(httpapi.Partition)) {
	live := m.view.source.Live()
	if live == nil {
		return
	}
	owner := newMetricsOwner(m.view.availability(live.Node))
	img := owner.img
	for _, name := range img.TopicNames() {
		for i, info := range img.Topic(name).Partitions {
			p := httpapi.Partition{
				Topic: name, Partition: int32(i), Leader: owner.leader(info), PreferredLeader: info.Replicas[0],
				Replicas: len(info.Replicas), InSync: len(owner.isr(info)), Elsewhere: owner.elsewhere(info),
			}
			if hosted, err := live.Node.Partition(name, int32(i)); err == nil && !hosted.Recovering() {
				p.Hosted = true
				p.LogStartOffset, p.HighWatermark, _ = hosted.OffsetsNoSync()
				p.LogEndOff, p.SizeBytes = hosted.LogEndOffset(), hosted.Size()
			}
			fn(p)
		}
	}
}

func (m Metrics) Brokers() []httpapi.Broker {
	node, known := m.view.Known()
	if !known {
		return nil
	}
	// Wait for the live state only on a broker. A dedicated controller (a node without client listeners) never has one.
	if m.view.source.Live() == nil && len(m.view.cfg.Load().Listeners) > 0 {
		return nil
	}
	var all []httpapi.Broker
	a := m.view.availability(node)
	for _, info := range a.img.Brokers() {
		if !a.active(info.ID) {
			continue
		}
		all = append(all, httpapi.Broker{ID: info.ID, Address: m.address(info)})
	}
	return all
}

// address returns the address that a broker is registered with, so that all brokers of a cluster report the same one. A
// standalone broker registers no address, and reports its advertised address.
func (m Metrics) address(info *metadata.BrokerInfo) string {
	if len(info.Endpoints) > 0 {
		e := info.Endpoints[0]
		return net.JoinHostPort(e.Host, strconv.Itoa(int(e.Port)))
	}
	if info.ID == m.view.cfg.Load().NodeID && len(m.view.cfg.Load().Listeners) > 0 {
		return m.view.source.Advertised(m.view.cfg.Load().Listeners[0].Name)
	}
	return ""
}

func (m Metrics) Disk() httpapi.DiskStats {
	live := m.view.source.Live()
	if live == nil {
		return httpapi.DiskStats{BudgetBytes: m.view.cfg.Load().DiskBudget}
	}
	s := live.Node.DiskStats()
	return httpapi.DiskStats{
		UsedBytes: s.UsedBytes, BudgetBytes: s.BudgetBytes, EarlyDroppedBytes: s.EarlyDroppedBytes,
		RejectedWrites: s.RefusedWrites, OfflineDirs: s.OfflineDirs, EarlyDeletionBytes: s.EarlyDeletionBytes,
		Full: s.Full || m.view.source.MemoryExhausted(), InMemory: m.view.cfg.Load().InMemory(),
		Syncs: live.Node.SyncStats(),
	}
}

func (m Metrics) Cleaner() httpapi.CleanerStats {
	live := m.view.source.Live()
	if live == nil {
		return httpapi.CleanerStats{}
	}
	return httpapi.CleanerStats(live.Node.CleanerStats())
}

func (m Metrics) Connections() httpapi.ConnectionStats {
	live := m.view.source.Live()
	if live == nil {
		return httpapi.ConnectionStats{}
	}
	s := live.Server.Stats()
	logins := map[string]httpapi.AuthenticationStats{}
	for listener, l := range live.SASLServers {
		logins[listener] = httpapi.AuthenticationStats{Succeeded: l.Succeeded.Load(), Failed: l.Failed.Load(),
			Expired: l.Expired.Load()}
	}
	return httpapi.ConnectionStats{Open: s.Connections, Accepted: s.ConnectionsTotal, Rejected: s.ConnectionsRejected,
		ParkedRequests: s.Parked, Authentications: logins}
}
