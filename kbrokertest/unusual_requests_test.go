package kbrokertest_test

import (
	"bufio"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/handlers"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// oddities gives one field of a request an odd value: the largest or smallest value of its type, the name of something
// else, null, or a list that is empty or has duplicates.
type oddities struct {
	rng    *rand.Rand
	fields []func() string // each changes one field and returns a description
}

var oddNames = []string{"t", "g", "", "1", ".", "__consumer_offsets", "__cluster_metadata", "no such thing",
	strings.Repeat("x", 300), strings.Repeat("x", math.MaxInt16), "\x00"}

func pick[T any](rng *rand.Rand, from ...T) T { return from[rng.IntN(len(from))] }

// collect adds the fields below v.
func (o *oddities) collect(path string, v reflect.Value) {
	for i := range v.NumField() {
		f, name := v.Field(i), path+"."+v.Type().Field(i).Name
		if f.Type() == reflect.TypeFor[kmsg.Tags]() || name == ".Version" {
			continue
		}
		change := func(set func()) {
			o.fields = append(o.fields, func() string {
				set()
				return fmt.Sprintf("%s=%.40v", name, reflect.Indirect(f))
			})
		}
		switch f.Kind() {
		case reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
			most := int64(math.MaxInt64) >> (64 - f.Type().Bits())
			change(func() { f.SetInt(pick(o.rng, -most-1, -3, -2, -1, 0, 1, 2, 99, most)) })
		case reflect.String:
			change(func() { f.SetString(pick(o.rng, oddNames...)) })
		case reflect.Pointer:
			if f.Type() == reflect.TypeFor[*string]() {
				change(func() {
					name := pick(o.rng, oddNames...)
					f.Set(reflect.ValueOf(&name))
				})
			}
		case reflect.Struct:
			o.collect(name, f)
		case reflect.Slice:
			if f.Type().Elem().Kind() == reflect.Uint8 {
				change(func() { f.SetBytes(pick(o.rng, []byte{}, []byte("x"), make([]byte, 100))) })
				continue
			}
			change(func() {
				if o.rng.IntN(2) == 0 || f.Len() == 0 {
					f.SetZero()
				} else {
					f.Set(reflect.Append(f, f.Index(0)))
				}
			})
			for k := range f.Len() {
				if e := f.Index(k); e.Kind() == reflect.Struct {
					o.collect(fmt.Sprintf("%s[%d]", name, k), e)
				}
			}
		}
	}
}

// codesIn returns the error codes in the fields below v.
func codesIn(v reflect.Value, codes []int16) []int16 {
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			return codesIn(v.Elem(), codes)
		}
	case reflect.Slice:
		if v.Type().Elem().Kind() == reflect.Struct {
			for i := range v.Len() {
				codes = codesIn(v.Index(i), codes)
			}
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if v.Type().Field(i).Name == "ErrorCode" {
				codes = append(codes, int16(v.Field(i).Int()))
				continue
			}
			codes = codesIn(v.Field(i), codes)
		}
	}
	return codes
}

// closes lists the requests for which Kafka also closes the connection: a rejected produce request with acks=0, and ACL
// requests with unknown values.
var closes = []string{"Produce", "DescribeACLs", "CreateACLs", "DeleteACLs"}

// Every request that can be decoded must get a valid response, with a known error code, on a connection that stays
// open.
func TestRequests_unusual_ones_get_a_valid_response(t *testing.T) {
	testkit.Slow(t)
	seed := testkit.Seed(t)
	b := kbrokertest.Start(t, kbrokertest.Topic("t", 2), kbrokertest.Set("auto.create.topics.enable", "false"))
	found := map[string]string{}
	for _, api := range handlers.WireAPIs() {
		if api.Key == int16(kmsg.UnregisterBroker) { // it would really unregister the broker
			continue
		}
		rng := rand.New(rand.NewPCG(seed, uint64(api.Key)))
		for range 150 {
			req := kmsg.RequestForKey(api.Key)
			widen(reflect.ValueOf(req).Elem(), rng.IntN(3), 1, 0)
			req.SetVersion(api.MinVersion + int16(rng.IntN(int(api.MaxVersion-api.MinVersion)+1)))
			o := oddities{rng: rng}
			o.collect("", reflect.ValueOf(req).Elem())
			var said []string
			for range min(len(o.fields), 1+rng.IntN(3)) {
				said = append(said, o.fields[rng.IntN(len(o.fields))]())
			}
			if outcome := outcomeOf(t, b, req); outcome != "" && !(outcome == "closed" && slices.Contains(closes, api.Name)) {
				found[api.Name+" "+outcome] = fmt.Sprintf("v%d %s", req.GetVersion(), strings.Join(said, " "))
			}
		}
	}
	for what, how := range found {
		t.Errorf("invalid handling of %s: %s", what, how)
	}
	if t.Failed() {
		t.Logf("seed %d", seed)
	}
}

// outcomeOf sends a request and describes any problem with the response.
func outcomeOf(t *testing.T, b *kbrokertest.Broker, req kmsg.Request) string {
	t.Helper()
	conn := testkit.Dial(t, b.Addr())
	defer conn.Close()
	_, err := conn.Write(kmsg.NewRequestFormatter().AppendRequest(nil, req, 7))
	testkit.Check(t, errors.Join(err, conn.SetReadDeadline(time.Now().Add(100*time.Millisecond))))
	answer := bufio.NewReader(conn)
	if _, err := answer.Peek(4); errors.Is(err, os.ErrDeadlineExceeded) {
		return "" // the request waits for something
	} else if err != nil {
		return "closed"
	}
	testkit.Check(t, conn.SetReadDeadline(time.Now().Add(time.Minute)))
	resp := req.ResponseKind()
	if _, err := testkit.ReadResponse(answer, resp); err != nil {
		return "can't be read: " + err.Error()
	}
	if slices.Contains(codesIn(reflect.ValueOf(resp), nil), kerr.UnknownServerError.Code) {
		return "UNKNOWN_SERVER_ERROR"
	}
	return ""
}
