package wire

import (
	"errors"
	"reflect"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// resultFinder derives Observation.Result from responses, so that no handler has to report it. kmsg has no method that
// returns a response's errors, so they are found by reflection. Each response type is examined only once; after that, a
// search reads only error codes and allocates nothing.
type resultFinder struct {
	layouts sync.Map // from a response's reflect.Type to its *errorLayout
}

// of returns the result of a response, which is resp or, if resp is nil, the encoded body.
func (f *resultFinder) of(resp kmsg.Response, encoded Body) int16 {
	if resp == nil {
		return encoded.ErrorCode
	}
	return f.firstError(resp)
}

// firstError returns the first error code in resp, or 0.
func (f *resultFinder) firstError(resp kmsg.Response) int16 {
	value := reflect.Indirect(reflect.ValueOf(resp))
	layout, known := f.layouts.Load(value.Type())
	if !known {
		layout, _ = f.layouts.LoadOrStore(value.Type(), errorLayoutOf(value.Type()))
	}
	return layout.(*errorLayout).firstError(value)
}

// resultOfClose returns the result of a request whose connection is closed instead of a response.
func resultOfClose(cause error) int16 {
	if kafkaError, ok := errors.AsType[*kerr.Error](cause); ok {
		return kafkaError.Code
	}
	return kerr.NetworkException.Code
}

// errorLayout describes where a response, or an entry of one, has error codes.
type errorLayout struct {
	codes []int // the indexes of the fields that are error codes
	lists []entryList
}

// entryList is a field that holds a list of entries with error codes.
type entryList struct {
	field int
	entry *errorLayout
}

func errorLayoutOf(structType reflect.Type) *errorLayout {
	layout := &errorLayout{}
	for i := range structType.NumField() {
		field := structType.Field(i)
		switch {
		case strings.HasSuffix(field.Name, "ErrorCode"): // also ShareFetch's AcknowledgeErrorCode
			// CreateTopics sets ConfigErrorCode if it has created a topic whose configs the client may not read.
			if field.Name != "ConfigErrorCode" {
				layout.codes = append(layout.codes, i)
			}

		case field.Type.Kind() == reflect.Slice && field.Type.Elem().Kind() == reflect.Struct:
			entry := errorLayoutOf(field.Type.Elem())
			if len(entry.codes) > 0 || len(entry.lists) > 0 {
				layout.lists = append(layout.lists, entryList{field: i, entry: entry})
			}
		}
	}
	return layout
}

// firstError returns the struct's own error code if it has one, and otherwise the first one of its entries.
func (l *errorLayout) firstError(value reflect.Value) int16 {
	for _, field := range l.codes {
		if code := value.Field(field).Int(); code != 0 {
			return int16(code)
		}
	}

	for _, list := range l.lists {
		entries := value.Field(list.field)
		for i := range entries.Len() {
			if code := list.entry.firstError(entries.Index(i)); code != 0 {
				return code
			}
		}
	}
	return 0
}
