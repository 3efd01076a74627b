package message

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"reflect"
	"strconv"
	"unicode"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// maxShownBytes limits how much of an opaque bytes field is shown.
const maxShownBytes = 1 << 10

// maxDecodedBytes limits the subscriptions and assignments that are decoded.
const maxDecodedBytes = 64 << 10

// View configures what AppendJSON shows in addition to a message's fields.
type View struct {
	// TopicName returns the name of a topic by its ID, or "". If it is not nil, names are shown next to IDs.
	TopicName func(id [16]byte) string
	// Records is the number of records to show per message.
	Records int
}

// AppendJSON appends a message as a JSON object.
//
// Fields have kmsg's names in camelCase. Error codes and other enums are shown by name. Record batches are shown as
// their count, size and offsets. Subscriptions and assignments of the classic group protocol are decoded. Passwords and
// tokens are omitted.
func (v View) AppendJSON(to []byte, m Message) []byte {
	w := writer{View: v, b: to, has: versionFieldsOf(m)}
	w.object(reflect.ValueOf(m).Elem())
	return w.b
}

type writer struct {
	View
	b   []byte
	has versionFields // nil means all fields
}

func (w *writer) object(v reflect.Value) {
	w.b = append(w.b, '{')
	first := true
	name := func(json string) {
		if !first {
			w.b = append(w.b, ',')
		}
		first = false
		w.b = append(strconv.AppendQuote(w.b, json), ':')
	}
	has := w.has[v.Type()]
	for i, f := range fieldsOf(v.Type()) {
		if has != nil && !has[i] {
			continue
		}
		of := v.Field(f.index)
		name(f.json)
		switch {
		case isSecret(v, f):
			w.text("(secret)")
		case f.role == errorCode:
			w.text(ErrorName(int16(of.Int())))
		case isRecords[f.name] && of.Type() == bytesType:
			w.records(of.Bytes())
		default:
			w.value(of)
		}
		if f.role == topicID && w.TopicName != nil {
			if topic := w.TopicName(of.Interface().([16]byte)); topic != "" && !hasName(v, has) {
				name("topic")
				w.text(topic)
			}
		}
	}
	if tags := v.FieldByName("UnknownTags"); tags.IsValid() {
		if t := tags.Addr().Interface().(*kmsg.Tags); t.Len() > 0 {
			name("unknownTags")
			w.tags(t)
		}
	}
	w.b = append(w.b, '}')
}

// hasName reports whether a struct has a topic name in addition to the topic ID, so that the name need not be looked
// up.
func hasName(v reflect.Value, has []bool) bool {
	for i, f := range fieldsOf(v.Type()) {
		if f.name == "Topic" && (has == nil || has[i]) {
			of := v.Field(f.index)
			if of.Kind() == reflect.Pointer {
				return !of.IsNil()
			}
			return of.Len() > 0
		}
	}
	return false
}

var bytesType = reflect.TypeFor[[]byte]()

func (w *writer) value(v reflect.Value) {
	if number, ok := v.Interface().(fmt.Stringer); ok && v.CanInt() {
		if name := number.String(); name != "UNKNOWN" || v.Int() == 0 {
			w.text(name)
			return
		}
	}
	switch v.Kind() {
	case reflect.Pointer:
		if v.IsNil() {
			w.b = append(w.b, "null"...)
			return
		}
		w.value(v.Elem())
	case reflect.Struct:
		w.object(v)
	case reflect.Slice:
		switch {
		case v.IsNil():
			w.b = append(w.b, "null"...)
		case v.Type() == bytesType:
			w.bytes(v.Bytes())
		default:
			w.b = append(w.b, '[')
			for i := range v.Len() {
				if i > 0 {
					w.b = append(w.b, ',')
				}
				w.value(v.Index(i))
			}
			w.b = append(w.b, ']')
		}
	case reflect.Array:
		id := v.Interface().([16]byte)
		w.text(base64.RawURLEncoding.EncodeToString(id[:]))
	case reflect.String:
		w.text(v.String())
	case reflect.Bool:
		w.b = strconv.AppendBool(w.b, v.Bool())
	case reflect.Float64:
		if number, err := json.Marshal(v.Float()); err == nil {
			w.b = append(w.b, number...)
		} else { // JSON numbers can't represent infinity or NaN
			w.text(strconv.FormatFloat(v.Float(), 'g', -1, 64))
		}
	case reflect.Uint8, reflect.Uint16, reflect.Uint32:
		w.b = strconv.AppendUint(w.b, v.Uint(), 10)
	default:
		w.b = strconv.AppendInt(w.b, v.Int(), 10)
	}
}

// text appends a JSON string.
func (w *writer) text(s string) {
	document, _ := json.Marshal(s) // encoding a string can't fail
	w.b = append(w.b, document...)
}

// bytes appends a consumer's subscription or assignment as an object.
func (w *writer) bytes(b []byte) {
	if m := consumerProtocolMessage(b); m != nil {
		has := w.has
		w.has = nil
		w.object(reflect.ValueOf(m).Elem())
		w.has = has
		return
	}
	w.opaque(b)
}

// opaque appends valid text as a string, and other bytes in base64.
func (w *writer) opaque(b []byte) {
	shown := b[:min(len(b), maxShownBytes)]
	rest := ""
	if len(shown) < len(b) {
		for i := 1; i < utf8.UTFMax && !utf8.Valid(shown); i++ { // truncation may have split a character
			shown = shown[:len(shown)-1]
		}
		rest = fmt.Sprintf("... (%d bytes)", len(b))
	}
	if isText(shown) {
		w.text(string(shown) + rest)
		return
	}
	w.text("base64:" + base64.StdEncoding.EncodeToString(shown) + rest)
}

func isText(b []byte) bool {
	if !utf8.Valid(b) {
		return false
	}
	return bytes.IndexFunc(b, func(r rune) bool { return !unicode.IsPrint(r) && !unicode.IsSpace(r) }) < 0
}

// consumerProtocolMessage decodes the subscription or assignment of a consumer, or returns nil if b is neither.
func consumerProtocolMessage(b []byte) any {
	if len(b) < 6 || len(b) > maxDecodedBytes || b[0] != 0 || b[1] > 3 {
		return nil
	}
	subscription, assignment := kmsg.NewConsumerMemberMetadata(), kmsg.NewConsumerMemberAssignment()
	if subscription.ReadFrom(b) == nil && bytes.Equal(subscription.AppendTo(nil), b) {
		return &subscription
	}
	if assignment.ReadFrom(b) == nil && bytes.Equal(assignment.AppendTo(nil), b) {
		return &assignment
	}
	return nil
}

func (w *writer) tags(t *kmsg.Tags) {
	w.b = append(w.b, '{')
	first := true
	t.Each(func(key uint32, value []byte) {
		if !first {
			w.b = append(w.b, ',')
		}
		first = false
		w.b = append(strconv.AppendQuote(w.b, strconv.Itoa(int(key))), ':')
		w.bytes(value)
	})
	w.b = append(w.b, '}')
}
