package metadata

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
)

// ControllerInfo is a registered dedicated controller (process.roles=controller): it votes in the metadata quorum, and
// has no partitions and no clients. A combined node (process.roles=broker,controller) is registered only as a broker.
type ControllerInfo struct {
	ID int32
	// Epoch is the metadata index of the registration. It increases with each restart.
	Epoch int64
	// Internal is the address at which other nodes reach the controller, HOST:PORT.
	Internal string
	// Directory is the ID of the controller's metadata directory. It distinguishes controllers that have the same node ID.
	Directory DirectoryID
	// Incarnation is a random ID that changes with each restart.
	Incarnation IncarnationID
	// Rack is the controller's broker.rack, or empty if that isn't set.
	Rack string `json:",omitempty"`
	// ForbidsTopicDeletion is set if the controller has delete.topic.enable=false.
	ForbidsTopicDeletion bool `json:",omitempty"`
}

// Controller registrations are stored as configs of a private resource type, so that older brokers preserve them. The
// resource name is the node ID. The resource has a single config, whose value is "EPOCH DIRECTORY INCARNATION
// INTERNAL", with both IDs in hexadecimal. If the controller has a rack, the URL-encoded rack follows as a fifth field,
// which older brokers ignore. They also ignore the sixth field, which is forbidsDeletionField or absent.
const controllerKey = "controller"

var controllerTable = &table[*ControllerInfo]{kind: resourceController, holds: hasKey(controllerKey),
	encode: (*ControllerInfo).encode, decode: decodeController}

const (
	forbidsDeletionField = "delete.topic.enable=false"
	// noRackField holds the place of the rack. It isn't valid URL encoding, so every version reads it as no rack.
	noRackField = "%"
)

// maxControllers is the maximum number of dedicated controllers in a cluster.
const maxControllers = 64

// Controller returns a dedicated controller, or nil if there is none with this ID.
func (i *Image) Controller(id int32) *ControllerInfo {
	c, _ := controllerTable.get(i, numberKey(id), controllerKey)
	return c
}

// Controllers returns the dedicated controllers, sorted by ID.
func (i *Image) Controllers() []*ControllerInfo {
	return slices.SortedFunc(controllerTable.all(i), func(a, b *ControllerInfo) int { return int(a.ID) - int(b.ID) })
}

func (c *ControllerInfo) record() Record {
	return controllerTable.set(numberKey(c.ID), controllerKey, c)
}

func (c *ControllerInfo) encode() string {
	value := fmt.Sprintf("%d %x %x %s", c.Epoch, c.Directory, c.Incarnation, c.Internal)
	switch {
	case c.Internal == "": // another field would be read as the address
	case c.ForbidsTopicDeletion:
		value += " " + cmp.Or(url.QueryEscape(c.Rack), noRackField) + " " + forbidsDeletionField
	case c.Rack != "":
		value += " " + url.QueryEscape(c.Rack)
	}
	return value
}

// removeController returns the record that unregisters a controller.
func removeController(id int32) Record { return controllerTable.remove(numberKey(id), controllerKey) }

func decodeController(stored storedConfig) (*ControllerInfo, bool) {
	// Append an empty field, so that fields[3] exists even if the value has no address.
	fields := append(strings.Fields(stored.text), "")
	if len(fields) < 4 {
		return nil, false
	}
	id, validID := parseInt32(stored.name)
	epoch, err := strconv.ParseInt(fields[0], 10, 64)
	directory, validDirectory := parseID(fields[1])
	incarnation, validIncarnation := parseID(fields[2])
	if !validID || err != nil || !validDirectory || !validIncarnation {
		return nil, false
	}

	c := &ControllerInfo{ID: id, Epoch: epoch, Directory: directory, Incarnation: incarnation, Internal: fields[3]}
	if len(fields) > 4 {
		c.Rack, _ = url.QueryUnescape(fields[4]) // a malformed rack counts as none
	}
	c.ForbidsTopicDeletion = len(fields) > 5 && fields[5] == forbidsDeletionField
	return c, true
}

// RegisterController registers a dedicated controller when its process starts. If a broker is registered with the same
// ID, that broker is unregistered. The operation fails if that broker still has replicas.
type RegisterController struct {
	// Controller is the new registration; Epoch is ignored.
	Controller ControllerInfo
	// TakesOver is set if the node has joined as a replacement for an earlier node with the same ID. If it isn't set, an
	// ID that belongs to another controller is rejected (DUPLICATE_BROKER_REGISTRATION).
	TakesOver bool
}

// NeedsSync returns true: a controller epoch that other nodes have seen must not be reused, even after a power loss
// with --durability os.
func (op RegisterController) NeedsSync() bool { return true }

// Decide returns the records for the registration.
func (op RegisterController) Decide(img *Image, _ Env) (Decision, error) {
	c := op.Controller
	c.Epoch = int64(img.Index) + 1
	old := img.Controller(c.ID)
	switch {
	case old != nil && old.Directory != c.Directory && !op.TakesOver:
		return Decision{}, NewAPIError(kerr.DuplicateBrokerRegistration,
			"Another controller is already registered with node ID %d. Choose a different node.id.", c.ID)
	case old != nil && old.Incarnation == c.Incarnation && old.Internal == c.Internal && old.Directory == c.Directory:
		return Decision{}, nil
	case old == nil && len(img.Controllers()) >= maxControllers:
		return Decision{}, NewAPIError(kerr.InvalidRegistration,
			"Cannot register another controller: the cluster already has %d, and the limit is %d.",
			len(img.Controllers()), maxControllers)
	}
	d := Decision{Records: []Record{c.record()}}
	b := img.Broker(c.ID)
	if b == nil {
		return d, nil
	}
	if b.Directory != c.Directory && !b.Fenced {
		return Decision{}, NewAPIError(kerr.DuplicateBrokerRegistration,
			"A running broker is already registered with node ID %d. Choose a different node.id for the controller.", c.ID)
	}
	for range img.partitionsWhere(func(p *PartitionInfo) bool { return slices.Contains(p.Replicas, c.ID) }) {
		return Decision{}, NewAPIError(kerr.InvalidRegistration,
			"Node %d was a broker and still has replicas. Set process.roles=broker,controller, or move the replicas with "+
				"kafka-reassign-partitions.", c.ID)
	}
	d.Records = append(d.Records, RemoveBrokerRecord{c.ID})
	return d, nil
}
