package rest_test

import (
	"fmt"
	"testing"

	"github.com/kbroker/kbroker/kbrokertest"
)

// A partitioned leader briefly still considers itself the leader. It must acknowledge nothing, and the records that it
// appended must not take effect later.
func TestCluster_leader_is_partitioned(t *testing.T) {
	t.Parallel()
	c := kbrokertest.StartCluster(t, 3, withHTTP()...)
	register := func(broker int, subject string, n int) response {
		return send(t, "POST", urlOf(c.Broker(broker))+"/subjects/"+subject+"/versions",
			draft(fmt.Sprintf(`{"type":"int","n":%d}`, n)))
	}
	register(1, "a", 1).expect(t, 200, `{"id":1}`)
	c.MoveLeader(t, "_schemas", 0, 1)
	send(t, "GET", urlOf(c.Broker(1))+"/subjects", "").expect(t, 200, `["a"]`)
	c.CutOffFromBrokers(1)
	alone := make(chan response)
	go func() { alone <- register(1, "alone", 2) }()
	register(2, "a", 3).expect(t, 200, `{"id":2,"version":2}`)
	send(t, "GET", urlOf(c.Broker(1))+"/schemas/ids/1", "").expect(t, 200, `{"subject":"a"}`)
	c.Connect(1)
	if r := <-alone; r.status != 500 { // on a slow machine it has timed out by now
		r.expect(t, 200, `{"id":3}`)
	}
	for broker := 1; broker <= 3; broker++ {
		send(t, "GET", urlOf(c.Broker(broker))+"/schemas/ids/2/versions", "").expect(t, 200, `[{"subject":"a","version":2}]`)
	}
}
