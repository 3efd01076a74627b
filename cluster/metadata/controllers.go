package metadata

import (
	"encoding/hex"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
)

// ControllerInfo is a registered dedicated controller (process.roles=controller): it votes in the metadata quorum, and
// has no partitions and no clients. A combined node is registered only as a broker.
type ControllerInfo struct {
	ID int32
	// Epoch is the metadata's index at its registration. It rises with each start of the process.
	Epoch int64
	// Internal is the address for other nodes, HOST:PORT.
	Internal string
	// Directory is the id of its metadata directory: another controller with the same id has another one.
	Directory TopicID
	// Incarnation is a random id, new at each start of the process.
	Incarnation TopicID
	// Rack is its broker.rack; empty if it has none.
	Rack string `json:",omitempty"`
}

// Controllers are stored as settings of a resource type of our own, so that older brokers keep them. The resource's
// name is the node's id. Its only setting is "EPOCH DIRECTORY INCARNATION INTERNAL", with both ids in hexadecimal.
// The URL-encoded rack follows as a fifth field if there is one; older brokers ignore it.
const (
	resourceController int8 = -6
	controllerKey           = "controller"
)

// maxControllers is how many controllers without a broker a cluster may have.
const maxControllers = 64

// Controller returns a dedicated controller, or nil if there is none with this ID.
func (i *Image) Controller(id int32) *ControllerInfo { return i.controllers[id] }

// Controllers lists the dedicated controllers, by ID.
func (i *Image) Controllers() []*ControllerInfo {
	return slices.SortedFunc(maps.Values(i.controllers), func(a, b *ControllerInfo) int { return int(a.ID) - int(b.ID) })
}

func (c *ControllerInfo) record() Record {
	value := fmt.Sprintf("%d %x %x %s", c.Epoch, c.Directory, c.Incarnation, c.Internal)
	if c.Rack != "" && c.Internal != "" {
		value += " " + url.QueryEscape(c.Rack)
	}
	return ConfigRecord{Resource: controllerResource(c.ID), Key: controllerKey, Value: &value}
}

func controllerResource(id int32) ConfigResource {
	return ConfigResource{Type: resourceController, Name: strconv.Itoa(int(id))}
}

// removeController is the record that ends a controller's registration.
func removeController(id int32) Record {
	return ConfigRecord{Resource: controllerResource(id), Key: controllerKey}
}

// parseController is the inverse of record; nil if the setting is none that this version has written.
func parseController(name, value string) *ControllerInfo {
	id, err := strconv.ParseInt(name, 10, 32)
	if err != nil {
		return nil
	}
	c := &ControllerInfo{ID: int32(id)}
	fields := append(strings.Fields(value), "") // the last one may be empty
	if len(fields) < 4 {
		return nil
	}
	if c.Epoch, err = strconv.ParseInt(fields[0], 10, 64); err != nil {
		return nil
	}
	for i, to := range []*TopicID{&c.Directory, &c.Incarnation} {
		b, err := hex.DecodeString(fields[1+i])
		if err != nil || len(b) != len(to) {
			return nil
		}
		copy(to[:], b)
	}
	c.Internal = fields[3]
	if len(fields) > 4 {
		c.Rack, _ = url.QueryUnescape(fields[4]) // a malformed rack counts as none
	}
	return c
}

// setController takes over a controller's registration from its setting.
func (e *imageEdit) setController(r ConfigRecord) {
	if e.controllers == nil {
		if e.controllers = maps.Clone(e.old.controllers); e.controllers == nil {
			e.controllers = map[int32]*ControllerInfo{}
		}
	}
	id, _ := strconv.ParseInt(r.Resource.Name, 10, 32) // our own name
	delete(e.controllers, int32(id))
	if r.Value == nil {
		return
	}
	if c := parseController(r.Resource.Name, *r.Value); c != nil {
		e.controllers[c.ID] = c
	}
}

// RegisterController registers a dedicated controller when its process starts. A former broker with the ID loses its
// registration, unless it still has replicas.
type RegisterController struct {
	// Controller is the new registration; Epoch is ignored.
	Controller ControllerInfo
	// TakesOver is set if the node has joined in place of an earlier one with its ID. Otherwise another controller's ID is
	// rejected (DUPLICATE_BROKER_REGISTRATION).
	TakesOver bool
}

// Lasting is true: an epoch that others have seen must not be reused, even after a power loss in os mode.
func (op RegisterController) Lasting() bool { return true }

// Decide makes the record of the registration.
func (op RegisterController) Decide(img *Image, _ Env) (Decision, error) {
	c := op.Controller
	c.Epoch = int64(img.Index) + 1
	old := img.Controller(c.ID)
	switch {
	case old != nil && old.Directory != c.Directory && !op.TakesOver:
		return Decision{}, Refuse(kerr.DuplicateBrokerRegistration, "Another controller is registered with that id.")
	case old != nil && old.Incarnation == c.Incarnation && old.Internal == c.Internal && old.Directory == c.Directory:
		return Decision{}, nil
	case old == nil && len(img.controllers) >= maxControllers:
		return Decision{}, Refuse(kerr.InvalidRegistration, "The cluster already has %d controllers; the limit is %d.",
			len(img.controllers), maxControllers)
	}
	d := Decision{Records: []Record{c.record()}}
	b := img.Broker(c.ID)
	if b == nil {
		return d, nil
	}
	if b.Directory != c.Directory && !b.Fenced {
		return Decision{}, Refuse(kerr.DuplicateBrokerRegistration, "A broker is registered with that id.")
	}
	for range img.partitionsWhere(func(p *PartitionInfo) bool { return slices.Contains(p.Replicas, c.ID) }) {
		return Decision{}, Refuse(kerr.InvalidRegistration,
			"Node %d was a broker and still has replicas. Set process.roles=broker,controller, or move them with "+
				"kafka-reassign-partitions.", c.ID)
	}
	d.Records = append(d.Records, RemoveBrokerRecord{c.ID})
	return d, nil
}
