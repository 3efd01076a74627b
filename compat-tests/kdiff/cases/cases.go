// Package cases holds kdiff's cases, one file per area. A case has no expected results: Kafka's responses are the
// reference.
package cases

import "github.com/kbroker/kbroker/compat-tests/kdiff/diff"

// All lists every case.
func All() []diff.Case {
	var l diff.List
	connections(&l)
	apiVersions(&l)
	metadata(&l)
	topics(&l)
	topicBatches(&l)
	produce(&l)
	produceBatches(&l)
	idempotence(&l)
	fetch(&l)
	fetchSegments(&l)
	fetchSessions(&l)
	offsetsOfLogs(&l)
	classicGroups(&l)
	groupAdmin(&l)
	committedOffsets(&l)
	groupBatches(&l)
	nextGroups(&l)
	migrations(&l)
	streamsGroups(&l)
	transactions(&l)
	shareGroups(&l)
	shareStates(&l)
	configs(&l)
	admin(&l)
	logDirs(&l)
	adminOfCluster(&l)
	configBatches(&l)
	configKeys(&l)
	security(&l)
	saslAuthentication(&l)
	throttled(&l)
	acls(&l)
	authorization(&l)
	topicAuthorization(&l)
	groupAuthorization(&l)
	transactionAuthorization(&l)
	shareAuthorization(&l)
	oddRequests(&l)
	removedVersions(&l)
	tieredStorage(&l)
	cluster(&l)
	return l.Cases
}
