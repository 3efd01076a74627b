package meeting

import (
	"cmp"
	"slices"
)

// decideFounder decides whether self founds the cluster, or one of the other waiting brokers. All must agree, so they
// use compareByName while a broker is registered that knows no other order.
func decideFounder(self Registration, others, registered []Registration) Decision {
	candidates := append([]Registration{self}, others...)
	byName, preferred := slices.MinFunc(candidates, compareByName), slices.MinFunc(candidates, compareFounders)
	founder, rival := preferred, byName
	if slices.ContainsFunc(registered, func(r Registration) bool { return !r.PrefersServed }) {
		founder, rival = byName, preferred
	}
	if founder.Process != self.Process {
		return decision(Continue, "the broker %s is about to found the cluster", founder.Name)
	}

	// A broker that sees other registrations may use the other order, and choose itself.
	if !slices.Equal(self.knownProcesses(), rival.knownProcesses()) {
		return decision(Continue, "the broker %s has yet to see the same brokers as this one", rival.Name)
	}
	return Decision{Action: Found}
}

// compareFounders puts the broker first whose data matters most. Among equals, it prefers the one that a chain of
// health checks starts first, because only the founder can restart without the others.
func compareFounders(a, b Registration) int {
	return cmp.Or(compareData(a, b), trueFirst(a.Served, b.Served), compareConfiguredIDs(a, b),
		cmp.Compare(a.Name, b.Name))
}

// compareByName is the order of founders in format version 13 and lower.
func compareByName(a, b Registration) int {
	return cmp.Or(compareData(a, b), cmp.Compare(a.Name, b.Name))
}

func compareData(a, b Registration) int {
	return cmp.Or(trueFirst(a.HasRecords, b.HasRecords), cmp.Compare(b.Topics, a.Topics))
}

// compareConfiguredIDs puts the lowest configured node ID first, and brokers without one last.
func compareConfiguredIDs(a, b Registration) int {
	hasA, hasB := a.FixedID && a.NodeID != nil, b.FixedID && b.NodeID != nil
	if hasA && hasB {
		return cmp.Compare(*a.NodeID, *b.NodeID)
	}
	return trueFirst(hasA, hasB)
}

func trueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

// knownProcesses returns the broker's own process and those that it sees, sorted.
func (r Registration) knownProcesses() []string {
	known := append([]string{r.Process}, r.Sees...)
	slices.Sort(known)
	return slices.Compact(known)
}
