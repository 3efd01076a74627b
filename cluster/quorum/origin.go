package quorum

import (
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/protowire"
)

// origin says which history the sender of a Raft message has. It is appended to the encoded message, in fields that
// Raft and older nodes ignore.
type origin struct {
	lineage lineage
	// formation is the digest of the sender's formation, or 0 if that is unknown. Nodes before format version 17 omit it.
	formation uint64
}

const (
	// lineageField must come first, because nodes before format version 17 read no other.
	lineageField   protowire.Number = 1000
	formationField protowire.Number = 1001
	// originWarningMillis is the minimum time between two warnings about nodes of another origin.
	originWarningMillis = 10_000
)

func (c *controller) origin() origin { return origin{lineage: c.lineage(), formation: c.formation()} }

// appendTo adds the origin to an encoded message.
func (o origin) appendTo(b []byte) []byte {
	b = protowire.AppendVarint(protowire.AppendTag(b, lineageField, protowire.VarintType), uint64(o.lineage))
	return protowire.AppendVarint(protowire.AppendTag(b, formationField, protowire.VarintType), o.formation)
}

// takeOrigin removes the sender's origin from a message, and returns it.
func takeOrigin(m *raftpb.Message) (o origin) {
	b := m.ProtoReflect().GetUnknown()
	m.ProtoReflect().SetUnknown(nil)
	for len(b) > 0 {
		field, kind, tagSize := protowire.ConsumeTag(b)
		if tagSize < 0 || kind != protowire.VarintType {
			break
		}
		value, valueSize := protowire.ConsumeVarint(b[tagSize:])
		if valueSize < 0 {
			break
		}
		switch field {
		case lineageField:
			o.lineage = lineage(value)
		case formationField:
			o.formation = value
		}
		b = b[tagSize+valueSize:]
	}
	return o
}

// fromAnotherOrigin takes the origin from a message, and reports whether the message must be dropped.
func (m *Member) fromAnotherOrigin(from int32, message *raftpb.Message) bool {
	theirs := takeOrigin(message)
	return m.fromAnotherLineage(from, theirs.lineage) || m.fromAnotherFormation(from, theirs.formation, message)
}

// mayWarnOfOrigin returns true at most once in originWarningMillis.
func (m *Member) mayWarnOfOrigin() bool {
	now := m.cfg.NowMillis()
	if now < m.warnOfOriginAt {
		return false
	}
	m.warnOfOriginAt = now + originWarningMillis
	return true
}
