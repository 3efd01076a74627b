package broker

import (
	"context"

	"github.com/kbroker/kbroker/internal/control/faults"
	"github.com/kbroker/kbroker/internal/control/message"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// obeyFaults injects the control API's faults into client requests until ctx ends.
func (b *Broker) obeyFaults(ctx context.Context) {
	context.AfterFunc(ctx, b.control.Faults().Attach(b.server, b.cfg.NodeID, func() faults.Broker {
		return failing{b.current.Load()}
	}))
}

// failing is a state as package faults sees it.
type failing struct{ *state }

func (f failing) TopicName(id [16]byte) string {
	if t := f.node.Image().TopicByID(id); t != nil {
		return t.Name
	}
	return ""
}

func (f failing) HasTopic(name string) bool { return f.node.Image().Topic(name) != nil }

func (f failing) Session(fetch kmsg.Request) []message.Row {
	var rows []message.Row
	for _, p := range f.handlers.SessionOf(fetch) {
		rows = append(rows, message.Row{Topic: p.Topic, TopicID: p.TopicID, Partition: p.Partition})
	}
	return rows
}
