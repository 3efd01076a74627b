package objectstore_test

import (
	"errors"
	"testing"

	"github.com/kbroker/kbroker/internal/objectstore"
	"github.com/kbroker/kbroker/internal/objectstore/storetest"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestDirectory(t *testing.T) {
	storetest.CheckContract(t, objectstore.Directory(t.TempDir()+"/new"))
}

func TestMemory(t *testing.T) { storetest.CheckContract(t, &objectstore.Memory{}) }

func TestMemoryRejectsWritesBeyondItsLimit(t *testing.T) {
	m := &objectstore.Memory{MaxBytes: 4}
	testkit.Check(t, m.Put(t.Context(), "a", []byte("123")))
	testkit.Check(t, m.Put(t.Context(), "a", []byte("1234")))
	if err := m.Put(t.Context(), "b", []byte("1")); !errors.Is(err, objectstore.ErrNoSpace) {
		t.Fatalf("got %v, want ErrNoSpace", err)
	}
	testkit.Check(t, m.Delete(t.Context(), "a"))
	testkit.Check(t, m.Put(t.Context(), "b", []byte("1")))
	if m.Bytes() != 1 {
		t.Fatalf("the store has %d bytes, want 1", m.Bytes())
	}
}

func TestFaulty(t *testing.T) {
	fault, ctx := storetest.None, t.Context()
	before := func(storetest.Call) storetest.Fault { return fault }
	storetest.CheckContract(t, storetest.Faulty{Store: &objectstore.Memory{}, Before: before})
	for _, c := range []struct {
		fault  storetest.Fault
		err    error
		stored string
	}{
		{storetest.Fail, storetest.ErrInjected, ""},
		{storetest.LoseResponse, storetest.ErrInjected, "abc"},
		{storetest.FlipBit, nil, "acc"},
	} {
		s := storetest.Faulty{Store: &objectstore.Memory{}, Before: before}
		fault = c.fault
		err := s.Put(ctx, "a", []byte("abc"))
		if stored, _ := s.Store.Get(ctx, "a", 3); !errors.Is(err, c.err) || string(stored) != c.stored {
			t.Errorf("fault %d: got %v and %q, want %v and %q", c.fault, err, stored, c.err, c.stored)
		}
	}
}
