package formation

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/cluster/gossip"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

// Each case is a node with --bootstrap-expect 1, which would form a cluster by itself.
func TestFormation_no_bootstrap_after_a_previous_run_or_with_an_existing_cluster(t *testing.T) {
	living := gossip.Member{Directory: [16]byte{1}, NodeID: 2, ClusterID: "living", Formed: true, Internal: "b"}
	write := func(t *testing.T, fs vfs.FS, dir, name string) {
		testkit.Check(t, vfs.ReplaceFile(fs, dir, name, []byte("\n")))
	}
	for _, c := range []struct {
		name, clusterID, says string
		disk                  func(*testing.T, *vfs.Mem)
		gossip                func(*fakeMembers)
	}{
		{name: "an address to join answers late", says: "for cluster living: no response", gossip: func(m *fakeMembers) {
			time.Sleep(4 * time.Second)
			m.set(living)
			close(m.tried)
		}},
		{name: "its former cluster finds it", clusterID: "living", says: "for cluster living: no response",
			gossip: func(m *fakeMembers) {
				close(m.tried)
				time.Sleep(time.Second)
				m.set(living)
			}},
		{name: "it is to be of another cluster", clusterID: "other", says: "belongs to cluster living",
			gossip: func(m *fakeMembers) { m.set(living); close(m.tried) }},
		{name: "two clusters have its ID", clusterID: "living", says: "nodes 2 and 7 belong to two different clusters",
			gossip: func(m *fakeMembers) {
				restored, starting, empty := living, living, living
				restored.Formation = 1
				starting.Directory, starting.NodeID = [16]byte{2}, 3
				empty.Directory, empty.NodeID, empty.Formation = [16]byte{3}, 7, 2
				m.set(restored, starting, empty)
				close(m.tried)
			}},
		{name: "a founder's metadata log was deleted", says: "has run before", disk: func(t *testing.T, fs *vfs.Mem) {
			first, err := open(t, &network{at: map[string]*Formation{}}, fs, "a", func(c *Config) { c.Expect = 1 })
			if err == nil {
				_, err = first.Run(t.Context(), first.members)
			}
			testkit.Check(t, err)
			write(t, fs, testDir, dirs.UnsyncedFile)
		}},
		{name: "only its second disk is left", says: "has run before", disk: func(t *testing.T, fs *vfs.Mem) {
			write(t, fs, "/second/orders-0", "partition.metadata")
			testkit.Check(t, dirs.WriteIdentity(fs, "/second", dirs.Identity{ClusterID: "living", NodeID: 1}))
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fs, members := vfs.NewMem(vfs.MemOptions{}), newFakeMembers(c.gossip == nil)
				if c.disk != nil {
					c.disk(t, fs)
				}
				s, err := open(t, &network{at: map[string]*Formation{}}, fs, "a", func(cfg *Config) {
					cfg.Expect, cfg.ClusterID, cfg.DataDirs = 1, c.clusterID, []string{testDir, "/second"}
				})
				testkit.Check(t, err)
				if c.gossip != nil {
					go c.gossip(members)
				}
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()

				_, err = s.Run(ctx, members)
				expect.ErrorIs(t, "Run, which must not form a cluster", err, context.DeadlineExceeded)
				if got := s.Waiting(); !strings.Contains(got, c.says) {
					t.Errorf("Waiting: got %q, want it to contain %q", got, c.says)
				}
			})
		})
	}
}
