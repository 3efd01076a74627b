package message

import (
	"reflect"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// About lists the kinds of resources that an API's requests can name: topic, partition, group, transactionalId.
func About(req kmsg.Request) []string {
	found := map[role]bool{}
	collectRoles(reflect.TypeOf(req).Elem(), found)
	// This check is needed for Metadata, which has partitions in its response but not in its request.
	if hasPartitionErrors(reflect.TypeOf(req.ResponseKind()).Elem()) {
		found[partition] = true
	}
	switch req.(type) {
	case *kmsg.CreateACLsRequest, *kmsg.DeleteACLsRequest:
		// A fault can't select by resource in these APIs, because their responses don't name the resources.
		return nil
	}

	resources := found[resourceName]
	_, aboutConfigs := reflect.TypeOf(req).Elem().FieldByName("Resources")
	var about []string
	if found[topicName] || found[topicID] || resources {
		about = append(about, "topic")
	}
	if found[partition] {
		about = append(about, "partition")
	}
	if found[group] || found[coordinatorKey] || resources {
		about = append(about, "group")
	}
	if found[transactionalID] || found[coordinatorKey] || (resources && !aboutConfigs) {
		about = append(about, "transactionalId")
	}
	return about
}

func collectRoles(t reflect.Type, found map[role]bool) {
	for _, f := range fieldsOf(t) {
		found[f.role] = true
		if f.rows {
			collectRoles(structIn(t.Field(f.index).Type), found)
		}
	}
}

// hasPartitionErrors reports whether a response can have partition-level errors.
func hasPartitionErrors(t reflect.Type) bool {
	fields := fieldsOf(t)
	has := func(r role) bool { return slices.ContainsFunc(fields, func(f field) bool { return f.role == r }) }
	if has(partition) && has(errorCode) {
		return true
	}
	return slices.ContainsFunc(fields, func(f field) bool {
		return f.rows && hasPartitionErrors(structIn(t.Field(f.index).Type))
	})
}

// structIn returns the struct type of a field, or of its elements.
func structIn(t reflect.Type) reflect.Type {
	for t.Kind() == reflect.Slice || t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return t
}
