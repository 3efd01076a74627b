package compare

import (
	"io"
	"net"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/comparison"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// stallFetches opens a workload's stalled connections to the first broker. Each fetches all partitions of a topic, and
// reads only the start of the response. They use no client, which would allocate the whole response.
func stallFetches(t *testing.T, w comparison.Workload, b brokers) (stalled []net.Conn) {
	for i := range w.Stalled {
		socket, err := smallBuffers.DialContext(t.Context(), "tcp", b.Nodes[0].Addr)
		testkit.Check(t, err)
		t.Cleanup(func() { _ = socket.Close() })
		conn := b.secure(socket)
		stalled = append(stalled, conn)

		fetch := testkit.FetchRequest(topicOf(w, i), 0)
		partition := fetch.Topics[0].Partitions[0]
		for partition.Partition = 1; int(partition.Partition) < w.Partitions; partition.Partition++ {
			fetch.Topics[0].Partitions = append(fetch.Topics[0].Partitions, partition)
		}

		testkit.Check(t, conn.SetReadDeadline(time.Now().Add(patience)))
		_, err = conn.Write(testkit.Frame("stalled", fetch, 1))
		testkit.Check(t, err)
		_, err = io.CopyN(io.Discard, conn, bytesBeforePause)
		testkit.Check(t, err)
	}
	return stalled
}

// countClosed returns how many stalled connections the broker has closed. A read would see that only after the buffered
// bytes. But a closed socket responds to a write with a reset, which fails the next write.
func countClosed(stalled []net.Conn) (closed int64) {
	startOfFrame := []byte{0}
	for _, conn := range stalled {
		_, _ = conn.Write(startOfFrame)
	}
	for _, conn := range stalled {
		if _, err := conn.Write(startOfFrame); closedByBroker(err) {
			closed++
		}
	}
	return closed
}
