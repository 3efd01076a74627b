package metadata

import (
	"encoding/hex"
	"strconv"

	"github.com/kbroker/kbroker/storage/dirs"
)

// A broker is decommissioned by unregistering it while all its log directories are cordoned. Unlike other unregistered
// brokers, it cannot register again with its data, which a running or restarted process would do immediately.
//
// It is stored as a setting of a private resource type, which older brokers keep and ignore. The key is the broker ID,
// and the value the ID of its metadata directory in hexadecimal. It is removed when another node takes the broker ID.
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

// decommission returns the records that mark a broker as decommissioned and remove its cordon, or none if it is not
// cordoned. A single broker cannot be decommissioned: it could never start again.
func decommission(img *Image, b *BrokerInfo) []Record {
	id := strconv.Itoa(int(b.ID))
	own := ConfigResource{Type: ResourceBroker, Name: id}
	if img.Configs(own)[cordonedLogDirs] != dirs.AllDirs || len(img.brokers) == 1 {
		return nil
	}
	return []Record{ConfigRecord{Resource: own, Key: cordonedLogDirs},
		ConfigRecord{decommissionedBrokers, id, new(hex.EncodeToString(b.Directory[:]))}}
}

// reuseID returns the record that clears the decommission mark of an ID for a new node, or none if the ID has no mark.
func reuseID(img *Image, id int32) []Record {
	if !img.hasDecommissioned(id) {
		return nil
	}
	return []Record{ConfigRecord{Resource: decommissionedBrokers, Key: strconv.Itoa(int(id))}}
}
