package wire

import (
	"math"
	"reflect"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// maxStringBytes is the longest string that the protocol can encode.
	maxStringBytes = math.MaxInt16
	// truncationMark ends a string that had to be shortened.
	truncationMark = "... (truncated)"
)

// FitString returns s, shortened if a response can't hold it. An error message that quotes a string of the request can
// be that long. Kafka closes the connection instead (rule CONN-23 in kafka-rules.md).
func FitString(s string) string {
	if len(s) <= maxStringBytes {
		return s
	}
	return strings.ToValidUTF8(s[:maxStringBytes-len(truncationMark)], "") + truncationMark
}

// appendResponse appends the encoded response to dst, with FitString applied to its strings. It returns nil if the
// response can't be encoded even then.
func appendResponse(dst []byte, resp kmsg.Response) []byte {
	if encoded := resp.AppendTo(dst); encoded != nil {
		return encoded
	}
	return withFittingStrings(reflect.ValueOf(resp)).Interface().(kmsg.Response).AppendTo(dst)
}

// withFittingStrings returns a copy of v in which FitString is applied to each string. It leaves v unchanged, because a
// response may share its lists and strings with the broker's state.
func withFittingStrings(v reflect.Value) reflect.Value {
	fitted := reflect.New(v.Type()).Elem()
	fitted.Set(v)

	switch v.Kind() {
	case reflect.String:
		fitted.SetString(FitString(v.String()))
	case reflect.Pointer:
		if !v.IsNil() {
			fitted.Set(withFittingStrings(v.Elem()).Addr())
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if field := fitted.Field(i); field.CanSet() {
				field.Set(withFittingStrings(field))
			}
		}
	case reflect.Slice:
		isBytes := v.Type().Elem().Kind() == reflect.Uint8
		if v.Len() > 0 && !isBytes {
			fitted.Set(reflect.MakeSlice(v.Type(), v.Len(), v.Len()))
			for i := range v.Len() {
				fitted.Index(i).Set(withFittingStrings(v.Index(i)))
			}
		}
	default: // numbers and IDs
	}
	return fitted
}
