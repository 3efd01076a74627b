package coord

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
)

// sized is a log that only reports its size.
type sized struct {
	Log
	bytes int64
}

func (s sized) Size() int64 { return s.bytes }

func TestLoadQueues_short_logs_do_not_wait_for_long_ones(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lines := newLoadQueues(1)
		var begun []string
		leaves := map[string]func(){}
		over := map[string]chan struct{}{}
		enter := func(name string, bytes int64) {
			over[name] = make(chan struct{})
			go func() {
				if leave := lines.acquire(sized{bytes: bytes}, over[name], func() {}); leave != nil {
					begun = append(begun, name)
					leaves[name] = leave
				}
			}()
			synctest.Wait()
		}
		want := func(what string, names ...string) {
			t.Helper()
			synctest.Wait()
			if !slices.Equal(begun, names) {
				t.Errorf("%s: %q have begun, want %q", what, begun, names)
			}
		}
		for i := range 4 {
			enter(fmt.Sprint("long ", i), (9-int64(i))<<30)
		}
		enter("short", shortLogBytes)
		enter("later", 1)
		want("at first", "long 0", "long 1", "short")
		leaves["short"]()
		want("the next short one", "long 0", "long 1", "short", "later")
		leaves["long 1"]()
		want("the shortest of the long ones", "long 0", "long 1", "short", "later", "long 3")
		enter("unloaded", 1<<30)
		close(over["unloaded"])
		synctest.Wait()
		leaves["long 0"]()
		want("the last one", "long 0", "long 1", "short", "later", "long 3", "long 2")
		leaves["long 2"]()
		leaves["long 3"]()
		if lines.long.free != parallelLongLoads || len(lines.long.waiting) > 0 {
			t.Errorf("%d turns are free, %d wait", lines.long.free, len(lines.long.waiting))
		}
	})
}
