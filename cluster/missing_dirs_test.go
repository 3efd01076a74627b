package cluster

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/storage/vfs"
)

// withSecondDir returns the disk of a stopped cluster of one node, and the partition of topic t that it has in /b.
func withSecondDir(t *testing.T, net *testNet) (vfs.FS, int32) {
	t.Helper()
	fs := newMem()
	n := net.startIn(t, 1, fs, []string{"/data", "/b"}, 1)
	up(t, n)
	time.Sleep(time.Second) // until it has its lease
	n.create("t", 2)
	inB := n.in("t")["/b"][0]
	mustAppend(t, n.partition("t", inB), "old")
	n.stop()
	return fs, inB
}

func TestMissingDirs_in_a_cluster_the_only_replica_waits_for_its_directory(t *testing.T) {
	withNet(t, func(t *testing.T, net *testNet) {
		fs, inB := withSecondDir(t, net)
		n := net.startIn(t, 1, fs, []string{"/data", "/empty"}, 1)
		up(t, n)
		time.Sleep(time.Second) // until it has its lease
		synctest.Wait()
		expect.RequireEqual(t, "leader while the directory is missing", n.Image().Partition("t", inB).Leader, -1)
		expect.RequireEqual(t, "whether the missing log was created again", n.manager.Holds(n.partition("t", inB).Name()),
			false)
		n.create("new", 3) // not in /empty, where the disk will be mounted
		expect.Equal(t, "partitions of a new topic by directory", n.in("new"), map[string][]int32{"/data": {0, 1, 2}})
		n.stop()

		n = net.startIn(t, 1, fs, []string{"/data", "/b"}, 1)
		up(t, n)
		time.Sleep(time.Second) // until it has its lease
		expect.Equal(t, "records once the directory is back", contents(t, n.partition("t", inB)), []string{"old"})
	})
}

// The partition has gone on in /c. What /b has must not pass for it.
func TestMissingDirs_an_outdated_directory_that_returns_in_place_of_its_successor_does_not_lead(t *testing.T) {
	withNet(t, func(t *testing.T, net *testNet) {
		fs, inB := withSecondDir(t, net)
		start := func(second string) *testNode {
			n := net.startIn(t, 1, fs, []string{"/data", second}, 1)
			up(t, n)
			time.Sleep(time.Second) // until it has its lease
			return n
		}

		n := start("/c")
		n.do(metadata.ElectLeaders{Type: metadata.UncleanElection})
		mustAppend(t, n.partition("t", inB), "new")
		n.stop()

		for range 2 {
			n = start("/b")
			expect.RequireEqual(t, "leader with the outdated directory", n.Image().Partition("t", inB).Leader, -1)
			n.stop()
		}

		expect.Equal(t, "records once the successor is back", contents(t, start("/c").partition("t", inB)), []string{"new"})
	})
}

// All nodes were down, and the only controller was the first to start, without its data.
func TestControllerOnly_that_has_formed_a_second_cluster_does_not_vote_and_exits(t *testing.T) {
	withNet(t, func(t *testing.T, net *testNet) {
		net.controllersBelow(t, 10)
		first := net.start(t, 1, newMem(), 1)
		registered(t, first)
		a, b := net.join(t, first, 11), net.join(t, first, 12)
		up(t, a, b)
		time.Sleep(time.Minute) // until the brokers vote
		for _, n := range []*testNode{a, b, first} {
			n.stop()
		}

		second := net.start(t, 1, newMem(), 1)
		registered(t, second)
		net.start(t, 11, a.fs)
		select {
		case err := <-second.done:
			second.done <- nil // for stop
			expect.ErrorIs(t, "exit of the controller", err, quorum.ErrSecondCluster)
		case <-time.After(time.Minute):
			t.Errorf("the controller still runs after a minute, want it to exit; its quorum is %+v", second.Quorum())
		}
	})
}
