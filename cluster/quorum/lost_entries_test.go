package quorum_test

import (
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/vfs"
)

const logDir = "/m/" + quorum.MetadataTopic + "-0"

func (c *cluster) awaitRepaired(n *node, topic string) {
	c.t.Helper()
	c.await("the node is a voter again, with all metadata", patience, func() bool {
		testkit.Check(c.t, n.failure)
		return n.has(topic) && c.healthy() && c.controller() != nil && len(c.controller().Quorum().Voters) == 3
	})
	// Its vote is needed for the next controller.
	other := c.controller()
	if other == n {
		return
	}
	other.exit()
	c.await("a controller is elected with the repaired node's vote", patience,
		func() bool { return c.controller() != nil })
}

func TestANodeThatHasLostMetadataIsRepaired(t *testing.T) {
	const segment = logDir + "/00000000000000000000.log"
	for name, damage := range map[string]func(now, older *vfs.Mem) (*vfs.Mem, error){
		"an older copy":     func(_, older *vfs.Mem) (*vfs.Mem, error) { return older, nil },
		"a missing segment": func(now, _ *vfs.Mem) (*vfs.Mem, error) { return now, now.Remove(segment) },
		"a corrupt segment": func(now, _ *vfs.Mem) (*vfs.Mem, error) {
			b := testkit.Must(vfs.ReadFile(now, segment, 1<<20))
			b[len(b)/3]++
			b[len(b)/3+20]++
			return now, vfs.WriteFile(now, segment, b, true)
		},
		"a lost vote": func(now, _ *vfs.Mem) (*vfs.Mem, error) {
			return now, now.Remove(logDir + "/" + quorum.QuorumStateFile)
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t).form(3)
			n := c.nodes[2]
			older := n.fs.Clone()
			testkit.Check(t, c.nodes[0].do(createTopic("orders")))
			n.exit()
			n.fs = testkit.Must(damage(n.fs, older))
			stored := testkit.Must(quorum.ReadStoredQuorum(n.fs, "/m"))

			n.start(func(cfg *quorum.MemberConfig) {
				if !stored.Exists { // the node joins like a new one, and is told the initial voters
					cfg.Voters, cfg.JoinedExisting = []int32{0, 1, 2}, true
				}
			})

			c.awaitRepaired(n, "orders")
			kept := slices.ContainsFunc(testkit.Must(n.fs.ReadDir("/m")), isStray)
			expect.Equal(t, "the old log is kept as a stray", kept, name == "a corrupt segment" || name == "a lost vote")
		})
	}
}

// Only nodes 0 and 2 have the topic. If node 2 is rolled back and votes for node 1, the topic is lost.
func TestAnOlderCopyDoesNotOutvoteTheNodeThatHasEverything(t *testing.T) {
	c := newCluster(t).form(3)
	intact, stale, rolledBack := c.nodes[0], c.nodes[1], c.nodes[2]
	rolledBack.exit()
	older := rolledBack.fs.Clone()
	rolledBack.start()
	c.await("the node is back", patience, func() bool { return rolledBack.CaughtUp() && c.healthy() })
	stale.exit()
	testkit.Check(t, intact.do(createTopic("orders")))
	intact.losePower()
	rolledBack.losePower()

	rolledBack.fs = older
	rolledBack.start()
	stale.start()
	c.run(10 * time.Second)
	rolledBack.losePower()
	rolledBack.start()
	c.run(10 * time.Second)
	c.requireNoController("without the only node that has the topic")

	intact.start()
	c.awaitRepaired(rolledBack, "orders")
}

func TestALogThatHasLostItsEndDoesNotOutvoteTheNodeThatHasEverything(t *testing.T) {
	t.Run("with an intact synced-end", func(t *testing.T) { lostEndOutvotesNobody(t, false) })
	t.Run("with a corrupt one", func(t *testing.T) { lostEndOutvotesNobody(t, true) })
}

func lostEndOutvotesNobody(t *testing.T, corrupt bool) {
	const segment = logDir + "/00000000000000000000.log"
	c := newCluster(t).form(3)
	intact, stale, shortened := c.nodes[0], c.nodes[1], c.nodes[2]
	stale.exit()
	before := testkit.Must(vfs.ReadFile(shortened.fs, segment, 1<<20))
	testkit.Check(t, intact.do(createTopic("orders")))
	intact.losePower()
	shortened.Member = nil // only its process is killed

	testkit.Check(t, vfs.WriteFile(shortened.fs, segment, before, true))
	if corrupt {
		testkit.Check(t, vfs.WriteFile(shortened.fs, logDir+"/synced-end", []byte("both copies are corrupt."), true))
	}
	stale.start()
	for range 2 {
		shortened.start()
		c.run(10 * time.Second)
		c.requireNoController("without the only node that has the topic")
		shortened.Member = nil
	}
	shortened.start()
	intact.start()
	c.awaitRepaired(shortened, "orders")
}

func TestADirectoryFromBeforeARestoreDoesNotTakeOver(t *testing.T) {
	c := newCluster(t).form(3)
	outdated := c.nodes[0]
	records := slices.DeleteFunc(outdated.image.Records(), func(r metadata.Record) bool {
		_, broker := r.(metadata.BrokerRecord)
		return broker
	})
	restored, _, err := (&metadata.Image{}).Apply(outdated.image.Index,
		append(records, metadata.FormationRecord(metadata.RestoredFormationPrefix+"x")))
	testkit.Check(t, err)
	for i := range 20 {
		testkit.Check(t, c.controller().do(topicRecords(fmt.Sprint("later", i), 100+i)))
	}

	for _, n := range c.nodes {
		n.exit()
	}
	for _, n := range c.nodes[1:] {
		n.fs = vfs.NewMem(vfs.MemOptions{})
		testkit.Check(t, quorum.SeedImage(n.fs, "/m", restored, 0, 1, 2))
	}

	outdated.start()
	c.nodes[1].start()
	c.run(10 * time.Second)
	c.requireNoController("of a restored node and an outdated one")

	c.nodes[2].start()
	c.await("the restored nodes elect a controller", patience, func() bool { return c.controller() != nil })
	c.run(10 * time.Second)
	if n := c.controller(); n == outdated || n.has("later0") {
		t.Errorf("controller: got node %d with the topics %v, want a restored node without the later topics", n.id,
			n.image.TopicNames())
	}
}

// The stale node hasn't seen the other one restart, so only the intact one can tell it.
func TestAnOlderCopyIsRecognizedByARunningNodeBeforeAnyElection(t *testing.T) {
	c := newCluster(t).form(3)
	intact, stale, rolledBack := c.nodes[0], c.nodes[1], c.nodes[2]
	rolledBack.exit()
	older := rolledBack.fs.Clone()
	stale.exit()
	rolledBack.start()
	c.await("the node is back", patience, func() bool { return c.controller() != nil && c.healthy() })
	testkit.Check(t, c.controller().do(createTopic("orders")))
	rolledBack.exit()
	c.run(10 * time.Second)

	rolledBack.fs = older
	rolledBack.start()
	c.run(2 * quorum.RaftTick)
	intact.isolated = true
	stale.start()
	c.run(10 * time.Second)
	c.requireNoController("without the only node that has the topic")

	intact.isolated = false
	c.awaitRepaired(rolledBack, "orders")
}

func TestAnOlderCopyIsRecognizedByANodeThatLastSawItFenced(t *testing.T) {
	c := newCluster(t).form(3)
	intact, rolledBack := c.nodes[0], c.nodes[2]
	rolledBack.exit()
	older := rolledBack.fs.Clone()
	rolledBack.start()
	c.await("the node is back", patience, func() bool { return rolledBack.CaughtUp() && c.healthy() })
	rolledBack.exit()
	c.run(10 * time.Second)
	intact.losePower()
	c.run(10 * time.Second)

	rolledBack.fs = older
	rolledBack.start()
	c.run(20 * time.Second)
	c.requireNoController("of an older copy and the node that last saw it fenced")

	intact.start()
	c.await("the cluster is healthy", patience, c.healthy)
}

func isStray(e fs.DirEntry) bool { return strings.HasSuffix(e.Name(), "-stray") }
