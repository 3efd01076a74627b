package metadata

import (
	"encoding/hex"
	"strconv"

	"github.com/kbroker/kbroker/storage/dirs"
)

// A broker is decommissioned by unregistering it while all its log directories are cordoned. An unregistered broker
// normally registers again immediately if it is running, or else when it restarts. A decommissioned broker's
// registration is rejected as long as the broker keeps its old metadata directory.
//
// This state is stored as a config of a private resource type, which older brokers preserve and ignore. The key is the
// broker ID, and the value is the ID of its metadata directory in hexadecimal. The config is removed when another node
// registers with the broker ID.
const resourceDecommissioned int8 = -11

var decommissionedBrokers = ConfigResource{Type: resourceDecommissioned}

const cordonedLogDirs = "cordoned.log.dirs"

// Decommissioned reports whether the node with this ID and metadata directory was decommissioned.
func (i *Image) Decommissioned(id int32, directory TopicID) bool {
	return i.Configs(decommissionedBrokers)[strconv.Itoa(int(id))] == hex.EncodeToString(directory[:])
}

func (i *Image) hasDecommissioned(id int32) bool {
	return i.Configs(decommissionedBrokers)[strconv.Itoa(int(id))] != ""
}

// decommission returns the records that mark a broker as decommissioned and clear its cordoned.log.dirs. It returns no
// records if the broker is not cordoned. It also returns none for the cluster's only broker, which could otherwise
// never start again.
func decommission(img *Image, b *BrokerInfo) []Record {
	id := strconv.Itoa(int(b.ID))
	own := ConfigResource{Type: ResourceBroker, Name: id}
	if img.Configs(own)[cordonedLogDirs] != dirs.AllDirs || len(img.brokers) == 1 {
		return nil
	}
	return []Record{ConfigRecord{Resource: own, Key: cordonedLogDirs},
		ConfigRecord{decommissionedBrokers, id, new(hex.EncodeToString(b.Directory[:]))}}
}

// reuseID returns the record that clears a broker ID's decommissioned state, so that a new node can use the ID. It
// returns no record if the ID isn't decommissioned.
func reuseID(img *Image, id int32) []Record {
	if !img.hasDecommissioned(id) {
		return nil
	}
	return []Record{ConfigRecord{Resource: decommissionedBrokers, Key: strconv.Itoa(int(id))}}
}
