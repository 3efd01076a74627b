package message

import (
	"reflect"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Rejection is an error to return for a whole request or for some of its rows. A row is the part of a request or
// response that concerns one resource, such as a topic, partition or group (see [Row]).
type Rejection struct {
	Code int16
	// Message is the error message, for responses that have such a field.
	Message string
	// If Whole is set, the error code goes into the outermost error field that the response version has. Otherwise it goes
	// into each rejected row.
	Whole bool
	// Match selects the rows to reject.
	Match func(Row) bool
}

// counterparts maps the name of a list in a request to the name of the corresponding list in the response, if they
// differ.
var counterparts = map[string]string{
	"TopicNames": "Topics", "GroupIDs": "Groups", "TransactionalIDs": "TransactionStates",
	"CoordinatorKeys": "Coordinators",
	"Creations":       "Results", "Filters": "Results", "Deletions": "Results", "Upsertions": "Results",
	"Users":          "Results",
	"FeatureUpdates": "Results",
}

// identity lists the fields that match a response row to a request row.
var identity = map[string]bool{
	"Topic": true, "TopicID": true, "Partition": true, "Group": true, "GroupID": true, "TransactionalID": true,
	"Key": true, "ResourceType": true, "ResourceName": true, "MemberID": true, "InstanceID": true, "User": true,
	"Feature": true,
	"Entity":  true, "ProducerID": true,
}

// Response returns a response with only the rejected rows, or nil if none match. The request isn't changed.
func (f Rejection) Response(req kmsg.Request) kmsg.Response {
	resp, _ := f.divide(req, false)
	return resp
}

// Take is like Response, but also removes the rejected rows from the request. rest reports whether other rows remain.
func (f Rejection) Take(req kmsg.Request) (resp kmsg.Response, rest bool) { return f.divide(req, true) }

func (f Rejection) divide(req kmsg.Request, remove bool) (kmsg.Response, bool) {
	resp := req.ResponseKind()
	resp.SetVersion(req.GetVersion())
	d := division{Rejection: f, remove: remove, requestFields: versionFieldsOf(req), responseFields: versionFieldsOf(resp)}
	hit, rest := d.part(reflect.ValueOf(req).Elem(), reflect.ValueOf(resp).Elem(), Row{Partition: -1})
	if !hit {
		return nil, rest
	}
	return resp, rest
}

// division splits one request into its rejected and its remaining rows.
type division struct {
	Rejection
	remove                        bool
	requestFields, responseFields versionFields // the fields of this request and response version
}

// part splits one struct of the request, req, into rejected and remaining rows. resp is the corresponding struct of the
// response, and "in" is the enclosing row. hit reports whether anything in req is rejected, and rest whether anything
// remains.
func (d *division) part(req, resp reflect.Value, in Row) (hit, rest bool) {
	for _, f := range fieldsOf(req.Type()) {
		if f.role != noRole {
			in.read(req, f)
		}
	}
	lists := d.lists(req, resp)
	hasCode := d.responseFields.has(resp.Type(), "ErrorCode")
	match := d.Match
	if whole, is := req.Addr().Interface().(kmsg.Request); is && len(lists) == 0 {
		// The response has no per-resource results, so reject the whole request if any resource that it names matches.
		match = func(Row) bool { return slices.ContainsFunc(Rows(whole), d.Match) }
	}
	if (len(lists) == 0 || d.Whole) && hasCode && match(in) {
		d.fail(resp)
		return true, false
	}
	if len(lists) == 0 {
		return false, true
	}
	for _, l := range lists {
		h, r := d.list(req, resp, l, in)
		hit, rest = hit || h, rest || r
	}
	return hit, rest
}

// list is a request list whose elements have their own rows in the response.
type list struct {
	field
	to string // the response's list; "" if the rows are in the same struct
}

func (d *division) lists(req, resp reflect.Value) (all []list) {
	for _, f := range fieldsOf(req.Type()) {
		of := req.Field(f.index)
		if of.Kind() != reflect.Slice || of.Type() == bytesType || !d.requestFields.has(req.Type(), f.name) {
			continue
		}
		// An AlterReplicaLogDirs request is grouped by directory, but its response is grouped by topic, so Dirs has no
		// corresponding list.
		if f.name == "Dirs" {
			all = append(all, list{f, ""})
			continue
		}
		to := f.name
		if name, other := counterparts[to]; other {
			to = name
		}
		if in, ok := resp.Type().FieldByName(to); ok && d.responseFields.has(resp.Type(), to) &&
			in.Type.Kind() == reflect.Slice && d.hasCode(in.Type.Elem()) {
			all = append(all, list{f, to})
		}
	}
	return all
}

// hasCode reports whether a struct or any nested struct has an error code.
func (d *division) hasCode(t reflect.Type) bool {
	if t = structIn(t); t.Kind() != reflect.Struct {
		return false
	}
	for _, f := range fieldsOf(t) {
		if f.role == errorCode && d.responseFields.has(t, f.name) {
			return true
		}
		if f.rows && d.hasCode(t.Field(f.index).Type) {
			return true
		}
	}
	return false
}

func (d *division) list(req, resp reflect.Value, l list, in Row) (hit, rest bool) {
	from := req.Field(l.index)
	left := reflect.MakeSlice(from.Type(), 0, from.Len())
	for i := range from.Len() {
		one, row, response := from.Index(i), in, resp
		if l.to != "" {
			response = reflect.New(resp.FieldByName(l.to).Type().Elem()).Elem()
			setDefaults(response)
			identify(response, one)
		}
		var h, r bool
		if one.Kind() == reflect.Struct {
			h, r = d.part(one, response, row)
		} else {
			row.set(l.role, one, req)
			if h = d.Match(row); h {
				d.fail(response)
			}
			r = !h
		}
		if h && l.to != "" {
			to := resp.FieldByName(l.to)
			to.Set(reflect.Append(to, response))
		}
		if r {
			left = reflect.Append(left, one)
		}
		hit, rest = hit || h, rest || r
	}
	if d.remove {
		from.Set(left)
	}
	return hit, rest
}

func setDefaults(v reflect.Value) {
	if d, ok := v.Addr().Interface().(interface{ Default() }); ok {
		d.Default()
	}
}

// identify copies the identifying fields of a request row to a response row. The request row may be just a name or a
// number.
func identify(response, requested reflect.Value) {
	for _, f := range fieldsOf(response.Type()) {
		if !identity[f.name] {
			continue
		}
		from := requested
		if requested.Kind() == reflect.Struct {
			name := f.name
			if name == "User" {
				name = "Name"
			}
			if from = requested.FieldByName(name); !from.IsValid() {
				continue
			}
		}
		assign(response.Field(f.index), from)
	}
}

// assign sets a field from another one, either of which may be a pointer. It does nothing if their types differ.
func assign(to, from reflect.Value) {
	if from.Kind() == reflect.Pointer && to.Kind() != reflect.Pointer {
		if from.IsNil() {
			return
		}
		from = from.Elem()
	}
	switch {
	case from.Type().AssignableTo(to.Type()):
		to.Set(from)
	case to.Kind() == reflect.Pointer && from.Type().AssignableTo(to.Type().Elem()):
		to.Set(reflect.New(from.Type()))
		to.Elem().Set(from)
	}
}

// unknown lists the numeric fields that are set to -1 in an error row.
var unknown = map[string]bool{
	"BaseOffset": true, "Offset": true, "StartOffset": true, "EndOffset": true, "LogStartOffset": true,
	"HighWatermark": true, "LastStableOffset": true, "LowWatermark": true, "Timestamp": true, "LogAppendTime": true,
	"LeaderEpoch": true,
	"Leader":      true, "LeaderID": true, "PreferredReadReplica": true, "NodeID": true, "Port": true, "Generation": true,
	"ProducerID": true, "ProducerEpoch": true,
}

// fail sets the error in a new response row, or in a whole new response.
func (f Rejection) fail(v reflect.Value) {
	_, whole := v.Addr().Interface().(kmsg.Response)
	if whole {
		version := v.FieldByName("Version").Int()
		setDefaults(v)
		v.FieldByName("Version").SetInt(version)
	}
	for _, one := range fieldsOf(v.Type()) {
		switch of := v.Field(one.index); {
		case one.role == errorCode:
			of.SetInt(int64(f.Code))
		case one.name == "ErrorMessage" && f.Message != "":
			of.Set(reflect.ValueOf(&f.Message))
		case unknown[one.name] && of.CanInt() && (whole || !identity[one.name]):
			of.SetInt(-1)
		case of.Type() == bytesType && of.IsNil():
			of.SetBytes([]byte{})
		}
	}
}

// has reports whether a struct has the field in this version.
func (k versionFields) has(t reflect.Type, name string) bool {
	for i, f := range fieldsOf(t) {
		if f.name == name {
			return k == nil || (k[t] != nil && k[t][i])
		}
	}
	return false
}
