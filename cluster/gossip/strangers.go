package gossip

import "slices"

// A stranger is a member of another cluster that is in this pool by accident: two deployments of one manifest have the
// same key, and one has got an address of the other. Its node ID and cluster ID may equal those of a real member, so it
// is hidden from the broker. It stays in memberlist, which would otherwise keep learning of it from the others.

// isTwin reports whether both members have the same cluster ID, but are known to be of different formations.
func (m Member) isTwin(other Member) bool {
	bothKnown := m.Formation != 0 && other.Formation != 0
	return bothKnown && m.ClusterID == other.ClusterID && m.Formation != other.Formation
}

// strangers returns the function that recognizes the strangers among the members. A member at a seed address is never
// one, because the operator has named it, and must hear of the conflict.
func strangers(self Member, seeds map[string]bool, members map[string]Member) func(Member) bool {
	if self.Formation != 0 {
		return func(m Member) bool { return !seeds[m.Gossip] && self.isTwin(m) }
	}

	// A node without a formation belongs with its seeds.
	var formedSeeds []Member
	for _, m := range members {
		if seeds[m.Gossip] && m.Formed && m.Formation != 0 {
			formedSeeds = append(formedSeeds, m)
		}
	}
	return func(m Member) bool {
		agrees := func(seed Member) bool { return !seed.isTwin(m) && !seed.inDifferentCluster(m) }
		return !seeds[m.Gossip] && len(formedSeeds) > 0 && !slices.ContainsFunc(formedSeeds, agrees)
	}
}

// logForeignCluster logs, once per cluster ID, that a member belongs to another cluster. mu is held.
func (g *Gossip) logForeignCluster(m Member) {
	switch {
	case g.self.inDifferentCluster(m) && g.firstLog(m.ClusterID):
		g.log.Warn("ignoring a member of another cluster",
			"address", m.Gossip, "member_cluster", m.ClusterID, "cluster", g.self.ClusterID)
	case g.self.isTwin(m) && g.firstLog(m.ClusterID):
		g.log.Warn("found a member of another cluster with the same cluster ID; give each deployment its own CLUSTER_ID "+
			"or cluster key", "address", m.Gossip, "node", m.NodeID, "cluster", m.ClusterID)
	}
}

// firstLog returns true once for each cluster ID or address, for up to maxMembers of them. mu is held.
func (g *Gossip) firstLog(about string) bool {
	if g.logged[about] || len(g.logged) >= maxMembers {
		return false
	}
	g.logged[about] = true
	return true
}
