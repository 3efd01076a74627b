package gossip

import (
	"encoding/binary"
	"errors"
)

// Member is what a broker announces about itself.
type Member struct {
	// Directory is the id of its metadata directory. It identifies the broker, whatever its address and node id.
	Directory [16]byte
	// NodeID is its node id, -1 while it has none. ClusterID is empty while it belongs to no cluster.
	NodeID    int32
	ClusterID string
	// Formed is true if it is a member of the cluster ClusterID: others may ask it to let them join.
	Formed bool
	// Expect is how many new brokers have to form a new cluster, itself included; 0: it waits for a cluster to join.
	Expect int
	// Internal is its address for other brokers, HOST:PORT.
	Internal string
	Rack     string
	Version  string
	// Load is how many partitions it leads.
	Load uint32
	// StartedMillis is when its process started, by its own clock.
	StartedMillis int64
	// Gossip is its address for gossip; it isn't part of the announcement.
	Gossip string
}

// Format of an announcement: one byte with the format's number, the directory's 16 bytes, the varints node id, expect,
// flags, load and start, and the texts cluster, internal address, rack and version, each with its length in front.
// Later versions may append more. Strings are truncated, so that the whole stays below the 512 bytes that memberlist
// carries.
const (
	memberFormat = 1
	flagFormed   = 1

	maxClusterBytes  = 64
	maxInternalBytes = 144
	maxRackBytes     = 80
	maxVersionBytes  = 32
)

var errBadMember = errors.New("malformed member metadata")

func (m Member) encode() []byte {
	b := append(make([]byte, 0, 256), memberFormat)
	b = append(b, m.Directory[:]...)
	b = binary.AppendVarint(b, int64(m.NodeID))
	b = binary.AppendUvarint(b, uint64(m.Expect))
	flags := uint64(0)
	if m.Formed {
		flags |= flagFormed
	}
	b = binary.AppendUvarint(b, flags)
	b = binary.AppendUvarint(b, uint64(m.Load))
	b = binary.AppendVarint(b, m.StartedMillis)
	for _, s := range []struct {
		text  string
		limit int
	}{{m.ClusterID, maxClusterBytes}, {m.Internal, maxInternalBytes}, {m.Rack, maxRackBytes},
		{m.Version, maxVersionBytes}} {
		text := s.text[:min(len(s.text), s.limit)]
		b = append(binary.AppendUvarint(b, uint64(len(text))), text...)
	}
	return b
}

func decodeMember(b []byte) (m Member, err error) {
	if len(b) < 17 || b[0] != memberFormat {
		return m, errBadMember
	}
	copy(m.Directory[:], b[1:17])
	d := memberDecoder{b: b[17:]}
	node, expect, flags, load := d.varint(), d.uvarint(), d.uvarint(), d.uvarint()
	m.StartedMillis = d.varint()
	m.ClusterID, m.Internal, m.Rack, m.Version = d.text(), d.text(), d.text(), d.text()
	if d.bad || node < -1 || node > 1<<31-1 || expect > 1<<10 || load > 1<<32-1 {
		return Member{}, errBadMember
	}
	m.NodeID, m.Expect, m.Formed, m.Load = int32(node), int(expect), flags&flagFormed != 0, uint32(load)
	return m, nil
}

type memberDecoder struct {
	b   []byte
	bad bool
}

func (d *memberDecoder) took(n int) bool {
	if n <= 0 {
		d.bad, d.b = true, nil
		return false
	}
	d.b = d.b[n:]
	return true
}

func (d *memberDecoder) varint() int64 {
	v, n := binary.Varint(d.b)
	d.took(n)
	return v
}

func (d *memberDecoder) uvarint() uint64 {
	v, n := binary.Uvarint(d.b)
	d.took(n)
	return v
}

func (d *memberDecoder) text() string {
	n := d.uvarint()
	if n > uint64(len(d.b)) {
		d.bad, d.b = true, nil
		return ""
	}
	s := string(d.b[:n])
	d.b = d.b[n:]
	return s
}
