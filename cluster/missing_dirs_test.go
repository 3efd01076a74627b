package cluster

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/storage/vfs"
)

// withSecondDir returns the disk of a stopped cluster of one node, and the partition of topic t that it has in /b.
func withSecondDir(t *testing.T, net *testNet) (vfs.FS, int32) {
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
		if p := n.Image().Partition("t", inB); p.Leader != -1 || n.manager.Holds(n.partition("t", inB).Name()) {
			t.Fatalf("it is led, or was made anew: %+v", p)
		}
		if n.create("new", 3); len(n.in("new")["/data"]) != 3 {
			t.Errorf("partitions lie where the disk will be mounted: %v", n.in("new"))
		}
		n.stop()
		n = net.startIn(t, 1, fs, []string{"/data", "/b"}, 1)
		up(t, n)
		time.Sleep(time.Second) // until it has its lease
		if got := contents(t, n.partition("t", inB)); !slices.Equal(got, []string{"old"}) {
			t.Error(got)
		}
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
			if n = start("/b"); n.Image().Partition("t", inB).Leader != -1 {
				t.Fatal("it is led with", contents(t, n.partition("t", inB)))
			}
			n.stop()
		}
		if got := contents(t, start("/c").partition("t", inB)); !slices.Equal(got, []string{"new"}) {
			t.Error(got)
		}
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
			if second.done <- nil; !errors.Is(err, quorum.ErrSecondCluster) {
				t.Error(err)
			}
		case <-time.After(time.Minute):
			t.Errorf("it goes on: %+v", second.Quorum())
		}
	})
}
