package broker

import (
	"context"

	"github.com/kbroker/kbroker/internal/control/faults"
	"github.com/kbroker/kbroker/internal/control/message"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// injectFaults injects the control API's faults into client requests until ctx is done.
func (b *Broker) injectFaults(ctx context.Context) {
	context.AfterFunc(ctx, b.control.Faults().Attach(b.server, b.cfg.NodeID, func() faults.Broker {
		return faultTarget{b.current.Load()}
	}))
}

// faultTarget adapts the broker's state to the interface that package faults uses.
type faultTarget struct{ *state }

func (f faultTarget) TopicName(id [16]byte) string {
	if t := f.node.Image().TopicByID(id); t != nil {
		return t.Name
	}
	return ""
}

func (f faultTarget) HasTopic(name string) bool { return f.node.Image().Topic(name) != nil }

func (f faultTarget) Session(fetch kmsg.Request) []message.Row {
	var rows []message.Row
	for _, p := range f.handlers.SessionOf(fetch) {
		rows = append(rows, message.Row{Topic: p.Topic, TopicID: p.TopicID, Partition: p.Partition})
	}
	return rows
}
