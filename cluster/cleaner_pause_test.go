package cluster

import (
	"fmt"
	"testing"
	"time"
)

func TestCleanerPausesLastUntilEveryHolderResumesOrExpires(t *testing.T) {
	var p cleanerPauses
	now := time.Unix(1000, 0)
	p.add("a", now, time.Second)
	if p.remove("a") || p.active(now) {
		t.Fatal("a pause that delayed nothing has an effect after its end")
	}
	p.add("a", now, time.Second)
	p.add("b", now, time.Minute)
	if !p.active(now) || !p.remove("b") || !p.active(now) {
		t.Fatal("one holder ended the pause of another, or the cleaner is not woken")
	}
	if p.active(now.Add(time.Second)) {
		t.Fatal("the lease did not expire")
	}
	for i := range maxCleanerPauses + 1 {
		p.add(fmt.Sprint(i), now, time.Second)
	}
	p.add("0", now, time.Minute)
	if len(p.expires) != maxCleanerPauses || !p.active(now.Add(time.Second)) {
		t.Fatalf("at the limit there are %d pauses, want the one that was renewed", len(p.expires))
	}
}
