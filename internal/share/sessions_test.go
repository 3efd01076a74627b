package share

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

// A member that asks for more partitions than there is room for keeps the session that it has.
func TestOpen_refused_leaves_the_old_session(t *testing.T) {
	s := NewService(slowStates{}, nil, func(string) *Settings { return &Settings{} }, 1)
	open := func(n int) *kerr.Error {
		keys := make([]Key, n)
		for i := range keys {
			keys[i].Partition = int32(i)
		}
		return s.Open("g", "m", keys, func(func()) func() { return func() {} })
	}
	if err := open(maxSessionPartitions); err != nil {
		t.Fatal(err)
	}
	if err := open(maxSessionPartitions + 1); err != kerr.ShareSessionLimitReached {
		t.Fatalf("too many partitions: %v", err)
	}
	if all, err := s.Continue("g", "m", 1, nil, nil); err != nil || len(all) != maxSessionPartitions {
		t.Fatalf("the old session has %d partitions, %v", len(all), err)
	}
	if err := open(maxSessionPartitions); err != nil {
		t.Errorf("in the place of the old session: %v", err)
	}
}
