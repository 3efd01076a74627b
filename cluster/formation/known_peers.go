package formation

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"path"
	"slices"
	"sync/atomic"

	"github.com/kbroker/kbroker/cluster/gossip"
	"github.com/kbroker/kbroker/storage/vfs"
)

const (
	// PeersFile is the file in the metadata directory that holds a node's KnownPeers.
	PeersFile = "cluster-peers"
	// maxKnownPeers is the maximum number of peers that a node remembers.
	maxKnownPeers = 64
)

// storedPeers is the content of PeersFile, as JSON.
type storedPeers struct {
	// Join is the --join list with which the peers were found.
	Join  []string      `json:"join"`
	Peers []gossip.Peer `json:"peers"`
}

// KnownPeers remembers the gossip addresses of a cluster's other nodes across restarts, because the hosts in --join may
// all have been decommissioned since the node was configured. List may be called concurrently with Update.
type KnownPeers struct {
	fs    vfs.FS
	dir   string
	join  []string
	peers atomic.Pointer[[]gossip.Peer]
}

// OpenKnownPeers reads the peers from a metadata directory. They are ignored if --join has changed, because the
// operator may have copied the directory in order to run it elsewhere. The result is usable even after an error.
func OpenKnownPeers(fsys vfs.FS, metadataDir string, join []string) (*KnownPeers, error) {
	k := &KnownPeers{fs: fsys, dir: metadataDir, join: slices.Sorted(slices.Values(join))}
	k.peers.Store(new([]gossip.Peer))
	name := path.Join(metadataDir, PeersFile)
	contents, err := vfs.ReadFile(fsys, name, maxStateFile)
	if errors.Is(err, fs.ErrNotExist) {
		return k, nil
	}
	var stored storedPeers
	if err == nil {
		err = json.Unmarshal(contents, &stored)
	}
	if err != nil {
		return k, fmt.Errorf("%s: %w", name, err)
	}
	if slices.Equal(stored.Join, k.join) {
		k.peers.Store(new(stored.Peers[:min(len(stored.Peers), maxKnownPeers)]))
	}
	return k, nil
}

// List returns the peers, sorted by node ID. The slice must not be modified.
func (k *KnownPeers) List() []gossip.Peer { return *k.peers.Load() }

// Update records the addresses of the live members. A peer that is down is kept as long as it is registered, since all
// peers go down when the whole cluster is stopped.
func (k *KnownPeers) Update(members []gossip.Member, registered func(nodeID int32) bool) error {
	var peers []gossip.Peer
	add := func(peer gossip.Peer) {
		if !slices.ContainsFunc(peers, func(p gossip.Peer) bool { return p.NodeID == peer.NodeID }) {
			peers = append(peers, peer)
		}
	}
	for _, m := range members {
		if m.Formed && m.NodeID >= 0 {
			add(stablePeer(m))
		}
	}
	for _, peer := range k.List() {
		if registered(peer.NodeID) {
			add(peer)
		}
	}
	slices.SortFunc(peers, func(a, b gossip.Peer) int { return cmp.Compare(a.NodeID, b.NodeID) })
	peers = peers[:min(len(peers), maxKnownPeers)]
	if slices.Equal(peers, k.List()) {
		return nil
	}
	contents, err := json.MarshalIndent(storedPeers{Join: k.join, Peers: peers}, "", "  ")
	if err == nil {
		err = vfs.ReplaceFile(k.fs, k.dir, PeersFile, append(contents, '\n'))
	}
	if err != nil {
		return fmt.Errorf("%s: %w", path.Join(k.dir, PeersFile), err)
	}
	k.peers.Store(&peers)
	return nil
}

// stablePeer returns what to remember of a member: its host name if it advertises one, because a name stays valid when
// the member gets another IP address.
func stablePeer(m gossip.Member) gossip.Peer {
	host, _, hostErr := net.SplitHostPort(m.Internal)
	_, port, portErr := net.SplitHostPort(m.Gossip)
	if hostErr != nil || portErr != nil || net.ParseIP(host) != nil {
		return m.PeerAtIP()
	}
	return gossip.Peer{NodeID: m.NodeID, Address: net.JoinHostPort(host, port)}
}
