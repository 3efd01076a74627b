package kbrokertest_test

import (
	"encoding/binary"
	"fmt"
	"io"
	"reflect"
	"runtime"
	"testing"
	"time"

	"github.com/kbroker/kbroker/handlers"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
	"github.com/kbroker/kbroker/wire/guard"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// widen fills a request with default values and one element in each array, but n elements in the first array at the
// given depth. It returns false if there is no array at that depth. Names, partitions and ids are different in each
// element.
func widen(v reflect.Value, depth, n, at int) (found bool) {
	if d, ok := v.Addr().Interface().(interface{ Default() }); ok {
		d.Default()
	}
	name := fmt.Sprintf("name-%07d", at)
	for i := range v.NumField() {
		f := v.Field(i)
		switch value := f.Addr().Interface().(type) {
		case *kmsg.Tags, *[]byte:
		case *string:
			*value = name
		case **string:
			if v.Type().Field(i).Name == "Topic" {
				*value = &name
			}
		case *int32:
			if v.Type().Field(i).Name == "Partition" {
				*value = int32(at)
			}
		case *[16]byte:
			binary.BigEndian.PutUint32(value[:], uint32(at)+1)
		default:
			if f.Kind() != reflect.Slice || found {
				continue
			}
			length := 1
			if depth == 0 {
				length, found = n, true
			}
			f.Set(reflect.MakeSlice(f.Type(), length, length))
			for k := range length {
				switch e := f.Index(k); e.Kind() {
				case reflect.Struct:
					found = widen(e, depth-1, n, at+k) || found
				case reflect.String:
					e.SetString(fmt.Sprintf("name-%07d", k))
				case reflect.Int32, reflect.Int16, reflect.Int8:
					e.SetInt(int64(k))
				}
			}
		}
	}
	return found
}

// A request with thousands of elements must not use more memory than package wire has reserved for it, so that the
// reservation limits how many requests run concurrently.
func TestRequests_CONN_22_use_no_more_memory_than_they_reserved(t *testing.T) {
	testkit.Slow(t)
	const rows, slack = 3000, 256 << 10 // slack: memory that any request may take, plus the rest of the broker
	b := kbrokertest.Start(t, kbrokertest.Set("auto.create.topics.enable", "false"))
	for _, api := range handlers.WireAPIs() {
		for _, version := range []int16{api.MinVersion, api.MaxVersion} {
			for depth := range 3 {
				req := kmsg.RequestForKey(api.Key)
				if !widen(reflect.ValueOf(req).Elem(), depth, rows, 0) {
					continue
				}
				req.SetVersion(version)
				if f, ok := req.(*kmsg.FetchRequest); ok {
					f.MaxWaitMillis, f.ReplicaID, f.SessionEpoch = 0, -1, -1
				}
				what := fmt.Sprintf("%s v%d, arrays at depth %d", api.Name, version, depth)
				body := req.AppendTo(nil)
				_, size, err := guard.Check(api.Key, version, body)
				if err != nil {
					t.Errorf("the guard rejects %s: %v", what, err)
					continue
				}
				if size.Elements < rows {
					continue // this version doesn't have that array
				}
				frame := kmsg.NewRequestFormatter().AppendRequest(nil, req, 7)
				took := memoryOf(t, b, frame)
				for range 4 { // the rest of the process allocates meanwhile, which only adds
					took = min(took, memoryOf(t, b, frame))
				}
				charged := uint64(len(frame)) + uint64(size.Bytes) + uint64(size.Elements*api.BytesPerElement)
				if took > charged*raceFactor+slack {
					t.Errorf("%s: %d elements took %d bytes, %d each; charged were %d", what, size.Elements, took,
						took/uint64(size.Elements), charged)
				}
			}
		}
	}
}

// memoryOf returns how much memory is allocated until a request gets its response or its connection is closed.
func memoryOf(t *testing.T, b *kbrokertest.Broker, frame []byte) uint64 {
	t.Helper()
	conn := testkit.Dial(t, b.Addr())
	defer conn.Close()
	testkit.Check(t, conn.SetDeadline(time.Now().Add(time.Minute)))
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	if _, err := conn.Write(frame); err != nil {
		t.Fatal(err)
	}
	var size [4]byte
	if _, err := io.ReadFull(conn, size[:]); err != nil && err != io.EOF {
		t.Fatal(err)
	}
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}
