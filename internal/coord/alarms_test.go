package coord

import (
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestAlarms_call_each_function_once(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var a Alarms
		var mu sync.Mutex
		var log []string
		after := func(name string, d time.Duration) {
			a.After(Host{}.OrDefault(), d, func(closed bool) {
				if closed {
					name += " at the end"
				}
				mu.Lock()
				defer mu.Unlock()
				log = append(log, name)
			})
		}
		after("second", 2*time.Second)
		after("first", time.Second)
		after("third", time.Minute)
		time.Sleep(3 * time.Second)
		a.Close()
		after("fourth", time.Minute)
		time.Sleep(time.Hour)
		mu.Lock()
		defer mu.Unlock()
		if want := []string{"first", "second", "third at the end", "fourth at the end"}; !slices.Equal(log, want) {
			t.Errorf("got %q, want %q", log, want)
		}
	})
}

func TestAlarms_close_in_the_order_of_scheduling(t *testing.T) {
	var a Alarms
	var got, want []int
	for i := range 20 {
		a.After(Host{}.OrDefault(), time.Hour, func(bool) { got = append(got, i) })
		want = append(want, i)
	}
	a.Close()
	if !slices.Equal(got, want) {
		t.Errorf("the callbacks ran in the order %v", got)
	}
}
