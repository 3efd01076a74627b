package kafka

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// The configs that throttle a reassignment. The rates are broker configs, and the replica lists are topic configs.
const (
	leaderRate       = "leader.replication.throttled.rate"
	followerRate     = "follower.replication.throttled.rate"
	directoryRate    = "replica.alter.log.dirs.io.max.bytes.per.second"
	leaderReplicas   = "leader.replication.throttled.replicas"
	followerReplicas = "follower.replication.throttled.replicas"
)

// throttles holds rates in bytes per second. A negative rate means no limit.
type throttles struct{ betweenBrokers, betweenDirs int64 }

func (c *call) throttles() (t throttles, err error) {
	if t.betweenBrokers, err = c.number("throttle", -1); err == nil {
		t.betweenDirs, err = c.number("replica-alter-log-dirs-throttle", -1)
	}
	return t, err
}

// throttle sets the replication throttles for the partitions in a plan and for ongoing reassignments.
func (c *call) throttle(t throttles, p plan, current assignments, moves map[topicPartition]move) error {
	if t.betweenBrokers < 0 && t.betweenDirs < 0 {
		return nil
	}
	c.printf("Warning: You must run --verify periodically, until the reassignment completes, to ensure the throttle is " +
		"removed.\n")
	if t.betweenBrokers >= 0 {
		sources, targets := throttledBrokers(p.replicas, current, moves)
		from, to := sources.throttled(), targets.throttled()
		for _, topic := range sources.topics() {
			if err := c.alterResource(kmsg.ConfigResourceTypeTopic, topic,
				map[string]string{leaderReplicas: from[topic], followerReplicas: to[topic]}, nil); err != nil {
				return err
			}
		}
		rate := strconv.FormatInt(t.betweenBrokers, 10)
		if err := c.alterBrokers(slices.Concat(sources.brokers(), targets.brokers()),
			map[string]string{leaderRate: rate, followerRate: rate}, nil); err != nil {
			return err
		}
		c.printf("The inter-broker throttle limit was set to %s B/s\n", rate)
	}
	if t.betweenDirs >= 0 {
		rate := strconv.FormatInt(t.betweenDirs, 10)
		if err := c.alterBrokers(brokersOf(p.dirs), map[string]string{directoryRate: rate}, nil); err != nil {
			return err
		}
		c.printf("The replica-alter-dir throttle limit was set to %s B/s\n", rate)
	}
	return nil
}

// throttledBrokers returns the source and target brokers of the planned and ongoing moves.
func throttledBrokers(planned, current assignments, moves map[topicPartition]move) (sources, targets assignments) {
	without := func(all, some []int32) []int32 {
		return slices.DeleteFunc(slices.Clone(all), func(id int32) bool { return slices.Contains(some, id) })
	}
	sources, targets = assignments{}, assignments{}
	for at, m := range moves {
		sources[at], targets[at] = without(m.replicas, m.adding), m.adding
	}
	for at, replicas := range planned {
		if _, moving := moves[at]; !moving {
			sources[at] = current[at]
		}
		targets[at] = without(replicas, sources[at])
	}
	return sources, targets
}

// throttled returns each topic's replicas in the format of the throttled.replicas configs: PARTITION:BROKER,...
func (a assignments) throttled() map[string]string {
	all := map[string]string{}
	for topic, partitions := range byTopic(sortedPartitions(a)) {
		var names []string
		for _, p := range partitions {
			for _, id := range a[topicPartition{topic, p}] {
				names = append(names, fmt.Sprintf("%d:%d", p, id))
			}
		}
		slices.Sort(names)
		all[topic] = strings.Join(names, ",")
	}
	return all
}

// alterBrokers alters the configs of the given brokers, skipping those that are down.
func (c *call) alterBrokers(ids []int32, added map[string]string, removed []string) error {
	up, err := c.brokerIDs()
	if err != nil {
		return err
	}
	for _, id := range slices.Compact(slices.Sorted(slices.Values(ids))) {
		if !slices.Contains(up, id) {
			fmt.Fprintf(c.Err, "broker %d is down, so its throttles were not changed\n", id)
		} else if err := c.alterResource(kmsg.ConfigResourceTypeBroker, fmt.Sprint(id), added, removed); err != nil {
			return err
		}
	}
	return nil
}

// clearThrottles removes the throttles of all brokers and of a plan's topics, unless --preserve-throttles is set.
func (c *call) clearThrottles(p plan) error {
	if c.has("preserve-throttles") {
		return nil
	}
	up, err := c.brokerIDs()
	if err != nil {
		return err
	}
	brokers := slices.Compact(slices.Sorted(slices.Values(slices.Concat(up, p.replicas.brokers()))))
	c.printf("Clearing broker-level throttles on broker%s %s\n", plural(len(brokers)), joined(brokers, ","))
	if err := c.alterBrokers(brokers, nil, []string{leaderRate, followerRate, directoryRate}); err != nil {
		return err
	}
	topics := p.replicas.topics()
	c.printf("Clearing topic-level throttles on topic%s %s\n", plural(len(topics)), strings.Join(topics, ","))
	for _, topic := range topics {
		if err := c.alterResource(kmsg.ConfigResourceTypeTopic, topic, nil,
			[]string{leaderReplicas, followerReplicas}); err != nil {
			return err
		}
	}
	return nil
}
