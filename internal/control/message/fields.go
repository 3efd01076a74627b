// Package message inspects the requests and responses of any Kafka API, going by their field names. Rows lists the
// resources that a message names, and AppendJSON formats a message as readable JSON. Redact and Condense prepare a
// message for storage in the request log.
//
// A "row" is the part of a message that concerns one resource, such as a topic, partition or group. The package
// accesses kmsg's types only by reflection, so a new API needs no change here. Fields that a message's version doesn't
// have aren't shown.
package message

import (
	"reflect"
	"strings"
	"sync"
	"unicode"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Message is a kmsg.Request or kmsg.Response.
type Message interface {
	Key() int16
	SetVersion(version int16)
	GetVersion() int16
	AppendTo(to []byte) []byte
	ReadFrom(from []byte) error
}

// role is the kind of identifier that a field holds.
type role int8

const (
	noRole role = iota
	topicName
	topicID
	partition
	group
	transactionalID
	resourceName
	coordinatorKey
	errorCode
)

// roles maps kmsg's field names, both singular and plural, to their roles.
var roles = map[string]role{
	"Topic": topicName, "TopicNames": topicName, "SubscribedTopicNames": topicName, "SubscribedTopics": topicName,
	"TopicID": topicID, "Partition": partition, "Partitions": partition,
	"Group": group, "GroupID": group, "Groups": group, "GroupIDs": group,
	"TransactionalID": transactionalID, "TransactionID": transactionalID, "TransactionalIDs": transactionalID,
	"ResourceName": resourceName, "CoordinatorKey": coordinatorKey, "CoordinatorKeys": coordinatorKey,
	"ErrorCode": errorCode,
}

// field is a field of a struct.
type field struct {
	name  string // kmsg's field name
	json  string
	index int
	role  role
	rows  bool // the field holds structs that may each describe a resource
}

var tagsType = reflect.TypeFor[kmsg.Tags]()

// structs caches fieldsOf by type.
var structs sync.Map

// fieldsOf lists the fields of a struct, except unknown tags and the message's version.
func fieldsOf(t reflect.Type) []field {
	if known, ok := structs.Load(t); ok {
		return known.([]field)
	}
	_, isMessage := reflect.New(t).Interface().(Message)
	fields := []field{}
	for i := range t.NumField() {
		f := t.Field(i)
		if f.Type == tagsType || (isMessage && f.Name == "Version") {
			continue
		}
		elem := f.Type
		for elem.Kind() == reflect.Slice || elem.Kind() == reflect.Pointer {
			elem = elem.Elem()
		}
		of := field{name: f.Name, json: camelCase(f.Name), index: i, rows: elem.Kind() == reflect.Struct}
		if !of.rows {
			of.role = roles[f.Name]
		}
		fields = append(fields, of)
	}
	structs.Store(t, fields)
	return fields
}

// camelCase turns TopicID into topicId, and SASLAuthBytes into saslAuthBytes.
func camelCase(name string) string {
	letters := []rune(strings.NewReplacer("IDs", "Ids", "ACLs", "Acls").Replace(name))
	for i, r := range letters {
		first := i == 0
		insideWord := i > 0 && unicode.IsUpper(rune(name[i-1])) &&
			(i+1 == len(letters) || !unicode.IsLower(letters[i+1]))
		if first || insideWord {
			letters[i] = unicode.ToLower(r)
		}
	}
	return string(letters)
}
