package clients

import (
	"errors"
	"maps"
	"math"
	"slices"

	"github.com/kbroker/kbroker/storage"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Client sends requests.
type Client struct {
	*Task
	// Timeout is how long it waits for a response, in µs.
	Timeout int64
	// Epochs are the latest leader epochs that it has heard of. Like real clients, it ignores older ones.
	Epochs map[storage.TopicPartition]int32
	conns  map[int32]*Conn
}

// newClient creates a client without connections.
func newClient(t *Task, timeout int64) *Client {
	return &Client{Task: t, Timeout: timeout, Epochs: map[storage.TopicPartition]int32{}, conns: map[int32]*Conn{}}
}

// connection returns a connection to the target broker, which the client believes to be healthy. The result is nil if
// there is none.
func (c *Client) connection(to To) *Conn {
	id, ok := to.broker, to.broker > 0
	if !ok {
		if id, ok = c.w.Cluster.Find(c, to); !ok {
			return nil
		}
	}
	if cn := c.conns[id]; cn != nil && !cn.noticed {
		return cn
	}
	cn := c.w.NewConn(c.Name, Route{})
	if !c.w.Cluster.Dial(cn, id) {
		return nil
	}
	c.conns[id] = cn
	return cn
}

// disconnect breaks all connections.
func (c *Client) disconnect() {
	for _, id := range slices.Sorted(maps.Keys(c.conns)) {
		c.conns[id].Cut()
	}
}

// call sends a request and waits for its response. It returns ErrDisconnected if the broker is unreachable, and the
// caller retries.
func call[R kmsg.Response](c *Client, to To, req kmsg.Request) (reply R, err error) {
	cn := c.connection(to)
	if cn == nil {
		c.sleep(c.w.Between(10*millisecond, 100*millisecond))
		return req.ResponseKind().(R), ErrDisconnected
	}
	over := false
	cn.send(req, c.Timeout, to.promptly, cn.decoding(req, func(resp kmsg.Response, e error) {
		reply, err, over = resp.(R), e, true
		c.kick()
	}))
	c.until(math.MaxInt32, func() bool { return over })
	return reply, err
}

// retriable reports whether to retry a batch after an error.
func retriable(err error) bool {
	return slices.ContainsFunc([]error{
		ErrDisconnected, kerr.NotLeaderForPartition, kerr.UnknownTopicOrPartition, kerr.NotEnoughReplicas,
		kerr.NotEnoughReplicasAfterAppend, kerr.KafkaStorageError, kerr.RequestTimedOut,
	}, func(again error) bool { return errors.Is(err, again) })
}

// retriableCode reports whether to retry a request after a coordinator's response.
func retriableCode(code int16) bool {
	switch code {
	case kerr.ConcurrentTransactions.Code, kerr.CoordinatorLoadInProgress.Code, kerr.CoordinatorNotAvailable.Code,
		kerr.NotCoordinator.Code, kerr.UnstableOffsetCommit.Code, kerr.NotLeaderForPartition.Code,
		kerr.RequestTimedOut.Code, kerr.KafkaStorageError.Code:
		return true
	}
	return false
}
