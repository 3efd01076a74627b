package gossip

import (
	"encoding/binary"
	"errors"
)

// Member is the metadata that a broker publishes about itself through gossip.
type Member struct {
	// Directory is the ID of the broker's metadata directory. It identifies the broker regardless of its address and node
	// ID.
	Directory [16]byte
	// NodeID is -1 until the broker has a node ID. ClusterID is empty until it belongs to a cluster.
	NodeID    int32
	ClusterID string
	// Formed is true if the broker is a member of cluster ClusterID and accepts join requests.
	Formed bool
	// Expect is the broker's --bootstrap-expect: the number of new brokers, including itself, that bootstrap a cluster. 0
	// means that it only joins an existing cluster.
	Expect int
	// Internal is the broker's inter-broker address, as HOST:PORT.
	Internal string
	Rack     string
	Version  string
	// Load is the number of partitions that the broker leads.
	Load uint32
	// StartedMillis is the start time of the broker's process, by its own clock.
	StartedMillis int64
	// DeletedEarlyBytes counts the bytes that the process has deleted before their retention expired, to stay within its
	// disk budget.
	DeletedEarlyBytes int64
	// DiskTooSlow is true while the broker's syncs have a lasting backlog. Brokers before format version 16 ignore it.
	DiskTooSlow bool
	// Formation tells clusters with the same ID apart (metadata.Image.FormationDigest). It is 0 while it is unknown.
	Formation uint64
	// Gossip is the broker's gossip address. It isn't part of the encoded metadata.
	Gossip string
}

// inDifferentCluster reports whether both members have a cluster ID, and the IDs differ.
func (m Member) inDifferentCluster(other Member) bool {
	return m.ClusterID != "" && other.ClusterID != "" && m.ClusterID != other.ClusterID
}

// The encoded metadata consists of a version byte, the 16-byte directory ID, varints for the node ID, Expect, flags,
// load and start time, and length-prefixed strings for the cluster ID, internal address, rack and version. Varints
// for DeletedEarlyBytes and Formation follow, without trailing zeros. Later versions may append fields. Strings are
// truncated to keep the total below memberlist's limit of 512 bytes.
const (
	memberFormat = 1

	flagFormed      = 1
	flagDiskTooSlow = 2

	maxClusterBytes  = 64
	maxInternalBytes = 144
	maxRackBytes     = 80
	maxVersionBytes  = 32
)

var errBadMember = errors.New("another node sent malformed gossip metadata")

func (m Member) encode() []byte {
	b := append(make([]byte, 0, 256), memberFormat)
	b = append(b, m.Directory[:]...)
	b = binary.AppendVarint(b, int64(m.NodeID))
	b = binary.AppendUvarint(b, uint64(m.Expect))
	flags := uint64(0)
	if m.Formed {
		flags |= flagFormed
	}
	if m.DiskTooSlow {
		flags |= flagDiskTooSlow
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
	if m.DeletedEarlyBytes != 0 || m.Formation != 0 {
		b = binary.AppendVarint(b, m.DeletedEarlyBytes)
	}
	if m.Formation != 0 {
		b = binary.AppendUvarint(b, m.Formation)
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
	if len(d.b) > 0 {
		m.DeletedEarlyBytes = d.varint()
	}
	if len(d.b) > 0 {
		m.Formation = d.uvarint()
	}
	if d.bad || node < -1 || node > 1<<31-1 || expect > 1<<10 || load > 1<<32-1 {
		return Member{}, errBadMember
	}
	m.NodeID, m.Expect, m.Formed, m.Load = int32(node), int(expect), flags&flagFormed != 0, uint32(load)
	m.DiskTooSlow = flags&flagDiskTooSlow != 0
	return m, nil
}

type memberDecoder struct {
	b   []byte
	bad bool
}

func (d *memberDecoder) advance(n int) bool {
	if n <= 0 {
		d.bad, d.b = true, nil
		return false
	}
	d.b = d.b[n:]
	return true
}

func (d *memberDecoder) varint() int64 {
	v, n := binary.Varint(d.b)
	d.advance(n)
	return v
}

func (d *memberDecoder) uvarint() uint64 {
	v, n := binary.Uvarint(d.b)
	d.advance(n)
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
