package metadata

import (
	"hash/fnv"
	"strings"
)

// Two clusters can have the same cluster ID: if all controllers lose their data, they bootstrap a new cluster with the
// configured ID. To tell such clusters apart, the first records of a cluster include a formation ID, which is unique to
// each bootstrap. It is stored as a config of a private resource type, so that older brokers preserve it. Clusters
// bootstrapped by older versions have none.
const formationKey = "formation"

// Formation returns the formation ID, which distinguishes this cluster from others with the same cluster ID. It may be
// empty.
func (i *Image) Formation() string {
	return i.Configs(resourceFormation.single())[formationKey]
}

// FormationDigest returns a hash of the formation ID whose highest bit is set, or 0 if the image is empty.
func (i *Image) FormationDigest() uint64 {
	if i.ClusterID == "" {
		return 0
	}
	return formationDigest(i.Formation())
}

// FormationDigestOf returns the FormationDigest of a cluster that starts with these records, or 0 if they don't start
// a cluster.
func FormationDigestOf(records []Record) uint64 {
	for _, r := range records {
		if _, ok := r.(ClusterRecord); ok {
			return formationDigest(FormationOf(records))
		}
	}
	return 0
}

func formationDigest(formation string) uint64 {
	digest := fnv.New64a()
	_, _ = digest.Write([]byte(formation))
	return digest.Sum64() | 1<<63
}

// The formation IDs of clusters that weren't bootstrapped start with one of these.
const (
	RestoredFormationPrefix  = "backup "
	RecoveredFormationPrefix = "recovered from "
)

// IsRestored reports whether the cluster stems from a restore, or from a recovery after the loss of its majority.
func (i *Image) IsRestored() bool {
	f := i.Formation()
	return strings.HasPrefix(f, RestoredFormationPrefix) || strings.HasPrefix(f, RecoveredFormationPrefix)
}

// FormationOf returns the formation ID in records, or "" if they have none.
func FormationOf(records []Record) string {
	for _, r := range records {
		if c, ok := r.(ConfigRecord); ok && c.Resource.is(resourceFormation) && c.Key == formationKey && c.Value != nil {
			return *c.Value
		}
	}
	return ""
}
