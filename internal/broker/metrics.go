package broker

import (
	"net"
	"strconv"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/httpapi"
)

type topicMetrics struct{ b *Broker }

func (m topicMetrics) EachTopic(fn func(httpapi.Topic)) {
	live := m.b.live()
	if live == nil {
		return
	}
	img := live.node.Image()
	owner := newMetricsOwner(img, m.b.cfg.NodeID)
	for _, name := range img.TopicNames() {
		partitions := img.Topic(name).Partitions
		fn(httpapi.Topic{Name: name, Partitions: len(partitions), Elsewhere: owner.elsewhere(partitions[0]),
			Stats: live.node.TopicStats(name)})
	}
}

func (m topicMetrics) EachPartition(fn func(httpapi.Partition)) {
	live := m.b.live()
	if live == nil {
		return
	}
	img := live.node.Image()
	owner := newMetricsOwner(img, m.b.cfg.NodeID)
	for _, name := range img.TopicNames() {
		for i, info := range img.Topic(name).Partitions {
			p := httpapi.Partition{
				Topic: name, Partition: int32(i), Leader: info.Leader, PreferredLeader: info.Replicas[0],
				Replicas: len(info.Replicas), InSync: len(info.ISR), Elsewhere: owner.elsewhere(info),
			}
			if hosted, err := live.node.Partition(name, int32(i)); err == nil && !hosted.Recovering() {
				p.Hosted = true
				p.LogStartOffset, p.HighWatermark, _ = hosted.OffsetsNoSync()
				p.LogEndOff, p.SizeBytes = hosted.LogEndOffset(), hosted.Size()
			}
			fn(p)
		}
	}
}

func (m topicMetrics) Brokers() []httpapi.Broker {
	node, known := m.b.view.known()
	// Wait for the live state only on a broker. A dedicated controller (a node without client listeners) never has one.
	if !known || m.b.live() == nil && len(m.b.cfg.Listeners) > 0 {
		return nil
	}
	var all []httpapi.Broker
	for _, info := range node.Image().Brokers() {
		if info.Fenced {
			continue
		}
		all = append(all, httpapi.Broker{ID: info.ID, Address: m.address(info)})
	}
	return all
}

// address returns the address that a broker is registered with, so that all brokers of a cluster report the same one. A
// standalone broker registers no address, and reports its advertised address.
func (m topicMetrics) address(info *metadata.BrokerInfo) string {
	if len(info.Endpoints) > 0 {
		e := info.Endpoints[0]
		return net.JoinHostPort(e.Host, strconv.Itoa(int(e.Port)))
	}
	if info.ID == m.b.cfg.NodeID && len(m.b.cfg.Listeners) > 0 {
		return m.b.endpoints.Advertised(m.b.cfg.Listeners[0].Name)
	}
	return ""
}

type diskMetrics struct{ b *Broker }

func (m diskMetrics) Disk() httpapi.DiskStats {
	live := m.b.live()
	if live == nil {
		return httpapi.DiskStats{BudgetBytes: m.b.cfg.DiskBudget}
	}
	s := live.node.DiskStats()
	return httpapi.DiskStats{
		UsedBytes: s.UsedBytes, BudgetBytes: s.BudgetBytes, EarlyDroppedBytes: s.EarlyDroppedBytes,
		RejectedWrites: s.RefusedWrites, OfflineDirs: s.OfflineDirs,
		Full: s.Full || m.b.memoryExhausted(), InMemory: m.b.cfg.InMemory(),
	}
}

type transactionMetrics struct{ b *Broker }

func (m transactionMetrics) Transactions() httpapi.TransactionStats {
	live := m.b.live()
	if live == nil {
		return httpapi.TransactionStats{}
	}
	now := m.b.options.Clock.NowMillis()
	stats := httpapi.TransactionStats{IDs: map[string]int{}}
	for _, s := range live.transactions.Stats() {
		stats.Open += s.Open
		if s.Open > 0 {
			stats.OldestOpenSeconds = max(stats.OldestOpenSeconds, float64(now-s.OldestStartMillis)/1000)
		}
		for state, n := range s.IDs {
			stats.IDs[state.String()] += n
		}
	}
	return stats
}

type cleanerMetrics struct{ b *Broker }

func (m cleanerMetrics) Cleaner() httpapi.CleanerStats {
	live := m.b.live()
	if live == nil {
		return httpapi.CleanerStats{}
	}
	return httpapi.CleanerStats(live.node.CleanerStats())
}

type connectionMetrics struct{ b *Broker }

func (m connectionMetrics) Connections() httpapi.ConnectionStats {
	live := m.b.live()
	if live == nil {
		return httpapi.ConnectionStats{}
	}
	s := m.b.server.Stats()
	logins := map[string]httpapi.AuthenticationStats{}
	for listener, l := range m.b.saslServers {
		logins[listener] = httpapi.AuthenticationStats{Succeeded: l.Succeeded.Load(), Failed: l.Failed.Load(),
			Expired: l.Expired.Load()}
	}
	return httpapi.ConnectionStats{Open: s.Connections, Accepted: s.ConnectionsTotal, Rejected: s.ConnectionsRejected,
		ParkedRequests: s.Parked, Authentications: logins}
}
