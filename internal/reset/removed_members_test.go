package reset

import (
	"testing"
	"time"
)

func TestRemovedMembers(t *testing.T) {
	start := time.Unix(0, 0)
	at := func(seconds float64) time.Time { return start.Add(time.Duration(seconds * float64(time.Second))) }
	later := new(connection)
	later.era.Store(1)
	member, newcomer := memberKey{group: "billing", id: "m"}, memberKey{group: "billing"}
	rejoin := func(rm *removedMembers, c *connection, as memberKey) {
		rm.contacted(c, as, "app", at(1))
		rm.fetchesOffsets("billing", "app", at(1))
	}
	for name, c := range map[string]struct {
		then             func(rm *removedMembers, own *connection)
		seconds          float64
		oldConn, newConn bool // whether records are withheld
	}{
		"until it rejoins":     {func(*removedMembers, *connection) {}, 6, true, true},
		"not forever":          {func(*removedMembers, *connection) {}, 8, false, false},
		"not if it is gone":    {func(_ *removedMembers, own *connection) { own.closed.Store(true) }, 0, false, false},
		"across another reset": {func(rm *removedMembers, _ *connection) { rm.prune(at(1)) }, 2, true, true},
		"not from a new member with its client ID": {func(rm *removedMembers, _ *connection) {
			rm.contacted(later, memberKey{group: "other"}, "app", at(1))
		}, 2, true, false},
		"briefly after its heartbeat": {func(rm *removedMembers, own *connection) {
			rm.contacted(own, memberKey{group: "billing"}, "app", at(1))
		}, 1.5, true, true},
		"not long after its heartbeat": {func(rm *removedMembers, own *connection) {
			rm.contacted(own, memberKey{group: "billing"}, "app", at(1))
		}, 2.5, false, false},
		"long after a heartbeat to another broker": {func(rm *removedMembers, own *connection) {
			rm.redirect(rm.contacted(own, memberKey{group: "billing"}, "app", at(1)), at(1))
			own.closed.Store(true)
		}, 4, true, true},
		"not long after it has then found its coordinator": {func(rm *removedMembers, own *connection) {
			rm.redirect(rm.contacted(own, memberKey{group: "billing"}, "app", at(1)), at(1))
			rm.contacted(own, memberKey{group: "billing"}, "app", at(2))
		}, 4, false, false},
		"while a killed broker has disconnected it": {func(rm *removedMembers, own *connection) {
			rm.sever()
			own.closed.Store(true)
		}, 2, true, true},
		"not if it closes after a fault has disconnected another client": {func(rm *removedMembers, own *connection) {
			rm.interrupt("other")
			own.closed.Store(true)
		}, 2, false, false},
		"not if it was gone before a broker was killed": {func(rm *removedMembers, own *connection) {
			own.closed.Store(true)
			rm.sever()
		}, 2, false, false},
		"not after it has left": {func(rm *removedMembers, _ *connection) {
			rm.sever()
			rm.leaves(member, "app", at(1))
		}, 2, false, false},
		"not after it has fetched its offsets": {func(rm *removedMembers, own *connection) {
			rm.contacted(own, memberKey{group: "billing"}, "app", at(1))
			rm.fetchesOffsets("billing", "app", at(1))
		}, 1, false, false},
		"not after it has committed and joined on a new connection": {func(rm *removedMembers, own *connection) {
			rm.sever()
			own.closed.Store(true)
			next := new(connection)
			rm.commits(new(connection), member, "app", at(1)) // to another broker
			rm.commits(next, member, "app", at(1))
			rejoin(rm, next, newcomer)
		}, 1, false, false},
		"after it has only committed on a new connection": {func(rm *removedMembers, _ *connection) {
			rm.commits(new(connection), member, "app", at(1))
		}, 4, true, true},
		"not after it has committed on a second connection, and joined on the first": {
			func(rm *removedMembers, own *connection) {
				rm.commits(new(connection), member, "app", at(1))
				rejoin(rm, own, newcomer)
			}, 1, false, false},
		"not after a fault has made it join without its ID": {func(rm *removedMembers, own *connection) {
			rm.interrupt("app")
			own.closed.Store(true)
			rejoin(rm, new(connection), newcomer)
		}, 1, false, false},
		"if a new member joins its group after a kill": {func(rm *removedMembers, own *connection) {
			rm.sever()
			own.closed.Store(true)
			rejoin(rm, new(connection), newcomer)
		}, 4, true, true},
		"not after it has rejoined, if two resets have removed it": {func(rm *removedMembers, _ *connection) {
			again := *rm.all[0]
			again.conn, again.severed = lostConnection(), true
			rm.add(again, at(0))
			rejoin(rm, new(connection), member)
		}, 1, false, false},
		"if offsets are fetched before its heartbeat": {func(rm *removedMembers, _ *connection) {
			rm.fetchesOffsets("billing", "app", at(1))
		}, 2, true, true},
	} {
		t.Run(name, func(t *testing.T) {
			var rm removedMembers
			own := new(connection)
			rm.add(removedMember{group: "billing", id: "m", clientID: "app", conn: own, era: 1,
				partitions: map[string][]int32{"t": {0}}}, start)
			c.then(&rm, own)
			for era, want := range []bool{c.oldConn, c.newConn} {
				if got := len(rm.withholding("app", int64(era), at(c.seconds))) > 0; got != want {
					t.Errorf("a connection of era %d: withheld %t, want %t", era, got, want)
				}
			}
			if len(rm.withholding("another", 0, at(c.seconds))) > 0 {
				t.Error("records are withheld from another client")
			}
		})
	}
}
