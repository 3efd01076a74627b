package modern

import (
	"github.com/kbroker/kbroker/internal/config"
)

// setting is a numeric group config whose minimum and maximum are broker configs.
type setting struct{ name, minName, maxName string }

// newSetting returns the setting for a group type. name is the config name without the type prefix, such as
// "session.timeout.ms".
func newSetting(groupType, name string) setting {
	return setting{groupType + "." + name, "group." + groupType + ".min." + name, "group." + groupType + ".max." + name}
}

// valueIn returns the value for a group, clamped to the broker's minimum and maximum. Clamping is needed because those
// limits may have changed since the group's value was set.
func (s setting) valueIn(group config.Layers) int64 {
	value := group.Long(config.Group, s.name)
	return min(max(value, group.Long(config.Broker, s.minName)), group.Long(config.Broker, s.maxName))
}

// typeInfo holds the record types and configs that exist for all three group types (consumer, share and streams). There
// is one typeInfo for each group type (rules NGRP-29, CFGG-02 in kafka-rules.md).
type typeInfo struct {
	member, assignment, memberTarget, target              int16
	sessionTimeout, heartbeatInterval, assignmentInterval setting
}

var typeInfoOf = map[string]*typeInfo{
	Consumer: newTypeInfo(Consumer, ConsumerMember, ConsumerAssignment, ConsumerMemberTarget, ConsumerTarget),
	Share:    newTypeInfo(Share, ShareMember, ShareAssignment, ShareMemberTarget, ShareTarget),
	Streams:  newTypeInfo(Streams, StreamsMember, StreamsAssignment, StreamsMemberTarget, StreamsTarget),
}

func newTypeInfo(groupType string, member, assignment, memberTarget, target int16) *typeInfo {
	return &typeInfo{member, assignment, memberTarget, target, newSetting(groupType, "session.timeout.ms"),
		newSetting(groupType, "heartbeat.interval.ms"), newSetting(groupType, "assignment.interval.ms")}
}

// Settings returns the group's config layers.
func (r *BaseGroup[M]) Settings() config.Layers { return r.Host.Settings(r.ID) }

// HeartbeatIntervalMillis returns the heartbeat interval from the given config layers.
func (r *BaseGroup[M]) HeartbeatIntervalMillis(settings config.Layers) int32 {
	return int32(r.info.heartbeatInterval.valueIn(settings))
}

// MaxSize returns how many members a group of this type may have (NGRP-25, SHARE-24).
func (h *Host) MaxSize(groupType, groupID string) int {
	return min(h.Settings(groupID).Int(config.Broker, "group."+groupType+".max.size"), h.MaxMembers)
}

// IsFull reports whether the group has reached its maximum size.
func (r *BaseGroup[M]) IsFull() bool { return len(r.Members) >= r.Host.MaxSize(r.hooks.Type, r.ID) }

// IsFullFor reports whether a member cannot join because the group is full. An existing member, or a member that
// replaces a static member, can always join.
func (r *BaseGroup[M]) IsFullFor(memberID string, instanceID *string) bool {
	var none M
	return r.Members[memberID] == none && r.StaticMember(instanceID) == none && r.IsFull()
}
