// Package scenarios causes faults that Kafka produces in production, such as a rebalance in the middle of a batch. A
// test aims one at a group or topic, and checks the result itself: a broker can't tell which client is the service.
//
// A cluster has one List, which runs one scenario at a time. Each scenario is a script: a core that is told what
// clients send and receive, and that returns the changes to make. Requests trigger a script. Time only limits how long
// it waits for a client's next step.
//
// A script changes the coordinator's state instead of forging errors, so clients recover as they would from the real
// event.
//
// Many tests poll with a deadline of their own, so a script holds records for more than graceTime only while the test
// is in a call of the control API.
package scenarios

import (
	"fmt"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/internal/control/rest"
	"github.com/kbroker/kbroker/internal/control/traffic"
)

// The names of the scenarios.
const (
	Redelivery    = "redelivery"
	Rebalance     = "rebalance"
	OffsetGaps    = "offset-gaps"
	LatePartition = "late-partition"
	RejectedBatch = "rejected-batch"
)

// Scenario selects a scenario, and what it applies to.
type Scenario struct {
	Name     string `json:"name" jsonschema:"redelivery, rebalance, offset-gaps, late-partition or rejected-batch"`
	Group    string `json:"group,omitempty" jsonschema:"affects only this consumer group; rejected-batch ignores it"`
	Topic    string `json:"topic,omitempty" jsonschema:"affects only this topic"`
	Aborted  bool   `json:"aborted,omitempty" jsonschema:"for offset-gaps: writes an aborted copy before each record of the records call"`
	Deferred bool   `json:"deferred,omitempty" jsonschema:"for tests with deadlines of their own: redelivery and rebalance take partitions from a group only during a wait or POST /scenarios/finish"`
}

// Duplicate is a topic that was written to again after a member's records were delivered again.
type Duplicate struct{ Group, MemberID, Topic string }

// State is a scenario and what it has done.
type State struct {
	Scenario
	TookEffect bool       `json:"tookEffect" jsonschema:"the situation has occurred, as the evidence shows"`
	InProgress bool       `json:"inProgress" jsonschema:"the scenario has been triggered and isn't over; waits don't return meanwhile"`
	Ended      bool       `json:"ended" jsonschema:"the scenario was ended or replaced, so it can't be triggered any more"`
	Summary    string     `json:"summary" jsonschema:"what has happened, or what the scenario is waiting for"`
	Evidence   []Evidence `json:"evidence" jsonschema:"the first 20 ranges of offsets that the scenario has affected"`
}

// Evidence is a range of offsets that a scenario has affected.
type Evidence struct {
	What        string `json:"what" jsonschema:"what happened to the offsets, such as 'fetched twice'"`
	Topic       string `json:"topic"`
	Partition   int32  `json:"partition"`
	FirstOffset int64  `json:"firstOffset" jsonschema:"-1 for a batch that was rejected or written again"`
	LastOffset  int64  `json:"lastOffset" jsonschema:"-1 for a batch that was rejected or written again"`
}

// maxEvidence is how many ranges of offsets a State lists.
const maxEvidence = 20

func (e Evidence) String() string {
	p := traffic.Partition{Topic: e.Topic, Index: e.Partition}
	switch {
	case e.FirstOffset < 0:
		return fmt.Sprintf("%v: %s", p, e.What)
	case e.FirstOffset == e.LastOffset:
		return fmt.Sprintf("%v, offset %d: %s", p, e.FirstOffset, e.What)
	}
	return fmt.Sprintf("%v, offsets %d-%d: %s", p, e.FirstOffset, e.LastOffset, e.What)
}

var names = []string{Redelivery, Rebalance, OffsetGaps, LatePartition, RejectedBatch}

// check validates a scenario, and returns it with its name in the standard spelling.
func (s Scenario) check() (Scenario, error) {
	name := strings.ToLower(strings.TrimSpace(s.Name))
	if !slices.Contains(names, name) {
		p := rest.BadRequest("unknown scenario %q", s.Name)
		p.Allowed = names
		return s, p
	}
	s.Name = name
	if s.Aborted && name != OffsetGaps {
		return s, rest.BadRequest("aborted applies only to the scenario %s, not to %s", OffsetGaps, name)
	}
	return s, nil
}

// covers reports whether the scenario applies to a topic.
func (s Scenario) covers(topic string) bool { return s.Topic == "" || s.Topic == topic }
