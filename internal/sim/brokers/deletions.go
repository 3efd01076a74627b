package brokers

import (
	"fmt"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/storage"
)

// This file has Config.Deletions: a topic that transactions write to is deleted, and created again under its name.

const temporaryName = "temporary"

// deleteTopic deletes the temporary topic. createTopics creates the next one.
func (w *world) deleteTopic(l *life) {
	t := l.img.Topic(temporaryName)
	if t == nil {
		return
	}
	l.Decide(metadata.DeleteTopics{Topics: []metadata.TopicRef{{ID: t.ID}}}, func(_ any, err error) {
		if err == nil {
			w.stats.Deletions++
		}
	})
}

// logKey returns the name under which the invariants remember a partition. Each temporary topic has its own.
func logKey(tp storage.TopicPartition, id metadata.TopicID) storage.TopicPartition {
	if tp.Topic == temporaryName {
		tp.Topic = fmt.Sprintf("%s %x", temporaryName, [16]byte(id))
	}
	return tp
}
