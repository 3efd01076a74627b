package interbroker_test

import (
	"fmt"

	"github.com/kbroker/kbroker/cluster/interbroker"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// deletion asks to delete what a share group has of a partition.
type deletion struct {
	group     string
	topic     [16]byte
	partition int32
	done      func(code int16)
}

// deletions makes a request of the first n deletions. All are of one group, which names their lane.
func deletions(waiting []deletion) (r kmsg.Request, n int) {
	req := kmsg.NewPtrDeleteShareGroupStateRequest()
	req.GroupID = waiting[0].group
	for n = 0; n < min(len(waiting), 1000); n++ {
		t := kmsg.NewDeleteShareGroupStateRequestTopic()
		p := kmsg.NewDeleteShareGroupStateRequestTopicPartition()
		t.TopicID, p.Partition = waiting[n].topic, waiting[n].partition
		t.Partitions = append(t.Partitions, p)
		req.Topics = append(req.Topics, t)
	}
	return req, n
}

// deleted tells each deletion its response.
func deleted(requested []deletion, r kmsg.Response, err error) {
	for i, d := range requested {
		if err != nil {
			d.done(-1)
			continue
		}
		d.done(r.(*kmsg.DeleteShareGroupStateResponse).Topics[i].Partitions[0].ErrorCode)
	}
}

// Questions that come while a request is in progress share the next one.
func ExampleQueue() {
	peers := &otherBrokers{}
	q := interbroker.Queue[deletion]{Peers: peers, MaxWaiting: 10_000, Request: deletions, OnResponse: deleted}
	for partition := range int32(4) {
		q.Enqueue(interbroker.Lane{Node: 2, Name: "group"}, deletion{group: "group", partition: partition,
			done: func(code int16) { fmt.Printf("partition %d: %d\n", partition, code) }})
	}
	peers.answer()
	peers.answer()
	// Output:
	// broker 2 is asked about 1 partitions
	// partition 0: 0
	// broker 2 is asked about 3 partitions
	// partition 1: 0
	// partition 2: 0
	// partition 3: 0
}

// otherBrokers stands in for a Client.
type otherBrokers struct{ answers []func() }

func (b *otherBrokers) Request(node int32, r kmsg.Request, done func(kmsg.Response, error)) {
	b.answers = append(b.answers, func() {
		req := r.(*kmsg.DeleteShareGroupStateRequest)
		fmt.Printf("broker %d is asked about %d partitions\n", node, len(req.Topics))
		resp := kmsg.NewPtrDeleteShareGroupStateResponse()
		for range req.Topics {
			resp.Topics = append(resp.Topics, kmsg.DeleteShareGroupStateResponseTopic{
				Partitions: make([]kmsg.DeleteShareGroupStateResponseTopicPartition, 1)})
		}
		done(resp, nil)
	})
}

func (b *otherBrokers) answer() {
	next := b.answers[0]
	b.answers = b.answers[1:]
	next()
}
