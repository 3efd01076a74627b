package control

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/groupcoord"
	"github.com/kbroker/kbroker/internal/control/rest"
	"github.com/kbroker/kbroker/internal/share/sharecoord"
)

// Digest lets a test package notice that the data has changed. Two digests can be compared if no reset is between them.
type Digest struct {
	Records string `json:"records" jsonschema:"changes when records are produced or deleted"`
	Data    string `json:"data" jsonschema:"also changes with topics, schemas, configs, users, ACLs, quotas and groups' offsets, but not with the members of consumer groups"`
}

// checksum doesn't depend on the order in which facts are added.
type checksum uint64

func (s *checksum) add(fact ...any) {
	// With a weak hash such as FNV, small changes of two offsets often cancel out in the sum.
	h := sha256.Sum256(fmt.Appendln(nil, fact...))
	*s += checksum(binary.BigEndian.Uint64(h[:]))
}

// digest describes the current data. It never fails.
func (c *Control) digest(context.Context, rest.Nothing) (Digest, error) {
	brokers := c.cfg.Brokers()
	if len(brokers) == 0 {
		return Digest{}, nil
	}
	latest := withLatestMetadata(brokers)
	img := latest.Node().Image()

	var records, other checksum
	for t := range img.Topics() {
		switch {
		case t.Name == latest.SchemasTopic(), t.Name == sharecoord.StateTopic:
			other.addOffsets(brokers, t)
		case !metadata.IsInternalTopic(t.Name):
			records.addOffsets(brokers, t)
			other.add(t.Name, len(t.Partitions))
		}
	}
	// The metadata stores users, ACLs and quotas as configs.
	for _, r := range img.Resources() {
		if r.Type != metadata.ResourceTopic || !metadata.IsInternalTopic(r.Name) {
			other.add(r, img.Configs(r))
		}
	}
	for _, b := range brokers {
		groups := b.Groups().Runtime()
		for _, partition := range groups.Partitions() {
			// After an error, the shard's offsets are missing, which counts as a change.
			_ = groups.Inspect(partition, func(s *groupcoord.Shard) {
				for _, g := range s.List(nil, nil) {
					for _, o := range s.Offsets(g.Group) {
						other.add(g.Group, o)
					}
				}
			})
		}
	}
	return Digest{Records: fmt.Sprintf("%x", records), Data: fmt.Sprintf("%x", records+other)}, nil
}

// addOffsets adds the offsets of a topic's partitions that have records.
func (s *checksum) addOffsets(brokers []Broker, t *metadata.TopicInfo) {
	for i := range int32(len(t.Partitions)) {
		if p, err := leaderOf(brokers, t.Name, i); err == nil {
			if start, end, _ := p.Offsets(); start < end {
				s.add(t.Name, i, start, end)
			}
		}
	}
}
