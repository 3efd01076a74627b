package message

import (
	"reflect"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Merge adds the rejected rows to response, which is the handler's response to the rest of the request. A row is the
// part of a message that concerns one resource (see [Row]). A rejected row replaces an existing row for the same
// resource.
func Merge(response, rejected kmsg.Response) {
	merge(reflect.ValueOf(response).Elem(), reflect.ValueOf(rejected).Elem())
}

func merge(to, from reflect.Value) {
	for _, f := range fieldsOf(from.Type()) {
		rows := from.Field(f.index)
		if !f.rows || rows.Kind() != reflect.Slice {
			continue
		}
		into := to.Field(f.index)
		for i := range rows.Len() {
			row := rows.Index(i)
			at := find(into, row)
			switch {
			case at < 0:
				into.Set(reflect.Append(into, row))
			case failed(row):
				into.Index(at).Set(row)
			default:
				merge(into.Index(at), row)
			}
		}
	}
}

// failed reports whether a row has an error code of its own. Errors in nested rows don't count.
func failed(row reflect.Value) bool {
	code := row.FieldByName("ErrorCode")
	return code.IsValid() && code.Int() != 0
}

// find returns the index of the row for the same resource, or -1.
func find(rows, row reflect.Value) int {
	for i := range rows.Len() {
		if same(rows.Index(i), row) {
			return i
		}
	}
	return -1
}

// same reports whether two rows refer to the same resource. One row may have both a name and an ID while the other row
// has only the name or only the ID.
func same(a, b reflect.Value) bool {
	equal := false
	for _, f := range fieldsOf(a.Type()) {
		if !identity[f.name] {
			continue
		}
		x, y := a.Field(f.index), b.Field(f.index)
		missing := f.role != partition && (x.IsZero() || y.IsZero()) // 0 is a valid partition
		if missing {
			continue
		}
		if !reflect.DeepEqual(x.Interface(), y.Interface()) {
			return false
		}
		equal = true
	}
	return equal
}

// kept lists the fields that a row retains when it is turned into an error. For example, a partition without a leader
// still has replicas.
var kept = map[string]bool{"IsInternal": true, "Replicas": true, "ISR": true, "OfflineReplicas": true,
	"EligibleLeaderReplicas": true, "LastKnownELR": true}

// Mark sets the error on each row of a response that concerns a matching topic, partition or log directory.
func (f Rejection) Mark(response kmsg.Response) {
	f.mark(reflect.ValueOf(response).Elem(), Row{Partition: -1})
}

func (f Rejection) mark(v reflect.Value, in Row) {
	fields := fieldsOf(v.Type())
	hasCode := false
	for _, one := range fields {
		if one.role != noRole {
			in.read(v, one)
		}
		hasCode = hasCode || one.role == errorCode
	}
	about := in.Topic != "" || in.TopicID != [16]byte{} || v.FieldByName("Dir").IsValid()
	if hasCode && about && f.Match(in) {
		clean := reflect.New(v.Type()).Elem()
		setDefaults(clean)
		for _, one := range fields {
			if identity[one.name] || kept[one.name] || one.name == "Dir" {
				clean.Field(one.index).Set(v.Field(one.index))
			}
		}
		f.fail(clean)
		v.Set(clean)
		return
	}
	for _, one := range fields {
		if one.rows {
			each(v.Field(one.index), func(row reflect.Value) { f.mark(row, in) })
		}
	}
}

// Clone returns a copy that shares no memory with resp, and has only the fields that exist in resp's version.
func Clone(resp kmsg.Response) kmsg.Response {
	c := reflect.New(reflect.TypeOf(resp).Elem()).Interface().(kmsg.Response)
	c.SetVersion(resp.GetVersion())
	// Decoding can't fail, because kmsg has just encoded these bytes.
	if c.ReadFrom(resp.AppendTo(nil)) != nil {
		return resp
	}
	return c
}
