package metadata

import "iter"

// resourceType is a private type of ConfigResource. Metadata without a record type of its own is stored as the configs
// of such resources. Clients can neither see nor change them, and older brokers preserve and ignore them.
type resourceType int8

// The numbers are stored, so they never change and are never reused. Each file describes its names, keys and values.
const (
	resourceExpectedTopic  resourceType = -1  // expected_topics.go
	resourceACL            resourceType = -2  // acls.go
	resourceScram          resourceType = -3  // scram.go
	resourceQuota          resourceType = -4  // quotas.go
	resourceToken          resourceType = -5  // tokens.go
	resourceController     resourceType = -6  // controllers.go
	resourceFormation      resourceType = -7  // formation.go
	resourceCA             resourceType = -8  // cluster_ca.go
	resourceVoterPins      resourceType = -9  // voter_pins.go
	resourceRebalanced     resourceType = -10 // rebalanced.go
	resourceDecommissioned resourceType = -11 // decommissioned.go
	resourceBackup         resourceType = -12 // last_backup.go
	resourceLinks          resourceType = -16 // links.go
	resourceMirrorTopic    resourceType = -17 // links.go
	resourceLinkNote       resourceType = -18 // link_notes.go
	resourceTieredStorage  resourceType = -19 // ops_remote.go
	resourceUncleanEpochs  resourceType = -24 // unclean_epochs.go
	resourceUnfencedEpochs resourceType = -30 // unfenced_epochs.go
	resourceDataDirs       resourceType = -35 // cordons.go
	resourceLosses         resourceType = -40 // losses.go

	resourceIncompleteImport resourceType = -50 // recoveries.go
	resourceWantedReplicas   resourceType = -60 // wanted_replicas.go
)

// tables lists the state that has a codec. The other configs of these types are plain text, or count by their presence.
var tables = []anyTable{
	expectedTopicTable, aclTable, scramTable, quotaTable, tokenTimeTable, controllerTable, voterPinTable,
	decommissionedTable, backupTable, linkTable, mirrorStateTable, mirrorDetailsTable, tieringNodeTable,
	uncleanEpochTable, abandonedTable, uncomparedTable, unfencedEpochTable, dataDirsTable, lossTable, wantedReplicasTable,

	// Notes of links.
	sourceGroupTable, baselineTable, waveTable, promotedTopicTable, sourceBrokersTable, mirrorTombstonesTable, drainTable,
	movedProducerTable, recoveredTable, recoveryLockTable,
}

// named returns one of the type's resources.
func (t resourceType) named(name string) ConfigResource {
	return ConfigResource{Type: int8(t), Name: name}
}

// single returns the resource of a type that has only one.
func (t resourceType) single() ConfigResource { return t.named("") }

func (r ConfigResource) is(t resourceType) bool { return r.Type == int8(t) }

func (r ConfigResource) isPrivate() bool { return r.Type < 0 }

// namesOf is ConfigResources for a private type.
func (i *Image) namesOf(t resourceType) []string { return i.ConfigResources(int8(t)) }

// numOf returns the number of a type's resources.
func (i *Image) numOf(t resourceType) int { return i.configs.ofType(int8(t)).n }

// rowsOf ranges over the names and configs of a type's resources, in no particular order.
func (i *Image) rowsOf(t resourceType) iter.Seq2[string, *configRow] {
	return i.configs.ofType(int8(t)).All()
}
