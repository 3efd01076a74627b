package metadata

import (
	"slices"
	"strconv"

	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/storage/dirs"
)

// A broker gets no new replicas while all its data directories are cordoned (KIP-1066). cordoned.log.dirs lists paths,
// so each broker sends its own paths when it registers.
//
// They are stored as a config of a private resource type. The key is the broker ID, and the value is a storedDataDirs
// in JSON.

var brokerDataDirs = resourceDataDirs.single()

var dataDirsTable = &table[storedDataDirs]{kind: resourceDataDirs, encode: encodeJSON[storedDataDirs],
	decode: decodeJSON[storedDataDirs]}

const cordonedLogDirs = "cordoned.log.dirs"

// DataDirs is what a broker's static configuration says about its data directories.
type DataDirs struct {
	Paths []string `json:"Paths"`
	// Cordoned is the static value of cordoned.log.dirs, which a dynamic config replaces.
	Cordoned []string `json:"Cordoned,omitempty"`
}

// storedDataDirs names the process that sent the directories. An older controller registers a later process without
// replacing them.
type storedDataDirs struct {
	DataDirs
	Incarnation string `json:"Incarnation"` // in hexadecimal
}

// DataDirsOf returns the data directories of a broker that was started with these settings.
func DataDirsOf(static *config.Static) DataDirs {
	paths := static.List("log.dirs")
	if len(paths) == 0 {
		paths = static.List("log.dir")
	}
	return DataDirs{Paths: paths, Cordoned: static.List(cordonedLogDirs)}
}

// dataDirsRecord returns the record that stores the directories of a broker's process.
func dataDirsRecord(b *BrokerInfo, sent DataDirs) Record {
	return dataDirsTable.set("", numberKey(b.ID), storedDataDirs{sent, encodeID(b.Incarnation)})
}

// dataDirs returns a broker's data directories. They are empty if they are unknown.
func (i *Image) dataDirs(id int32, env Env) DataDirs {
	if id == env.NodeID {
		return DataDirsOf(env.Static)
	}
	stored, ok := dataDirsTable.get(i, "", numberKey(id))
	if b := i.Broker(id); !ok || b == nil || stored.Incarnation != encodeID(b.Incarnation) {
		return DataDirs{}
	}
	return stored.DataDirs
}

// Cordoned reports whether all data directories of a broker are cordoned. env identifies the node that asks.
func (i *Image) Cordoned(id int32, env Env) bool {
	known := i.dataDirs(id, env)
	cordoned := known.Cordoned
	own := ConfigResource{Type: ResourceBroker, Name: strconv.Itoa(int(id))}
	if dynamic, isSet := i.Configs(own)[cordonedLogDirs]; isSet {
		cordoned = config.SplitList(dynamic)
	}
	if slices.Contains(cordoned, dirs.AllDirs) {
		return true
	}
	isOpen := func(path string) bool { return !slices.Contains(cordoned, path) }
	return len(known.Paths) > 0 && !slices.ContainsFunc(known.Paths, isOpen)
}

// cordonedBrokers returns a function that reports whether a broker is cordoned. It evaluates each broker once.
func cordonedBrokers(img *Image, env Env) func(int32) bool {
	evaluated := map[int32]bool{}
	return func(id int32) bool {
		if _, done := evaluated[id]; !done {
			evaluated[id] = img.Cordoned(id, env)
		}
		return evaluated[id]
	}
}
