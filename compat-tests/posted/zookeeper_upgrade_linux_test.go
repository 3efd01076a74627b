package posted

import (
	"os"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// Each mix of versions must serve in the orders in which the last release does.
func TestUpgrade_with_ZooKeeper(t *testing.T) {
	released := os.Getenv("KBROKER_RELEASED_BIN")
	if released == "" {
		t.Skip("KBROKER_RELEASED_BIN isn't set; make upgrade sets it")
	}
	e := sharedEngine(t)
	ofTwo := []string{"-2* +2*", "-1 -2 +1 +2*", "-2* -1 +1* +2*"}
	ofThree := []string{"-3* -2 +3* -1 +2* +1*", "-1* -2 +1* +2*", "-123 +2 +3 +1*"}
	for name, c := range map[string]struct {
		kind     string
		upgrades []string
		orders   []string
		// afterwards needs the current version on all brokers.
		afterwards string
	}{
		"two brokers, the founder first":   {"2-assigned", []string{"1", "2"}, ofTwo, "-1* +1*"},
		"two brokers, the founder last":    {"2-assigned", []string{"2", "1"}, ofTwo, "-1* +1*"},
		"three brokers, the founder first": {"3-assigned", []string{"1", "2", "3"}, ofThree, "-12* +1* +2*"},
		"three brokers, the founder last":  {"3-fixed", []string{"3", "2", "1"}, ofThree, "-3* -2* -1 +1* +2* +3*"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newOrderStack(t, e, c.kind)
			for _, broker := range s.brokers {
				testkit.Check(t, copyFile(released, broker.root+"/usr/bin/kbroker"))
			}
			s.startZooKeeper()
			s.startChain()

			for i, number := range c.upgrades {
				if i > 0 {
					for _, order := range c.orders {
						s.runOrder(order)
					}
				}
				testkit.Check(t, copyFile(e.image+"/usr/bin/kbroker", s.brokers[number[0]-'1'].root+"/usr/bin/kbroker"))
				s.runOrder("-" + number + " +" + number)
			}
			s.runOrder(c.afterwards)
		})
	}
}
