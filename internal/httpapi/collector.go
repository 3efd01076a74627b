package httpapi

import (
	"cmp"
	"maps"
	"strconv"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/httpapi/prom"
)

// maxPartitionsShown bounds how many partitions an answer of /metrics contains, and how many committed offsets.
const maxPartitionsShown = 100_000

// stateCollector exports the current state of topics, partitions, groups, connections and memory. It uses the names of
// the usual Kafka exporter where that has them.
type stateCollector struct {
	deps Deps
	// most is maxPartitionsShown.
	most int
}

func newStateCollector(deps Deps) *stateCollector { return &stateCollector{deps, maxPartitionsShown} }

func (c *stateCollector) collect(page *prom.Page) {
	m, left, ends := sheet{page}, 0, map[PartitionID]int64{}
	if c.deps.Topics != nil {
		collectBrokers(m, c.deps.Topics.Brokers())
		collectTopics(m, c.deps.Topics)
		left += c.collectPartitions(m, ends)
	}
	if c.deps.Groups != nil {
		var groups []Group
		c.deps.Groups.EachGroup(func(g Group) { groups = append(groups, g) })
		c.askElsewhere(groups, ends)
		left += c.collectGroups(m, groups, ends)
	}
	if c.deps.Connections != nil {
		c.deps.Connections.Connections().collect(m)
	}
	if c.deps.Disk != nil {
		c.deps.Disk.Disk().collect(m)
	}
	if c.deps.Cleaner != nil {
		c.deps.Cleaner.Cleaner().collect(m)
	}
	if c.deps.Transactions != nil {
		c.deps.Transactions.Transactions().collect(m)
	}
	collectBudgets(m, c.deps.Budgets)
	m.gauge("kbroker_metrics_left_out", "Partitions, groups and offsets that this answer has no room for.", float64(left))
}

func (s ConnectionStats) collect(m sheet) {
	m.gauge("kbroker_connections", "Open Kafka connections.", float64(s.Open))
	m.gauge("kbroker_parked_requests", "Requests that wait for their answers.", float64(s.ParkedRequests))
	m.counter("kbroker_connections_accepted_total", "Kafka connections that were accepted.", float64(s.Accepted))
	m.counter("kbroker_connections_refused_total", "Kafka connections that were refused because there were too many.",
		float64(s.Refused))
	logins := m.counters("kbroker_logins_total",
		"Logins of clients; expired: connections whose client didn't log in again in time.", "listener", "result")
	for listener, l := range s.Logins {
		logins(float64(l.Succeeded), listener, "succeeded")
		logins(float64(l.Failed), listener, "failed")
		logins(float64(l.Expired), listener, "expired")
	}
}

func (s DiskStats) collect(m sheet) {
	m.gauge("kbroker_disk_used_bytes",
		"Bytes of this broker's logs: batches, indexes, and deleted files that are still there.", float64(s.UsedBytes))
	m.gauge("kbroker_disk_budget_bytes", "Bytes that the logs may have, 0 without a budget.", float64(s.BudgetBytes))
	m.counter("kbroker_disk_early_dropped_bytes_total",
		"Bytes that were dropped before their time to stay within the budget.", float64(s.EarlyDroppedBytes))
	m.counter("kbroker_disk_refused_writes_total", "Writes that found no room on the disk or in its budget.",
		float64(s.RefusedWrites))
	m.gauge("kbroker_disk_offline_directories",
		"Data directories that have failed; their partitions are offline until the next start.", float64(s.OfflineDirs))
	m.gauge("kbroker_disk_full", "1 while producers are refused because the disk or its budget has no room.",
		truth(s.Full))
}

func (s CleanerStats) collect(m sheet) {
	m.counter("kbroker_log_cleaner_runs_total", "Cleanings of compacted logs that were made.", float64(s.Runs))
	m.counter("kbroker_log_cleaner_read_bytes_total", "Bytes that cleanings read.", float64(s.BytesRead))
	m.counter("kbroker_log_cleaner_written_bytes_total", "Bytes that cleanings wrote.", float64(s.BytesWritten))
	m.gauge("kbroker_log_cleaner_last_run_timestamp_seconds", "When the last cleaning ended, 0 where there was none.",
		float64(s.LastRunMillis)/1000)
	m.gauge("kbroker_log_cleaner_max_dirty_ratio", "Share of the dirtiest compacted log that isn't cleaned, from 0 to 1.",
		s.MaxDirtyRatio)
	m.gauge("kbroker_log_cleaner_uncleanable_partitions",
		"Compacted partitions that are damaged and not cleaned any more.", float64(s.UncleanablePartitions))
}

func (s TransactionStats) collect(m sheet) {
	ids := m.gauges("kbroker_transactional_ids", "Transactional ids that this broker coordinates, by state.", "state")
	for state, n := range s.IDs {
		ids(float64(n), state)
	}
	m.gauge("kbroker_transactions_open", "Transactions that are open or being ended.", float64(s.Open))
	m.gauge("kbroker_transaction_oldest_open_seconds",
		"Age of the oldest transaction that is open or being ended, 0 where there is none.", s.OldestOpenSeconds)
}

func collectBudgets(m sheet, budgets []Budget) {
	inUse := m.gauges("kbroker_memory_budget_used_bytes", "Memory in use out of a budget.", "budget")
	size := m.gauges("kbroker_memory_budget_bytes", "Memory that a budget has.", "budget")
	for _, b := range budgets {
		used, limit := b.State()
		inUse(float64(used), b.Name)
		size(float64(limit), b.Name)
	}
}

func truth(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

func collectBrokers(m sheet, brokers []Broker) {
	m.gauge("kafka_brokers", "Brokers of the cluster that are there.", float64(len(brokers)))
	info := m.gauges("kafka_broker_info", "A broker of the cluster that is there.", "id", "address")
	for _, b := range brokers {
		info(1, strconv.Itoa(int(b.ID)), b.Address)
	}
}

// topicCounters are exported for each topic.
var topicCounters = []struct {
	name, help string
	value      func(*replica.TopicStats) int64
}{
	{"kbroker_topic_messages_in_total", "Records that were appended to a topic.",
		func(s *replica.TopicStats) int64 { return s.MessagesIn.Load() }},
	{"kbroker_topic_bytes_in_total", "Bytes of batches that were appended to a topic.",
		func(s *replica.TopicStats) int64 { return s.BytesIn.Load() }},
	{"kbroker_topic_bytes_out_total", "Bytes of batches that were read from a topic.",
		func(s *replica.TopicStats) int64 { return s.BytesOut.Load() }},
}

func collectTopics(m sheet, topics Topics) {
	partitions := m.gauges("kafka_topic_partitions", "Partitions of a topic.", "topic")
	counters := make([]sample, len(topicCounters))
	for i, row := range topicCounters {
		counters[i] = m.counters(row.name, row.help, "topic")
	}
	var none replica.TopicStats
	topics.EachTopic(func(t Topic) {
		if !t.Elsewhere {
			partitions(float64(t.Partitions), t.Name)
		}
		for i, row := range topicCounters {
			counters[i](float64(row.value(cmp.Or(t.Stats, &none))), t.Name)
		}
	})
}

// collectPartitions exports partitions. It stores the high watermarks in ends, and returns how many partitions were
// left out.
func (c *stateCollector) collectPartitions(m sheet, ends map[PartitionID]int64) (left int) {
	gauges := func(name, help string) sample { return m.gauges(name, help, "topic", "partition") }
	logEnd := gauges("kbroker_log_end_offset", "Offset after the last record of a partition's log on this broker.")
	logSize := gauges("kbroker_log_size_bytes", "Size of a partition's log on this broker.")
	leader := gauges("kafka_topic_partition_leader", "Leader of a partition, -1 without.")
	replicas := gauges("kafka_topic_partition_replicas", "Replicas of a partition.")
	inSync := gauges("kafka_topic_partition_in_sync_replica", "In-sync replicas of a partition.")
	preferred := gauges("kafka_topic_partition_leader_is_preferred", "1 where the leader is the preferred one.")
	underReplicated := gauges("kafka_topic_partition_under_replicated_partition", "1 where a replica is not in sync.")
	current := gauges("kafka_topic_partition_current_offset",
		"High watermark of a partition: the end of what consumers can read.")
	oldest := gauges("kafka_topic_partition_oldest_offset", "First offset that is still there.")
	shown := 0
	c.deps.Topics.EachPartition(func(p Partition) {
		if p.Hosted {
			ends[PartitionID{p.Topic, p.Partition}] = p.HighWatermark
		}
		if p.Elsewhere && !p.Hosted {
			return
		}
		if shown++; shown > c.most {
			left++
			return
		}
		number := strconv.Itoa(int(p.Partition))
		if p.Hosted {
			logEnd(float64(p.LogEndOff), p.Topic, number)
			logSize(float64(p.SizeBytes), p.Topic, number)
		}
		if p.Elsewhere {
			return
		}
		leader(float64(p.Leader), p.Topic, number)
		replicas(float64(p.Replicas), p.Topic, number)
		inSync(float64(p.InSync), p.Topic, number)
		preferred(truth(p.Leader == p.PreferredLeader && p.Leader >= 0), p.Topic, number)
		underReplicated(truth(p.InSync < p.Replicas), p.Topic, number)
		if p.Hosted {
			current(float64(p.HighWatermark), p.Topic, number)
			oldest(float64(p.LogStartOffset), p.Topic, number)
		}
	})
	return left
}

// askElsewhere adds to ends the high watermarks of partitions that groups have offsets for, but that this broker
// doesn't host.
func (c *stateCollector) askElsewhere(groups []Group, ends map[PartitionID]int64) {
	if c.deps.EndsElsewhere == nil {
		return
	}
	asked := map[PartitionID]bool{}
	var missing []PartitionID
	for _, g := range groups {
		for _, o := range g.Offsets {
			id := PartitionID{o.Topic, o.Partition}
			if _, known := ends[id]; !known && !asked[id] && len(missing) < c.most {
				asked[id] = true
				missing = append(missing, id)
			}
		}
	}
	if len(missing) > 0 {
		maps.Copy(ends, c.deps.EndsElsewhere(missing))
	}
}

// collectGroups exports groups with their offsets and lags. It returns how many groups and offsets were left out.
func (c *stateCollector) collectGroups(m sheet, groups []Group, ends map[PartitionID]int64) (left int) {
	byState := m.gauges("kbroker_consumergroups", "Groups that this broker coordinates, by state.", "state")
	members := m.gauges("kafka_consumergroup_members", "Members of a group.", "consumergroup")
	offset := m.gauges("kafka_consumergroup_current_offset", "Committed offset of a group.",
		"consumergroup", "topic", "partition")
	offsetSum := m.gauges("kafka_consumergroup_current_offset_sum", "Sum of a group's committed offsets of a topic.",
		"consumergroup", "topic")
	lag := m.gauges("kafka_consumergroup_lag",
		"How far a group's committed offset is behind the high watermark; without one, the start of the log.",
		"consumergroup", "topic", "partition")
	lagSum := m.gauges("kafka_consumergroup_lag_sum", "Sum of a group's lag in a topic.", "consumergroup", "topic")
	states, labels := map[string]int{}, map[string]bool{}
	shown := 0
	for _, g := range groups {
		states[g.State]++
		name := label(g.Name)
		if labels[name] { // two different names can have the same label
			left++
			continue
		}
		labels[name] = true
		members(float64(g.Members), name)
		sums, lags := map[string]int64{}, map[string]int64{}
		for _, o := range g.Offsets {
			if shown++; shown > c.most {
				left++
				continue
			}
			number := strconv.Itoa(int(o.Partition))
			offset(float64(o.Offset), name, o.Topic, number)
			end, known := ends[PartitionID{o.Topic, o.Partition}]
			sums[o.Topic] += max(o.Offset, 0)
			from := o.Offset
			if start, known := g.LogStarts[PartitionID{o.Topic, o.Partition}]; known && from < 0 {
				from = start
			}
			if !known || from < 0 {
				lag(-1, name, o.Topic, number)
				continue
			}
			behind := max(0, end-from)
			lags[o.Topic] += behind
			lag(float64(behind), name, o.Topic, number)
		}
		for topic, sum := range sums {
			offsetSum(float64(sum), name, topic)
			lagSum(float64(lags[topic]), name, topic)
		}
	}
	for state, n := range states {
		byState(float64(n), state)
	}
	return left
}
