package cluster

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"net"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/httpapi"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// strangersTime is how long strangers try to connect. maxLinesAboutThem is how many lines a broker may log about them:
// it reports each kind of stranger once a minute.
const (
	strangersTime     = 3 * time.Second
	maxLinesAboutThem = 30
)

// members is what strangers must not change: the cluster's members, its controller, and the controller's epoch.
func members(s httpapi.ClusterStatus) string {
	var all []string
	for _, n := range s.Nodes {
		all = append(all, fmt.Sprint(n.ID, n.State, n.Role, n.Endpoints, n.Internal))
	}
	return fmt.Sprint(s.ClusterID, s.Controller, s.Quorum.LeaderEpoch, s.Quorum.Voters, s.Quorum.Observers, all,
		s.Problems)
}

// Without the cluster's key, nobody can do anything: not with random bytes and broken frames on the ports between
// brokers, not with a follower's fetch on the clients' port, and not as a broker with another key or none. The cluster
// doesn't change. Its logs mention the strangers, but not again and again.
func TestStrangers_REPL_16_change_nothing(t *testing.T) {
	t.Parallel()
	c := start(t)
	testkit.CreateTopic(t, client(t, c), "t", 3, 3)
	awaitWell(t, c)
	ids := func(s httpapi.ClusterStatus) httpapi.ClusterStatus { // what changes by itself
		for i := range s.Quorum.Voters {
			s.Quorum.Voters[i].Lag, s.Quorum.Voters[i].SilentMillis = nil, nil
		}
		return s
	}
	before, err := c.Nodes[0].Status(t.Context())
	testkit.Check(t, err)
	lines := map[*proc.Broker]int{}
	for _, b := range c.Nodes {
		lines[b] = strings.Count(b.Output(), "\n")
	}
	l := startLoad(t, c, "t")

	other, keyless := c.Add(t), c.Add(t)
	strangers := []*proc.Broker{other, keyless}
	c.Nodes = c.Nodes[:3]
	other.Drop("--cluster-key")
	keyless.Drop("--cluster-key")
	other.With("--cluster-key", "another key, as long as that")
	for _, b := range strangers {
		testkit.Check(t, b.Begin())
	}
	rnd := rand.New(rand.NewPCG(1, 2))
	for end := time.Now().Add(strangersTime); time.Now().Before(end); {
		for _, b := range c.Nodes {
			for _, addr := range []string{b.InternalAddr(), b.GossipAddr(), b.Addr} {
				knock(t, "tcp", addr, noise(rnd))
			}
			knock(t, "udp", b.GossipAddr(), noise(rnd))
		}
	}
	pretend(t, c)
	for i, b := range strangers {
		if !b.Running() {
			continue // it may give up
		}
		if _, err := b.Status(t.Context()); err == nil {
			t.Errorf("stranger %d is one of the cluster", i)
		}
		b.Kill()
	}

	l.check(t, c)
	after, err := c.Nodes[0].Status(t.Context())
	testkit.Check(t, err)
	if got, want := members(ids(after)), members(ids(before)); got != want {
		t.Errorf("before\n%s\nafter\n%s", want, got)
	}
	for i, b := range c.Nodes {
		out := b.Output()
		if n := strings.Count(out, "\n") - lines[b]; n > maxLinesAboutThem || n < 1 {
			t.Errorf("node %d prints %d lines about strangers", i+1, n)
		}
	}
}

// noise returns random bytes. Some begin with a length, or as a TLS client or a member of memberlist would.
func noise(rnd *rand.Rand) []byte {
	b := make([]byte, rnd.IntN(2000))
	for i := range b {
		b[i] = byte(rnd.Uint32())
	}
	switch rnd.IntN(4) {
	case 0:
		return append(binary.BigEndian.AppendUint32(nil, uint32(len(b))), b...)
	case 1:
		return append([]byte{0x16, 3, 1, byte(len(b) >> 8), byte(len(b)), 1}, b...)
	case 2:
		return append([]byte{244, 17}, append([]byte("kbroker-gossip-1"), b...)...)
	}
	return b
}

// knock sends bytes and doesn't wait for an answer.
func knock(t *testing.T, network, addr string, b []byte) {
	t.Helper()
	conn, err := net.DialTimeout(network, addr, patience)
	if err != nil {
		t.Errorf("nobody listens on %s %s any more: %v", network, addr, err)
		return
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(time.Second))
	_, _ = conn.Write(b) // it may be refused already
}

// pretend sends the fetch of broker 2 to the clients' port.
func pretend(t *testing.T, c *proc.Cluster) {
	t.Helper()
	topics, err := kadm.NewClient(client(t, c)).ListTopics(t.Context(), "t")
	testkit.Check(t, err)
	for _, p := range topics["t"].Partitions {
		req := testkit.FetchRequest("t", 1<<40) // the leader would commit what nobody has
		req.ReplicaID, req.ReplicaState.ID, req.ReplicaState.Epoch = 2, 2, 1<<40
		req.Topics[0].TopicID, req.Topics[0].Partitions[0].Partition = topics["t"].ID, p.Partition
		resp, err := client(t, c).Broker(int(p.Leader)).Request(t.Context(), req)
		if err != nil {
			continue // refused with the connection
		}
		if f := resp.(*kmsg.FetchResponse); f.ErrorCode == 0 && reflect.DeepEqual(f.Topics, []kmsg.FetchResponseTopic{}) {
			t.Errorf("a client that says it is broker 2 is answered %+v", f)
		} else if f.ErrorCode == 0 {
			for _, ft := range f.Topics {
				for _, fp := range ft.Partitions {
					if fp.ErrorCode == 0 {
						t.Errorf("a client that says it is broker 2 is answered %+v", fp)
					}
				}
			}
		}
	}
}
