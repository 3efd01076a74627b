//go:build race

package held

import (
	"sync"
	"testing"
)

func TestCheck(t *testing.T) {
	var mu sync.Mutex
	mu.Lock()
	Check(&mu)
	mu.Unlock()
	defer func() {
		if recover() == nil {
			t.Error("an unlocked mutex passed")
		}
	}()
	Check(&mu)
}
