package message

import (
	"reflect"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Row is the part of a request or response that concerns one resource. The resource is identified by the row's own
// fields and those of its enclosing structs.
type Row struct {
	// Topic is empty if the row has no topic, or only a topic ID.
	Topic   string
	TopicID [16]byte
	// Partition is -1 if the row has no partition.
	Partition              int32
	Group, TransactionalID string
	// ErrorCode points into the response. It is nil if the row has no error code field.
	ErrorCode *int16
}

// Rows lists the rows of a message, in order: a row is any struct that either has its own error code or has no nested
// rows. A message that names no resource has one row.
func Rows(m Message) []Row {
	var rows []Row
	EachRow(m, func(r Row) { rows = append(rows, r) })
	return rows
}

// EachRow is like Rows, but needs no memory for the list.
func EachRow(m Message, f func(Row)) { collect(reflect.ValueOf(m).Elem(), Row{Partition: -1}, f) }

// collect calls visit for the rows of the struct v, which is nested in the given row. There is at least one.
func collect(v reflect.Value, in Row, visit func(Row)) {
	fields := fieldsOf(v.Type())
	in.ErrorCode = nil
	for _, f := range fields {
		if f.role != noRole {
			in.read(v, f)
		}
	}
	visited := in.ErrorCode != nil
	if visited {
		visit(in)
	}
	for _, f := range fields {
		switch of := v.Field(f.index); {
		case f.rows:
			each(of, func(one reflect.Value) {
				collect(one, in, visit)
				visited = true
			})
		case f.role != noRole && of.Kind() == reflect.Slice:
			for i := range of.Len() {
				one := in
				one.ErrorCode = nil
				one.set(f.role, of.Index(i), v)
				visit(one)
				visited = true
			}
		}
	}
	if !visited {
		visit(in)
	}
}

// each calls f for each struct in a field.
func each(v reflect.Value, f func(reflect.Value)) {
	switch v.Kind() {
	case reflect.Struct:
		f(v)
	case reflect.Pointer:
		if !v.IsNil() {
			each(v.Elem(), f)
		}
	case reflect.Slice:
		for i := range v.Len() {
			each(v.Index(i), f)
		}
	}
}

// read copies the identifier in field f of the struct v into the row.
func (r *Row) read(v reflect.Value, f field) {
	of := v.Field(f.index)
	if of.Kind() == reflect.Pointer {
		if of.IsNil() {
			return
		}
		of = of.Elem()
	}
	if of.Kind() == reflect.Slice {
		return
	}
	r.set(f.role, of, v)
}

func (r *Row) set(as role, value, in reflect.Value) {
	switch as {
	case topicName:
		r.Topic = value.String()
	case topicID:
		r.TopicID = value.Interface().([16]byte)
	case partition:
		r.Partition = int32(value.Int())
	case group:
		r.Group = value.String()
	case transactionalID:
		r.TransactionalID = value.String()
	case errorCode:
		r.ErrorCode = value.Addr().Interface().(*int16)
	case resourceName:
		switch in.FieldByName("ResourceType").Interface() {
		case kmsg.ConfigResourceTypeTopic, kmsg.ACLResourceTypeTopic:
			r.Topic = value.String()
		case kmsg.ConfigResourceTypeGroupConfig, kmsg.ACLResourceTypeGroup:
			r.Group = value.String()
		case kmsg.ACLResourceTypeTransactionalId:
			r.TransactionalID = value.String()
		}
	case coordinatorKey:
		switch in.FieldByName("CoordinatorType").Int() {
		case 0:
			r.Group = value.String()
		case 1:
			r.TransactionalID = value.String()
		}
	}
}
