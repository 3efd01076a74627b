package cases

import (
	"fmt"

	"github.com/kbroker/kbroker/compat-tests/kdiff/diff"
)

// cluster collects the cases for two clusters of three nodes: how a node responds to requests for the partitions,
// groups and transactions of other nodes, and where replicas are placed. Most cases send the same request to every
// node.
func cluster(l *diff.List) {
	var c diff.List
	otherLeaders(&c)
	otherReaders(&c)
	otherCoordinators(&c)
	placements(&c)
	reassignmentsAmongNodes(&c)
	electionsAmongNodes(&c)
	everyNode(&c)
	outages(&c)
	for _, one := range c.Cases {
		one.Cluster = true
		l.Cases = append(l.Cases, one)
	}
}

// ring places three partitions so that each node leads one, follows another, and has no replica of the third.
var ring = [][]int32{{1, 2}, {2, 3}, {3, 1}}

// atEach calls f for every running node, each time with a new connection.
func atEach(t *diff.T, send func(c *diff.Conn, node string)) {
	for _, id := range t.Nodes() {
		send(t.DialNode(id), fmt.Sprint("node ", id))
	}
}

// An option is one of the values that a case tries one after the other.
type option struct {
	name  string
	value int64
}
