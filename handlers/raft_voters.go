package handlers

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/internal/base/wake"
)

const (
	// removeVoterTimeout is the timeout for RemoveRaftVoter, whose request has no timeout field. It is below the 30 s
	// after which Kafka's clients give up.
	removeVoterTimeout = 20 * time.Second
	// voterPollInterval is how often changeVoter checks whether a change has taken effect.
	voterPollInterval = 50 * time.Millisecond
	// voterContactMillis is how long a node counts as running after its last contact with the controller.
	voterContactMillis = 5_000
)

// inCluster reports whether this broker has an inter-broker listener, so that other nodes can join its cluster.
func (h *Handlers) inCluster() bool {
	self := h.Metadata.Image().Broker(h.NodeID)
	return self != nil && self.Internal != ""
}

// voterDirectory returns the actual ID of a node's metadata directory, and the ID that is shown to clients. For a
// broker, clients see only a hash of the ID. The actual ID must stay private, because SCRAM salts are derived from it.
// ok is false if the node is not registered.
func voterDirectory(img *metadata.Image, id int32) (actual, shown [16]byte, ok bool) {
	if c := img.Controller(id); c != nil {
		return c.Directory, c.Directory, true
	}
	b := img.Broker(id)
	if b == nil {
		return actual, shown, false
	}
	sum := sha256.Sum256(append([]byte("voter directory "), b.Directory[:]...))
	sum[0] &= 0x7f // in base64, the ID must not start with a hyphen, which tools would mistake for an option
	return b.Directory, [16]byte(sum[:16]), true
}

// changeVoter makes a node a voter or an observer, and waits until the change has taken effect. The role is pinned: the
// controller, which otherwise chooses the voters automatically, won't change it.
func (h *Handlers) changeVoter(id int32, directory [16]byte, pin metadata.VoterPin, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(h.Context, min(timeout, maxAdminWait))
	defer cancel()
	actual, shown, registered := voterDirectory(h.Metadata.Image(), id)
	switch {
	case !registered:
		return metadata.NewAPIError(kerr.VoterNotFound, "Node %d is not registered in this cluster.", id)
	case directory != actual && directory != shown:
		return metadata.NewAPIError(kerr.VoterNotFound, "Node %d has the directory ID %s, not %s.", id,
			base64.RawURLEncoding.EncodeToString(shown[:]), base64.RawURLEncoding.EncodeToString(directory[:]))
	}
	q, err := h.DescribeQuorum(ctx)
	if err != nil {
		return err
	}
	if err := checkVoterChange(q, id, pin); err != nil {
		return err
	}
	if _, err := h.Metadata.Do(ctx, metadata.PinVoter{NodeID: id, Pin: pin, Voters: q.Voters}); err != nil {
		return err
	}
	for {
		// An error is expected while the active controller changes.
		if q, err := h.DescribeQuorum(ctx); err == nil && slices.Contains(q.Voters, id) == (pin == metadata.VoterAdded) {
			return nil
		}
		if !wake.Sleep(ctx, voterPollInterval) {
			return metadata.NewAPIError(kerr.RequestTimedOut, "Timed out waiting for the voter change for node %d. The "+
				"change is saved, and will take effect once the node has caught up and a majority of the voters is running.", id)
		}
	}
}

// checkVoterChange returns an error if a node to add is not running, or if a removal would leave the quorum without a
// majority of running voters.
func checkVoterChange(q quorum.Quorum, id int32, pin metadata.VoterPin) error {
	running := func(node int32) bool {
		if node == q.LeaderID {
			return true
		}
		contact := q.Progress[node].LastContactMillis
		return contact > 0 && q.AsOfMillis()-contact < voterContactMillis
	}
	if pin == metadata.VoterAdded {
		if !running(id) {
			return metadata.NewAPIError(kerr.InvalidRequest, "Cannot add node %d as a voter: it is not running. Start it first.",
				id)
		}
		return nil
	}
	remaining := slices.DeleteFunc(slices.Clone(q.Voters), func(v int32) bool { return v == id })
	up := len(slices.DeleteFunc(slices.Clone(remaining), func(v int32) bool { return !running(v) }))
	if len(remaining) > 0 && up <= len(remaining)/2 {
		return metadata.NewAPIError(kerr.InvalidRequest, "Cannot remove voter %d: only %d of the remaining %d voters "+
			"are running, which is not a majority. Start the other voters first.", id, up, len(remaining))
	}
	return nil
}
