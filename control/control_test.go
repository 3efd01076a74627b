package control_test

import (
	"github.com/kbroker/kbroker/control"
	"github.com/kbroker/kbroker/control/faults"
	"github.com/kbroker/kbroker/kbrokertest"
)

// Code that was written against earlier releases must compile.
var (
	_ = kbrokertest.Fault{Times: faults.Times(2), Probability: faults.Chance(0.5), Close: faults.Moment("after"),
		From: faults.Sender("brokers")}
	_ = kbrokertest.Reached{Topics: []control.TopicState{},
		Faults: []faults.Fault{{Rule: kbrokertest.Fault{}, Requests: []faults.Hit{}}}}
	_ = kbrokertest.GroupInfo{Members: []control.Member{}, Partitions: []control.GroupPartition{}}
	_ = kbrokertest.TopicInfo{Partitions: []control.Partition{}}
)
