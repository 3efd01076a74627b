package storetest

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/objectstore"
)

// IsolateAWS hides the machine's AWS configuration from a test and its child processes, and disables the instance
// metadata service, so that the SDK contacts only the servers that the test names.
func IsolateAWS(t *testing.T) {
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "") // restores the value after the test
			_ = os.Unsetenv(name)
		}
	}
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	t.Setenv("AWS_CONFIG_FILE", filepath.Join(t.TempDir(), "config"))
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", filepath.Join(t.TempDir(), "credentials"))
}

// CheckContract tests that an empty store behaves as objectstore.Store describes.
func CheckContract(t *testing.T, s objectstore.Store) {
	ctx := t.Context()
	expect := func(what string, err, want error) {
		t.Helper()
		if !errors.Is(err, want) {
			t.Fatalf("%s: got error %v, want %v", what, err, want)
		}
	}
	returns := func(want string, wantErr error) func([]byte, error) {
		return func(data []byte, err error) {
			t.Helper()
			if !errors.Is(err, wantErr) || (err == nil && string(data) != want) {
				t.Fatalf("got %q and error %v, want %q and %v", data, err, want, wantErr)
			}
		}
	}
	lists := func(dir string, want ...string) {
		t.Helper()
		objects, err := s.List(ctx, dir)
		expect("list", err, nil)
		var got []string
		for _, o := range objects {
			got = append(got, fmt.Sprint(o.Name, " ", o.Bytes))
			if o.Modified.IsZero() {
				t.Fatalf("%s has no modification time", o.Name)
			}
		}
		if !slices.Equal(got, want) {
			t.Fatalf("%s has %q, want %q", dir, got, want)
		}
	}

	lists("a")
	expect("put", s.Put(ctx, "a/one", []byte("old")), nil)
	expect("put again", s.Put(ctx, "a/one", []byte("0123456789")), nil)
	expect("put empty", s.Put(ctx, "a/b/größe +1", nil), nil)
	expect("put beside", s.Put(ctx, "ab/other", nil), nil)
	expect("create", s.Create(ctx, "a/two", []byte("xy")), nil)
	expect("create the same", s.Create(ctx, "a/two", []byte("xy")), nil)
	expect("create another", s.Create(ctx, "a/two", []byte("xz")), objectstore.ErrExists)
	expect("create a shorter one", s.Create(ctx, "a/two", []byte("x")), objectstore.ErrExists)
	lists("a", "b/größe +1 0", "one 10", "two 2")

	returns("0123456789", nil)(s.Get(ctx, "a/one", 10))
	returns("xy", nil)(s.Get(ctx, "a/two", 10))
	returns("", nil)(s.Get(ctx, "a/b/größe +1", 0))
	returns("", objectstore.ErrTooLarge)(s.Get(ctx, "a/one", 9))
	returns("", objectstore.ErrNotFound)(s.Get(ctx, "a/none", 9))
	readAt := func(name string, offset, length int64) ([]byte, error) {
		buf := make([]byte, length)
		if err := s.ReadAt(ctx, name, buf, offset); err != nil {
			return nil, err
		}
		return buf, nil
	}
	returns("0", nil)(readAt("a/one", 0, 1))
	returns("789", nil)(readAt("a/one", 7, 3))
	returns("", objectstore.ErrNotFound)(readAt("a/none", 0, 1))
	for _, r := range [][2]int64{{7, 4}, {10, 1}, {-1, 2}, {0, 0}, {1<<63 - 1, 2}} {
		returns("", objectstore.ErrRange)(readAt("a/one", r[0], r[1]))
	}

	expect("delete", s.Delete(ctx, "a/one"), nil)
	expect("delete again", s.Delete(ctx, "a/one"), nil)
	expect("delete in a missing directory", s.Delete(ctx, "c/one"), nil)
	lists("a", "b/größe +1 0", "two 2")

	for _, name := range []string{"", ".", "../x", "/x", "a//b", `a\b`} {
		_, getErr := s.Get(ctx, name, 1)
		_, listErr := s.List(ctx, name)
		for _, err := range []error{s.Put(ctx, name, nil), s.Create(ctx, name, nil), s.Delete(ctx, name), getErr, listErr} {
			if err == nil || !strings.Contains(err.Error(), "invalid object name") {
				t.Fatalf("the name %q: got error %v", name, err)
			}
		}
	}
}
