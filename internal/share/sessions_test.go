package share

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

// A member that requests more partitions than the limit allows keeps its existing session.
func TestOpen_keeps_the_old_session_if_rejected(t *testing.T) {
	s := NewService(slowStates{}, nil, func(string) *Settings { return &Settings{} }, 1)
	open := func(n int) *kerr.Error {
		keys := make([]Key, n)
		for i := range keys {
			keys[i].Partition = int32(i)
		}
		return s.Open("g", "m", keys, &closableConn{})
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
