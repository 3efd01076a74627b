package status

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/progress"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/httpapi"
)

// This file reports the state that moving replicas involves, and that an interrupted command may leave behind: cordons,
// reassignments and throttles. It also reports records that a broker has deleted for lack of capacity.

// addCordons marks the cordoned brokers. They are a problem if new topics can't get their replicas elsewhere.
func (m statusBuilder) addCordons(s *httpapi.ClusterStatus) {
	var cordoned []string
	for i, n := range s.Nodes {
		if !n.ControllerOnly && m.img.Cordoned(n.ID, metadata.Env{NodeID: m.self, Static: m.static}) {
			s.Nodes[i].Cordoned = true
			cordoned = append(cordoned, strconv.Itoa(int(n.ID)))
		}
	}
	if len(cordoned) == 0 {
		return
	}
	finding := "broker " + cordoned[0] + " is cordoned"
	if len(cordoned) > 1 {
		finding = "brokers " + strings.Join(cordoned, " and ") + " are cordoned"
	}
	replicas := metadata.DefaultReplicas(m.img, m.static)
	if brokers := m.img.NumBrokers(); brokers >= replicas && brokers-len(cordoned) < replicas {
		s.AddProblems(httpapi.Problemf(httpapi.ProblemCordoned, "%s and new topics cannot get %s", finding,
			text.Counted(replicas, "replica")))
	} else {
		s.Warnings = append(s.Warnings, finding+"; a cordoned broker gets no new replicas")
	}
}

// addReassignments lists the reassignments in progress and the replication throttles.
func (m statusBuilder) addReassignments(s *httpapi.ClusterStatus) {
	for _, name := range m.img.TopicNames() {
		for n, p := range m.img.Topic(name).Partitions {
			if !p.Reassigning() {
				continue
			}
			s.Partitions.Reassigning++
			if len(s.Reassignments) < m.maxListed {
				s.Reassignments = append(s.Reassignments, httpapi.Reassignment{Topic: name, Partition: int32(n),
					Replicas: p.Replicas, Adding: p.Adding, Removing: p.Removing})
			}
		}
	}
	s.Throttle = m.throttle()
	if s.Throttle != nil && s.Throttle.Topics > 0 && len(s.Throttle.Rates) > 0 && s.Partitions.Reassigning == 0 {
		s.Warnings = append(s.Warnings, "replication is throttled although no reassignment is in progress; if a command "+
			"was interrupted, run it again")
	}
}

// throttle returns the dynamic configs that throttle replication, or nil if there are none.
func (m statusBuilder) throttle() *httpapi.Throttle {
	var t httpapi.Throttle
	for _, name := range m.img.ConfigResources(metadata.ResourceBroker) {
		configs := m.img.Configs(metadata.ConfigResource{Type: metadata.ResourceBroker, Name: name})
		// A rate that isn't set gives 0. The controller has validated the others.
		leader, _ := strconv.ParseInt(strings.TrimSpace(configs["leader.replication.throttled.rate"]), 10, 64)
		follower, _ := strconv.ParseInt(strings.TrimSpace(configs["follower.replication.throttled.rate"]), 10, 64)
		if leader == 0 && follower == 0 {
			continue
		}
		rate := httpapi.ThrottleRate{LeaderBytesPerSecond: leader, FollowerBytesPerSecond: follower}
		if id, err := strconv.ParseInt(name, 10, 32); err == nil {
			rate.Broker = new(int32(id))
		}
		t.Rates = append(t.Rates, rate)
	}
	for _, name := range m.img.ConfigResources(metadata.ResourceTopic) {
		configs := m.img.Configs(metadata.ConfigResource{Type: metadata.ResourceTopic, Name: name})
		t.Topics += countIf(configs["leader.replication.throttled.replicas"] != "" ||
			configs["follower.replication.throttled.replicas"] != "")
	}
	if t.Topics == 0 && len(t.Rates) == 0 {
		return nil
	}
	return &t
}

// addEarlyDeletions reports the brokers that have deleted records to stay below the soft limit of their disk budget.
func (m statusBuilder) addEarlyDeletions(s *httpapi.ClusterStatus) {
	var ids []string
	var total int64
	for _, id := range slices.Sorted(maps.Keys(m.deletedEarly)) {
		i := slices.IndexFunc(s.Nodes, func(n httpapi.NodeStatus) bool { return n.ID == id })
		if bytes := m.deletedEarly[id]; i >= 0 && bytes > 0 {
			s.Nodes[i].DeletedEarlyBytes = bytes
			ids = append(ids, strconv.Itoa(int(id)))
			total += bytes
		}
	}
	if len(ids) == 0 {
		return
	}
	subject := "broker " + ids[0] + " has"
	if len(ids) > 1 {
		subject = "brokers " + strings.Join(ids, ", ") + " have"
	}
	s.Warnings = append(s.Warnings, fmt.Sprintf("%s deleted %s of unexpired records since startup, to stay within "+
		"--disk-budget; the log names the topics", subject, progress.Bytes(total)))
}
