package modern

import (
	"github.com/kbroker/kbroker/internal/config"
)

// setting is a numeric group config with limits that are set on the broker.
type setting struct{ name, minName, maxName string }

// newSetting returns the setting of a type of groups, such as "session.timeout.ms".
func newSetting(groupType, name string) setting {
	return setting{groupType + "." + name, "group." + groupType + ".min." + name, "group." + groupType + ".max." + name}
}

// valueIn returns the value for a group. Limits apply even if they were set after the group's value.
func (s setting) valueIn(group config.Layers) int64 {
	value := group.Long(config.Group, s.name)
	return min(max(value, group.Long(config.Broker, s.minName)), group.Long(config.Broker, s.maxName))
}

// names holds one group type's record kinds and setting names for what all types have in common (NGRP-29, CFGG-02).
type names struct {
	member, assignment, memberTarget, target              int16
	sessionTimeout, heartbeatInterval, assignmentInterval setting
}

var namesOf = map[string]*names{
	Consumer: newNames(Consumer, ConsumerMember, ConsumerAssignment, ConsumerMemberTarget, ConsumerTarget),
	Share:    newNames(Share, ShareMember, ShareAssignment, ShareMemberTarget, ShareTarget),
	Streams:  newNames(Streams, StreamsMember, StreamsAssignment, StreamsMemberTarget, StreamsTarget),
}

func newNames(groupType string, member, assignment, memberTarget, target int16) *names {
	return &names{member, assignment, memberTarget, target, newSetting(groupType, "session.timeout.ms"),
		newSetting(groupType, "heartbeat.interval.ms"), newSetting(groupType, "assignment.interval.ms")}
}

// Settings returns the layers of the group's settings.
func (r *BaseGroup[M]) Settings() config.Layers { return r.Host.Settings(r.ID) }

// HeartbeatIntervalMillis returns how often members are to send heartbeats, by the group's Settings.
func (r *BaseGroup[M]) HeartbeatIntervalMillis(settings config.Layers) int32 {
	return int32(r.names.heartbeatInterval.valueIn(settings))
}

// MaxSize returns how many members a group of this type may have (NGRP-25, SHARE-24).
func (h *Host) MaxSize(groupType, groupID string) int {
	return min(h.Settings(groupID).Int(config.Broker, "group."+groupType+".max.size"), h.MaxMembers)
}

// IsFull reports whether the group has reached its maximum size.
func (r *BaseGroup[M]) IsFull() bool { return len(r.Members) >= r.Host.MaxSize(r.hooks.Type, r.ID) }

// IsFullFor reports whether the group is too full for a member to join. A current member, or one that replaces a static
// member, always fits.
func (r *BaseGroup[M]) IsFullFor(memberID string, instanceID *string) bool {
	var none M
	return r.Members[memberID] == none && r.StaticMember(instanceID) == none && r.IsFull()
}
