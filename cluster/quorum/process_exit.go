package quorum

import (
	"bytes"
	"encoding/binary"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// ProcessExit reports that one process of a node has exited. The report may be late: a node that had no connection to a
// restarted broker learns of the exit only when it connects to the next process, which may have been serving for hours.
type ProcessExit struct {
	Node int32
	// Instance is the ID by which the exited process identified itself on inter-broker connections, or 0 if that ID is
	// unknown.
	Instance uint64
	// Replaced is set if the only evidence of the exit is that another process now uses the node ID.
	Replaced bool
}

// instanceMarker is the suffix that marks an incarnation ID as starting with the instance ID of its process. Older
// versions register with incarnation IDs that are entirely random.
const instanceMarker = "instance"

// IncarnationOf returns the incarnation ID with which the process with this instance ID registers.
func IncarnationOf(instance uint64) (id metadata.IncarnationID) {
	binary.BigEndian.PutUint64(id[:], instance)
	copy(id[8:], instanceMarker)
	return id
}

// InstanceOf is the inverse of IncarnationOf. It returns 0 for any other incarnation ID.
func InstanceOf(incarnation metadata.IncarnationID) uint64 {
	if !bytes.HasSuffix(incarnation[:], []byte(instanceMarker)) {
		return 0
	}
	return binary.BigEndian.Uint64(incarnation[:])
}

// MatchesRegistration reports whether the process that exited is the one that is registered in img. If either instance
// ID is unknown, it returns false for an exit that was only inferred from a replacement process. That is safe, because
// the registration of the replacement fences the old process anyway.
func (e ProcessExit) MatchesRegistration(img *metadata.Image) bool {
	var registered uint64
	if b := img.Broker(e.Node); b != nil {
		registered = InstanceOf(b.Incarnation)
	} else if c := img.Controller(e.Node); c != nil {
		registered = InstanceOf(c.Incarnation)
	}
	if registered == 0 || e.Instance == 0 {
		return !e.Replaced
	}
	return registered == e.Instance
}
