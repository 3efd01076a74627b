package message

import (
	"reflect"
	"sync"
)

// version identifies a version of a request or response type.
type version struct {
	of     reflect.Type
	number int16
}

// versionFields records, for each struct type in a message, which of its fields exist in one version of the message.
// The flags are in the order of fieldsOf.
type versionFields map[reflect.Type][]bool

// versions caches versionFieldsOf.
var versions sync.Map

// versionFieldsOf determines which fields exist in the version of m. It sets all fields of a message, encodes and
// decodes the message, and checks which values survive.
func versionFieldsOf(m Message) versionFields {
	v := version{reflect.TypeOf(m).Elem(), m.GetVersion()}
	if k, ok := versions.Load(v); ok {
		return k.(versionFields)
	}
	has := versionFields{}
	// Test boolean fields with both values. A field that the version doesn't have is decoded as its default, which may be
	// true or false.
	for _, yes := range []bool{true, false} {
		written, read := reflect.New(v.of), reflect.New(v.of)
		fill(written.Elem(), yes)
		written.Interface().(Message).SetVersion(v.number)
		read.Interface().(Message).SetVersion(v.number)
		if err := read.Interface().(Message).ReadFrom(written.Interface().(Message).AppendTo(nil)); err != nil {
			return nil // kmsg can't decode its own output, so show all fields
		}
		survived := versionFields{}
		compare(written.Elem(), read.Elem(), survived)
		for t, fields := range survived {
			if has[t] == nil {
				has[t] = fields
				continue
			}
			for i := range fields {
				has[t][i] = has[t][i] && fields[i]
			}
		}
	}
	versions.Store(v, has)
	return has
}

// fill gives each field a value that isn't its default, and each list one element.
func fill(v reflect.Value, yes bool) {
	switch v.Kind() {
	case reflect.Struct:
		for _, f := range fieldsOf(v.Type()) {
			fill(v.Field(f.index), yes)
		}
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem(), yes)
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fill(v.Index(0), yes)
	case reflect.Array:
		for i := range v.Len() {
			fill(v.Index(i), yes)
		}
	case reflect.String:
		v.SetString("x")
	case reflect.Bool:
		v.SetBool(yes)
	case reflect.Float64:
		v.SetFloat(77)
	case reflect.Uint8, reflect.Uint16, reflect.Uint32:
		v.SetUint(77)
	default:
		v.SetInt(77)
	}
}

// compare records which fields have the same value in both structs.
func compare(written, read reflect.Value, same versionFields) {
	fields := fieldsOf(written.Type())
	if same[written.Type()] == nil {
		same[written.Type()] = make([]bool, len(fields))
	}
	for i, f := range fields {
		w, r := written.Field(f.index), read.Field(f.index)
		if !f.rows {
			if reflect.DeepEqual(w.Interface(), r.Interface()) {
				same[written.Type()][i] = true
			}
			continue
		}
		was, is := elements(w), elements(r)
		if len(is) > 0 {
			compare(was[0], is[0], same)
			if w.Kind() != reflect.Struct || anyOf(same[w.Type()]) {
				same[written.Type()][i] = true
			}
		}
	}
}

// elements lists the structs in a field.
func elements(v reflect.Value) (all []reflect.Value) {
	each(v, func(one reflect.Value) { all = append(all, one) })
	return all
}

func anyOf(all []bool) bool {
	for _, one := range all {
		if one {
			return true
		}
	}
	return false
}
