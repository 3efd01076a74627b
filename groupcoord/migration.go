package groupcoord

import (
	"github.com/kbroker/kbroker/groupcoord/consumer"
	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Groups migrate online between the classic and the consumer protocol (rules MIGR-01 to MIGR-07 in kafka-rules.md). A
// single write deletes the group of one type and creates a group of the other type, with the same members and
// assignments. Committed offsets are stored separately and are unaffected.

// checkUpgrade returns an error if a classic group can't be upgraded to a consumer group (MIGR-02).
func (s *Shard) checkUpgrade(g *group, r *kmsg.ConsumerGroupHeartbeatRequest) (kafkaErr *kerr.Error, message string) {
	settings := s.host.Settings(g.id)
	size := s.host.MaxSize(modern.Consumer, g.id)
	switch policy := consumer.Policy(settings); {
	case policy != "bidirectional" && policy != "upgrade":
		message = cannotUpgrade(g, "online upgrade is disabled")
	case !g.usesConsumerProtocol():
		message = cannotUpgrade(g, "the group does not use the consumer embedded protocol")
	case len(g.members) > size:
		message = cannotUpgrade(g, "the group size exceeds the consumer group maximum size")
	case len(g.members) == size && (r.InstanceID == nil || g.static[*r.InstanceID] == nil):
		// This is the rule of modern.BaseGroup.IsFullFor. It can't be called, because the consumer group doesn't exist
		// yet, and a join that is rejected must not upgrade the group.
		return kerr.GroupMaxSizeReached, "The consumer group has reached its maximum size."
	}
	if message != "" {
		return kerr.GroupIDNotFound, message
	}
	return nil, ""
}

// cannotUpgrade returns the error message of a rejected upgrade. It and the reasons have Kafka's wording, because the
// Java consumer puts the message into the exception that the application gets.
func cannotUpgrade(g *group, reason string) string {
	return "Cannot upgrade classic group " + g.id + " to consumer group because " + reason + "."
}

// upgrade converts a classic group that has members to a consumer group. It then calls joined with the new group, or
// fail if the upgrade is not possible.
func (s *Shard) upgrade(out *coord.Output, g *group, r *kmsg.ConsumerGroupHeartbeatRequest,
	fail func(out *coord.Output, code int16, message string), joined func(*coord.Output, *consumer.Group)) {
	if kafkaErr, message := s.checkUpgrade(g, r); kafkaErr != nil {
		fail(out, kafkaErr.Code, message)
		return
	}
	c := consumer.ClassicGroup{Generation: g.generation}
	if g.protocol != nil {
		c.Protocol = *g.protocol
	} else {
		c.Protocol, _ = selectProtocol(g.members)
	}
	for _, m := range g.members {
		w := consumer.ClassicGroupMember{
			ID: m.id, InstanceID: m.instanceID, ClientID: m.clientID, ClientHost: m.clientHost,
			RebalanceTimeoutMillis: m.rebalanceTimeoutMillis, Assignment: m.assignment,
			ClassicMember: consumer.ClassicMember{SessionTimeoutMillis: m.sessionTimeoutMillis},
		}
		for _, p := range m.protocols {
			w.Protocols = append(w.Protocols, consumer.ClassicProtocol{Name: p.name, Metadata: p.metadata})
		}
		c.Members = append(c.Members, w)
	}
	records, err := consumer.Upgrade(g.id, s.host, c)
	if err != nil {
		s.log.Warn("cannot upgrade a classic group to a consumer group", "group", g.id, "error", err)
		fail(out, kerr.GroupIDNotFound.Code, cannotUpgrade(g, err.Error()))
		return
	}
	appended := false
	out.Write(coord.Write{
		Records: append([]coord.Record{groupTombstone(g.id)}, records...),
		Appended: func(out *coord.Output) {
			appended = true
			s.endRebalance(out, g, modern.RebalanceInterrupted)
			s.log.Info("upgraded a classic group to a consumer group", "group", g.id, "members", len(g.members))
			for _, m := range g.members { // force the members to rejoin
				g.failDelayed(out, m, m.id, kerr.RebalanceInProgress)
			}
			upgraded := s.modern[g.id].(*consumer.Group)
			upgraded.Loaded(out)
			joined(out, upgraded)
		},
		Done: func(out *coord.Output, err error) {
			if !appended {
				fail(out, responseCode(err), "")
			}
		},
	})
}

// downgrade converts a consumer group whose members all use the classic protocol to a classic group (MIGR-06). It
// triggers a rebalance unless every member has reached its target assignment. It returns false if the group is too
// large.
func (s *Shard) downgrade(out *coord.Output, from *consumer.Group, id string, c consumer.ClassicGroup,
	done func(*coord.Output, error)) bool {
	members := make([]*member, len(c.Members))
	for i, w := range c.Members {
		m := &member{
			id: w.ID, instanceID: w.InstanceID, clientID: w.ClientID, clientHost: w.ClientHost,
			rebalanceTimeoutMillis: w.RebalanceTimeoutMillis, sessionTimeoutMillis: w.SessionTimeoutMillis,
			assignment: w.Assignment,
		}
		for _, p := range w.Protocols {
			m.protocols = append(m.protocols, protocol{p.Name, p.Metadata})
		}
		members[i] = m
	}
	selected, ok := selectProtocol(members)
	if !ok || len(members) > s.maxSize() {
		return false
	}
	record := groupRecord(id, groupMetadata{
		protocolType: protocolTypeConsumer, protocol: &selected, generation: c.Generation, leader: members[0].id,
		stateSinceWall: out.Wall, members: members, assignment: func(m *member) []byte { return m.assignment },
	})
	from.InterruptRebalance(out)
	out.Write(coord.Write{
		Records: append(from.Tombstones(), record),
		Appended: func(out *coord.Output) {
			g := s.groups[id]
			s.log.Info("downgraded a consumer group to a classic group", "group", id, "members", len(members))
			// The group's record holds only the selected protocol, so restore each member's full list of protocols.
			for _, m := range members {
				n := g.byID[m.id]
				g.update(n, m.protocols, m.rebalanceTimeoutMillis, m.sessionTimeoutMillis)
				s.renewSession(out, g, n)
			}
			if !c.Reconciled {
				s.prepareRebalance(out, g, modern.Cause{Reason: "the group was downgraded from a consumer group"})
			}
		},
		Done: func(out *coord.Output, err error) {
			if done != nil {
				done(out, err)
			}
		},
	})
	return true
}
