// Package control provides aliases for the kbrokertest types that earlier releases exported from here, so that programs
// that import it still compile. New code needs only [kbrokertest].
package control

import "github.com/kbroker/kbroker/kbrokertest"

// Aliases of kbrokertest's types.
type (
	Comeback       = kbrokertest.Comeback
	Data           = kbrokertest.Data
	Decoded        = kbrokertest.Decoded
	Group          = kbrokertest.GroupInfo
	GroupPartition = kbrokertest.GroupPartition
	Header         = kbrokertest.Header
	Member         = kbrokertest.GroupMember
	NewOffset      = kbrokertest.NewOffset
	NewRecord      = kbrokertest.NewRecord
	NewTopic       = kbrokertest.NewTopic
	Partition      = kbrokertest.PartitionInfo
	Reached        = kbrokertest.Reached
	Record         = kbrokertest.Record
	RecordFilter   = kbrokertest.RecordFilter
	ResetRequest   = kbrokertest.ResetRequest
	Schemas        = kbrokertest.Schemas
	Topic          = kbrokertest.TopicInfo
	TopicState     = kbrokertest.TopicState
	Written        = kbrokertest.Written
)

// Values of ResetRequest.Keep.
const (
	KeepClock   = kbrokertest.KeepClock
	KeepFaults  = kbrokertest.KeepFaults
	KeepSchemas = kbrokertest.KeepSchemas
)
