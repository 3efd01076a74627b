package statefile_test

import (
	"archive/tar"
	"bytes"
	"errors"
	"io"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/reset/statefile"
	"github.com/kbroker/kbroker/storage/dirs"
)

func example(t testing.TB) ([]statefile.Broker, []byte) {
	t.Helper()
	long := strings.Repeat("t", 249) + "-0/00000000000000000000.log"
	brokers := []statefile.Broker{
		{NodeID: 1, Metadata: []byte("image"), Files: []dirs.StoredFile{
			{Name: "orders-0/00000000000000000000.log", Bytes: bytes.Repeat([]byte("r"), 1000)}, {Name: long, Bytes: []byte{}},
			{Name: "log-start-offset-checkpoint", Bytes: []byte("0\n0\n")}}},
		{NodeID: 2, Metadata: []byte("image")},
	}
	file, err := statefile.Encode(brokers, "1.0")
	if err != nil {
		t.Fatal(err)
	}
	return brokers, file
}

func TestDecode_returns_what_was_encoded(t *testing.T) {
	brokers, file := example(t)
	got, err := statefile.Decode(file)
	if err != nil || !reflect.DeepEqual(got, brokers) {
		t.Errorf("Decode: got %v, %v, want %v", got, err, brokers)
	}
	names := []string{}
	for r := tar.NewReader(bytes.NewReader(file)); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		names = append(names, h.Name)
	}
	if len(names) != 6 || names[0] != "kbroker-snapshot.json" ||
		!slices.Contains(names, "1/logs/log-start-offset-checkpoint") {
		t.Errorf("tar lists %v", names)
	}
}

// Decode detects every truncation and every changed byte, except in unused padding.
func TestDecode_rejects(t *testing.T) {
	_, file := example(t)
	for n := range len(file) {
		if _, err := statefile.Decode(file[:n]); err == nil {
			t.Fatalf("a file that ends after %d of %d bytes is taken", n, len(file))
		}
	}
	for i := 1024; i < len(file); i++ {
		bad := slices.Clone(file)
		bad[i] ^= 0x40
		if _, err := statefile.Decode(bad); !errors.Is(err, statefile.ErrCorrupt) {
			t.Fatalf("byte %d changed: %v", i, err)
		}
	}
	newer := bytes.Replace(file, []byte(`"version":1`), []byte(`"version":9`), 1)
	for want, b := range map[error][]byte{statefile.ErrNewer: newer,
		statefile.ErrNotSnapshot: []byte(strings.Repeat("x", 5000)),
		statefile.ErrCorrupt:     append(slices.Clone(file), 0)} {
		if _, err := statefile.Decode(b); !errors.Is(err, want) {
			t.Errorf("%v instead of %v", err, want)
		}
	}
}

func FuzzDecode(f *testing.F) {
	_, file := example(f)
	f.Add(file)
	f.Add(file[:1024])
	f.Fuzz(func(t *testing.T, b []byte) {
		if brokers, err := statefile.Decode(b); err == nil && len(brokers) == 0 {
			t.Error("neither brokers nor an error")
		}
	})
}
