package wire

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// growErrorFields gives each list below v two entries, and adds all error codes to fields, by their paths.
func growErrorFields(v reflect.Value, path string, fields map[string]reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		growErrorFields(v.Elem(), path, fields)
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 2, 2))
		for i := range v.Len() {
			growErrorFields(v.Index(i), fmt.Sprintf("%s[%d]", path, i), fields)
		}
	case reflect.Struct:
		for i := range v.NumField() {
			growErrorFields(v.Field(i), path+"."+v.Type().Field(i).Name, fields)
		}
	case reflect.Int16:
		if strings.Contains(path, "Error") {
			fields[path] = v
		}
	default:
	}
}

func TestResult_is_found_in_every_error_field_of_every_API(t *testing.T) {
	var results resultFinder
	for key := range int16(kmsg.MaxKey + 1) {
		resp := kmsg.ResponseForKey(key)
		if resp == nil {
			continue
		}
		fields := map[string]reflect.Value{}
		growErrorFields(reflect.ValueOf(resp).Elem(), kmsg.NameForKey(key), fields)
		if len(fields) == 0 {
			t.Errorf("%s: found no error field", kmsg.NameForKey(key))
		}

		for path, field := range fields {
			want := kerr.PolicyViolation.Code
			if strings.HasSuffix(path, ".ConfigErrorCode") { // the topic was created
				want = 0
			}
			field.SetInt(int64(kerr.PolicyViolation.Code))
			if got := results.firstError(resp); got != want {
				t.Errorf("result with an error in %s = %d, want %d", path, got, want)
			}
			field.SetInt(0)
		}
	}
}

func TestResult_prefers_the_error_of_the_whole_request(t *testing.T) {
	var results resultFinder
	// In this response, the top-level error code follows the topics.
	resp := &kmsg.MetadataResponse{Topics: []kmsg.MetadataResponseTopic{{ErrorCode: 3}}, ErrorCode: 129}
	if got := results.firstError(resp); got != 129 {
		t.Errorf("result = %d, want 129", got)
	}
}

func TestResult_is_found_without_allocating(t *testing.T) {
	var results resultFinder
	resp := kmsg.NewPtrOffsetCommitResponse()
	growErrorFields(reflect.ValueOf(resp).Elem(), "", map[string]reflect.Value{})
	if got := testing.AllocsPerRun(100, func() { results.firstError(resp) }); got != 0 {
		t.Errorf("allocations for each response = %v, want 0", got)
	}
}

func TestResult_of_a_closed_connection_is_an_error(t *testing.T) {
	for cause, want := range map[error]*kerr.Error{
		fmt.Errorf("acks=0: %w", kerr.MessageTooLarge): kerr.MessageTooLarge,
		errors.New("no Kafka error"):                   kerr.NetworkException,
		nil:                                            kerr.NetworkException,
	} {
		if got := resultOfClose(cause); got != want.Code {
			t.Errorf("result of closing because of %v = %d, want %s", cause, got, want.Message)
		}
	}
}
