package formation

import (
	"fmt"
	"testing"

	"github.com/kbroker/kbroker/cluster/gossip"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/released"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/vfs"
)

func TestKnownPeers_keep_their_Released_form_and_survive_a_restart(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{})
	testkit.Check(t, fsys.MkdirAll("/data"))
	open := func(join ...string) *KnownPeers { return testkit.Must(OpenKnownPeers(fsys, "/data", join)) }
	checkList := func(when string, k *KnownPeers, want string) {
		t.Helper()
		var got []string
		for _, peer := range k.List() {
			got = append(got, fmt.Sprintf("{%d %s}", peer.NodeID, peer.Address))
		}
		expect.Equal(t, "known peers "+when, fmt.Sprint(got), want)
	}

	registered := func(id int32) bool { return id != 2 }
	testkit.Check(t, open("a:1", "b:1").Update([]gossip.Member{
		{NodeID: 3, Formed: true, Internal: "broker-3:9093", Gossip: "10.0.0.3:7946"},
		{NodeID: 2, Formed: true, Internal: "10.0.1.2:9093", Gossip: "10.0.0.2:7946"},
		{NodeID: 4, Gossip: "10.0.0.4:7946"}}, registered))
	stored := testkit.Must(vfs.ReadFile(fsys, "/data/"+PeersFile, maxStateFile))
	testkit.Check(t, vfs.ReplaceFile(fsys, "/data", PeersFile, released.Form(t, PeersFile, stored)))
	checkList("after a restart", open("b:1", "a:1"), "[{2 10.0.0.2:7946} {3 broker-3:7946}]")
	checkList("with another --join", open("c:1"), "[]")

	testkit.Check(t, open("a:1", "b:1").Update(nil, registered))
	checkList("once both are down, and one is unregistered", open("a:1", "b:1"), "[{3 broker-3:7946}]")

	testkit.Check(t, vfs.ReplaceFile(fsys, "/data", PeersFile, []byte("{")))
	k, err := OpenKnownPeers(fsys, "/data", nil)
	if err == nil {
		t.Error("OpenKnownPeers with a corrupt file: got no error, want one")
	}
	checkList("with a corrupt file", k, "[]")
}

func TestKnownPeers_keep_the_Released_identity_of_each_IP_address(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{})
	testkit.Check(t, fsys.MkdirAll("/data"))
	open := func() *KnownPeers { return testkit.Must(OpenKnownPeers(fsys, "/data", []string{"a:1"})) }
	testkit.Check(t, open().Update([]gossip.Member{
		{NodeID: 2, Formed: true, Directory: [16]byte{2}, Internal: "10.0.1.2:9093", Gossip: "10.0.0.2:7946"},
		{NodeID: 3, Formed: true, Directory: [16]byte{3}, Internal: "broker-3:9093", Gossip: "10.0.0.3:7946"}},
		func(int32) bool { return true }))

	stored := testkit.Must(vfs.ReadFile(fsys, "/data/"+PeersFile, maxStateFile))
	testkit.Check(t, vfs.ReplaceFile(fsys, "/data", PeersFile, released.Form(t, PeersFile+"-identified", stored)))
	expect.Equal(t, "known peers after a restart", open().List(), []gossip.Peer{
		{NodeID: 2, Address: "10.0.0.2:7946", Directory: "02000000000000000000000000000000", Internal: "10.0.1.2:9093"},
		{NodeID: 3, Address: "broker-3:7946"}})
}
