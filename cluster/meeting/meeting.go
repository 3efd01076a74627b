// Package meeting decides how brokers with the same zookeeper.connect become one cluster. It is a core, without clock
// or I/O: internal/zookeeper exchanges the registrations, and internal/broker acts on the decisions.
//
// Each broker registers what it is doing, and which other processes it has seen. A registration that doesn't list this
// process may be left over from one that was killed, so nothing is decided until it does, or expires. Because a broker
// publishes its state together with that list, two brokers never found a cluster at the same time.
//
// A broker that is alone runs standalone. When another one registers, it stops. The waiting brokers then choose the
// founder, which restarts as the first node of a cluster and keeps its data. The others join that cluster through
// gossip. Records can't be merged, so a broker with records that isn't the founder is rejected.
//
// A waiting broker whose configured node ID belongs to another broker is a duplicate. The others ignore it, so none of
// them stops for it.
package meeting

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// State is what a broker is doing.
type State string

const (
	// Waiting brokers belong to no cluster, and serve no clients.
	Waiting State = "waiting"
	// Standalone brokers run alone, and stop when they find another broker.
	Standalone State = "standalone"
	// Joining brokers have chosen a cluster, but aren't ready yet.
	Joining State = "joining"
	// Member brokers belong to a cluster.
	Member State = "member"
	// Separate brokers have standalone data that wasn't created with zookeeper.connect in effect. They stay standalone.
	Separate State = "separate"
)

// Cluster identifies a cluster that was founded through ZooKeeper. The zero value is none.
type Cluster struct {
	// Key is random. It is also the cluster key, unless one is configured.
	Key           string `json:"key,omitempty"`
	FoundedMillis int64  `json:"foundedMillis,omitempty"`
}

func compareAge(a, b Cluster) int {
	return cmp.Or(cmp.Compare(a.FoundedMillis, b.FoundedMillis), cmp.Compare(a.Key, b.Key))
}

// Registration is what a broker tells the others, as JSON.
type Registration struct {
	// Name identifies the broker's host and client port. It is the name of the registration, so a restarted broker
	// replaces the registration of its previous process.
	Name string `json:"name"`
	// Process is random. Sees lists that of each other registration.
	Process string   `json:"process"`
	Sees    []string `json:"sees,omitempty"`
	State   State    `json:"state"`
	// Obstacle says why the broker can run only alone, and what to do. It is empty if the broker can be in a cluster.
	Obstacle string `json:"obstacle,omitempty"`

	// NodeID is the configured node ID, or the one in a standalone broker's data. It is nil if there is neither, and for
	// brokers with format version 12. FixedID is set if it is configured.
	NodeID  *int32 `json:"nodeId,omitempty"`
	FixedID bool   `json:"fixedId,omitempty"`

	// HasRecords and Topics describe the data of a Waiting broker.
	HasRecords bool `json:"hasRecords,omitempty"`
	Topics     int  `json:"topics,omitempty"`
	// Served is set if this process has run standalone. PrefersServed is set if the broker considers that when it chooses
	// the founder, which those with format version 13 or lower don't.
	Served        bool `json:"served,omitempty"`
	PrefersServed bool `json:"prefersServed,omitempty"`

	// Cluster and Gossip, a HOST:PORT, are set while the broker is Joining or a Member.
	Cluster Cluster `json:"cluster,omitzero"`
	Gossip  string  `json:"gossip,omitempty"`
	// Ready is set once the broker serves clients.
	Ready bool `json:"ready,omitempty"`
	// Plaintext lists, for Kafka's tools, the addresses at which a Ready broker needs neither TLS nor SASL. Secured is set
	// if it has none. Brokers ignore both fields, and those with format version 12 set neither.
	Plaintext []string `json:"plaintext,omitempty"`
	Secured   bool     `json:"secured,omitempty"`
}

// View is the result of the latest attempt to register and to read the other registrations.
type View struct {
	Others []Registration
	// Err is why that failed. Absent is set if waiting for ZooKeeper is pointless, for example because its name doesn't
	// resolve or it rejects the broker.
	Err    error
	Absent bool
}

// Action is what a broker does next.
type Action int8

const (
	// Continue means that a waiting broker keeps waiting, and a running one keeps running.
	Continue Action = iota
	// RunAlone starts a standalone broker.
	RunAlone
	// Found starts the first node of a new cluster.
	Found
	// Join starts a node that joins Decision.Cluster.
	Join
	// Stop stops the broker, which then decides again.
	Stop
	// Reject ends the process with an error.
	Reject
	// RejectDuplicate is like Reject, but only if it remains the decision for a while. The broker that has the node ID may
	// be stopping, so that this one can replace it.
	RejectDuplicate
)

// Decision is an action with its reason.
type Decision struct {
	Action  Action
	Cluster Cluster
	Reason  string
}

func decision(action Action, format string, args ...any) Decision {
	return Decision{Action: action, Reason: fmt.Sprintf(format, args...)}
}

// keepOneRemedy is the way out of separate clusters.
const keepOneRemedy = "To get one cluster, delete the data of all brokers (docker compose down -v). To keep the " +
	"records of one, delete only the others' data. Give all brokers their host names in KBROKER_JOIN, their number " +
	"in KBROKER_BOOTSTRAP_EXPECT and the same secret in KBROKER_CLUSTER_KEY, and leave these set. If clients use " +
	"port 9093, also set KBROKER_INTERNAL=0.0.0.0:9193. Then run kbroker cluster spread, which gives the topics their " +
	"replicas"

// Decide returns what the broker self does next.
func Decide(self Registration, others []Registration) Decision {
	responding, silent := partition(others, self.isSeenBy)
	live := self.withoutDuplicates(responding)
	switch self.State {
	case Waiting:
		if len(silent) > 0 {
			return decision(Continue, "the broker %s hasn't responded; if it has stopped, its registration will expire",
				silent[0].Name)
		}
		if i := slices.IndexFunc(live, self.isDuplicateOf); i >= 0 {
			return decision(RejectDuplicate, "the broker %s has the same zookeeper.connect, and already has the broker ID "+
				"%d. Give this broker another ID, or stop that one", live[i].Name, *self.NodeID)
		}
		return decideWaiting(self, live, others)
	case Standalone:
		for _, other := range live {
			// A waiting broker is rejected if either has an obstacle, so there is no reason to stop for it.
			canMerge := self.Obstacle == "" && other.Obstacle == ""
			if other.State != Waiting || canMerge {
				return decision(Stop, "the broker %s has the same zookeeper.connect", other.Name)
			}
		}
	case Joining:
		if !slices.ContainsFunc(others, self.CanJoinThrough) {
			return decision(Stop, "the cluster's brokers are no longer registered")
		}
	case Member:
		for _, other := range live {
			if other.State == Member && other.Ready && compareAge(other.Cluster, self.Cluster) < 0 {
				return decision(Reject, "the broker %s belongs to another, older cluster. To join that cluster, delete "+
					"this broker's data. To keep the data, give the brokers of this cluster another zookeeper.connect",
					other.Name)
			}
		}
	case Separate:
	}
	return Decision{}
}

// decideWaiting decides for a Waiting broker that all others have seen. registered includes the duplicates.
func decideWaiting(self Registration, others, registered []Registration) Decision {
	if len(others) == 0 {
		return Decision{Action: RunAlone}
	}
	if self.Obstacle != "" {
		return decision(Reject, "the broker %s has the same zookeeper.connect, but this broker %s", others[0].Name,
			self.Obstacle)
	}

	if members, _ := partition(others, func(r Registration) bool { return r.State == Member }); len(members) > 0 {
		oldest := slices.MinFunc(members, func(a, b Registration) int { return compareAge(a.Cluster, b.Cluster) })
		if self.HasRecords {
			return decision(Reject, "this broker has run alone and has records, which can't be merged into the cluster "+
				"of the broker %s. To keep this broker's records, stop the other brokers, delete their data, and start "+
				"this one before them. To keep the cluster's records, delete this broker's data. To read both, start "+
				"this broker without zookeeper.connect", oldest.Name)
		}
		return Decision{Action: Join, Cluster: oldest.Cluster}
	}

	for _, other := range others {
		switch {
		case other.State == Separate:
			return decision(Reject, "the broker %s has the same zookeeper.connect, but keeps the data of a standalone "+
				"broker, so the two would be separate clusters. %s", other.Name, keepOneRemedy)
		case other.Obstacle != "":
			return decision(Reject, "the broker %s has the same zookeeper.connect, but %s", other.Name, other.Obstacle)
		case other.State != Waiting:
			return decision(Continue, "the broker %s has yet to stop or to join its cluster", other.Name)
		}
	}
	return decideFounder(self, others, registered)
}

// isDuplicateOf reports whether r can't start because other has its node ID. Of two waiting brokers, the one that
// comes first for all versions keeps the ID.
func (r Registration) isDuplicateOf(other Registration) bool {
	sameID := r.NodeID != nil && other.NodeID != nil && *r.NodeID == *other.NodeID
	if !sameID || !r.FixedID || r.State != Waiting {
		return false
	}
	return other.State != Waiting || compareByName(other, r) < 0
}

// withoutDuplicates returns the brokers that are duplicates neither of r nor of each other.
func (r Registration) withoutDuplicates(others []Registration) []Registration {
	_, rest := partition(others, func(other Registration) bool {
		return other.isDuplicateOf(r) || slices.ContainsFunc(others, other.isDuplicateOf)
	})
	return rest
}

func (r Registration) isSeenBy(other Registration) bool {
	return slices.Contains(other.Sees, r.Process)
}

// CanJoinThrough reports whether other is a member of r's cluster.
func (r Registration) CanJoinThrough(other Registration) bool {
	return other.State == Member && other.Cluster == r.Cluster
}

// ExpectedBrokers returns how many brokers are in the cluster of self, or are about to join it. That includes self.
func ExpectedBrokers(self Registration, others []Registration) int {
	responding, _ := partition(others, self.isSeenBy)
	expected, _ := partition(self.withoutDuplicates(responding), func(other Registration) bool {
		mayJoin := other.State == Waiting && other.Obstacle == "" && !other.HasRecords
		return mayJoin || other.Cluster == self.Cluster
	})
	return 1 + len(expected)
}

// Problem describes the running brokers that are not in one cluster with self and never will be. It returns "" if there
// are none.
func Problem(self Registration, others []Registration) string {
	var names []string
	for _, other := range others {
		inOtherCluster := self.State == Member && other.State == Member && other.Cluster != self.Cluster
		if self.isSeenBy(other) && (self.State == Separate || other.State == Separate || inOtherCluster) {
			names = append(names, other.Name)
		}
	}
	if len(names) == 0 {
		return ""
	}
	slices.Sort(names)
	return fmt.Sprintf("this broker and %s have the same zookeeper.connect, but are separate clusters with separate "+
		"records. %s", strings.Join(names, ", "), keepOneRemedy)
}

func partition(all []Registration, matches func(Registration) bool) (matching, rest []Registration) {
	for _, r := range all {
		if matches(r) {
			matching = append(matching, r)
		} else {
			rest = append(rest, r)
		}
	}
	return matching, rest
}
