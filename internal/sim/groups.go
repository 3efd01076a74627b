package sim

import (
	"fmt"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/sim/clients"
	"github.com/kbroker/kbroker/storage"
)

// readGroup is the group whose members only read. For Config.Streams it is the application.
const readGroup = "readers"

// reads reports whether the run has a group that only reads.
func (w *world) reads() bool { return w.cfg.Groups || w.cfg.Streams }

// group returns the group that must have consumed all of its topics by the end of the run.
func (w *world) group() string {
	if w.reads() {
		return readGroup
	}
	return copyGroup
}

// read returns the partitions that the group reads.
func (w *world) read() []storage.TopicPartition {
	all := w.topic("in").all()
	if w.cfg.Streams {
		all = append(all, w.topic(clients.Repartition(readGroup)).all()...)
	}
	return all
}

// readers starts the clients of Config.Groups and Config.Streams.
func (w *world) readers() {
	in := w.topic("in")
	for i := range 2 {
		w.Spawn(fmt.Sprintf("producer-%d", i),
			func(t *clients.Task) { clients.IdempotentProducer(t, w.read(), 20+w.Rand.IntN(60)) })
	}
	topic := clients.Topic{Name: in.name, Partitions: in.partitions}
	if w.cfg.Streams {
		clients.Streams(&w.World, readGroup, topic)
		return
	}
	clients.Readers(&w.World, readGroup, topic)
}

// Decide implements server.Broker. The only operations create the topics of streams applications, whose logs already
// exist.
func (b *broker) Decide(op metadata.Operation, then func(result any, err error)) {
	w := b.w
	b.Later(w.Between(0, second), "create topics", func() {
		var created []metadata.CreatedTopic
		for _, m := range op.(metadata.CreateTopics).Topics {
			if t := w.topic(m.Name); t == nil || t.partitions != m.Partitions {
				w.Broken("Internal topics", "%s is to have %d partitions", m.Name, m.Partitions)
			} else if w.img.Topic(m.Name) == nil {
				w.create(t)
			}
			created = append(created, metadata.CreatedTopic{Name: m.Name})
		}
		then(created, nil)
	})
}
