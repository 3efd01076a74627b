package metadata

import (
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/storage/dirs"
)

// A broker is decommissioned by unregistering it while all its log directories are cordoned. An unregistered broker
// normally registers again immediately if it is running, or else when it restarts. A decommissioned broker's
// registration is rejected as long as the broker keeps its old metadata directory. A broker that still has replicas is
// never decommissioned, because it may have their only copy.
//
// This state is stored as a config of a private resource type, which older brokers preserve and ignore. The key is the
// broker ID, and the value is the ID of its metadata directory in hexadecimal. The config is removed when another node
// registers with the broker ID.

var decommissionedBrokers = resourceDecommissioned.single()

var decommissionedTable = &table[[16]byte]{kind: resourceDecommissioned, encode: encodeID[[16]byte], decode: decodeID}

// Decommissioned reports whether the node with this ID and metadata directory was decommissioned. It ignores the mark
// that an older controller has set on a broker with replicas.
func (i *Image) Decommissioned(id int32, directory DirectoryID) bool {
	marked, ok := decommissionedTable.get(i, "", numberKey(id))
	return ok && marked == directory && i.numReplicasOn(id) == 0
}

// numReplicasOn counts the replicas that are assigned to a broker.
func (i *Image) numReplicasOn(id int32) (count int) {
	for range i.partitionsWhere(func(p *PartitionInfo) bool { return slices.Contains(p.Replicas, id) }) {
		count++
	}
	return count
}

// isLeaving reports whether unregistering the broker is meant to decommission it. The cluster's only broker is never
// leaving, because it could never start again.
func isLeaving(img *Image, b *BrokerInfo) bool {
	own := ConfigResource{Type: ResourceBroker, Name: strconv.Itoa(int(b.ID))}
	return img.Configs(own)[cordonedLogDirs] == dirs.AllDirs && len(img.brokers) > 1
}

// checkEvacuated rejects the decommissioning of a running broker that still has replicas. The client can't be trusted
// to know about them, because ACLs may hide their topics. A fenced broker may be unregistered with its replicas, since
// that is how a broker that has lost metadata rejoins.
func checkEvacuated(img *Image, b *BrokerInfo) *APIError {
	if b.Fenced || !isLeaving(img, b) {
		return nil
	}
	if count := img.numReplicasOn(b.ID); count > 0 {
		return NewAPIError(kerr.PolicyViolation, "Broker %d cannot be decommissioned because it still has replicas of %d "+
			"partition(s). Move them first, as a user who may describe all topics.", b.ID, count)
	}
	return nil
}

func (i *Image) hasDecommissioned(id int32) bool {
	return i.Configs(decommissionedBrokers)[strconv.Itoa(int(id))] != ""
}

// decommission returns the records that mark a broker as decommissioned and clear its cordoned.log.dirs. It returns no
// records if the broker is not leaving, or still has replicas.
func decommission(img *Image, b *BrokerInfo) []Record {
	id := strconv.Itoa(int(b.ID))
	own := ConfigResource{Type: ResourceBroker, Name: id}
	if !isLeaving(img, b) || img.numReplicasOn(b.ID) > 0 {
		return nil
	}
	return []Record{ConfigRecord{Resource: own, Key: cordonedLogDirs}, decommissionedTable.set("", id, b.Directory)}
}

// reuseID returns the record that clears a broker ID's decommissioned state, so that a new node can use the ID. It
// returns no record if the ID isn't decommissioned.
func reuseID(img *Image, id int32) []Record {
	if !img.hasDecommissioned(id) {
		return nil
	}
	return []Record{decommissionedTable.remove("", numberKey(id))}
}
