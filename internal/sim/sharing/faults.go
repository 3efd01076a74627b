package sharing

import (
	"github.com/kbroker/kbroker/internal/share/sharecoord"
	"github.com/kbroker/kbroker/internal/sim/events"
)

// produce appends records from time to time.
func (w *world) produce() {
	for i, l := range w.data {
		n := w.Between(0, 30)
		l.append(w.Rand, n)
		w.stats.Records += int(n)
		if b := w.brokers[l.leader]; !b.Dead && n > 0 && !w.cfg.Faulty.SilentLogs {
			b.logs[i].wake(n)
		}
	}
	if w.Now < faultsEnd-events.Second {
		w.After(w.Between(10*events.Millisecond, events.Second), "produce", w.produce)
	}
}

// initialize initializes a share partition, as a group's coordinator does. If that broker is killed, the group's next
// coordinator doesn't know whether it worked, and retries.
func (w *world) initialize(k partitionKey) {
	if w.truth[k].initialized {
		return
	}
	b := w.brokers[w.Rand.IntN(brokers)]
	if !b.Dead {
		b.router.Do([]*sharecoord.Operation{{Kind: sharecoord.Initialize, Key: stateKey(k), StartOffset: -1,
			Done: func(a sharecoord.Result) {
				w.Note("broker %d initializes %v: code %d", b.id, k, a.Code)
				w.truth[k].initialized = w.truth[k].initialized || a.Code == 0
			}}})
	}
	w.After(w.Between(events.Second, 3*events.Second), "initialize again", func() { w.initialize(k) })
}

// fault injects a random fault.
func (w *world) fault() {
	if w.Healing {
		return
	}
	switch w.Rand.IntN(4) {
	case 0:
		b := w.brokers[w.Rand.IntN(brokers)]
		if !b.Dead {
			b.crash()
			w.After(w.Between(100*events.Millisecond, 5*events.Second), "restart", b.restart)
		}
	case 1:
		w.move(w.Rand.IntN(dataPartitions), true)
	default:
		w.move(w.Rand.IntN(statePartitions), false)
	}
	w.After(w.Between(50*events.Millisecond, 3*events.Second), "fault", w.fault)
}

// heal ends all faults.
func (w *world) heal() {
	w.Healing = true
	for _, b := range w.brokers {
		if b.Dead {
			b.restart()
		}
	}
	w.elect()
}

// elect gives partitions without a leader a new one.
func (w *world) elect() {
	for n, l := range w.data {
		if w.brokers[l.leader].Dead {
			w.move(n, true)
		}
	}
	for n, l := range w.states {
		if w.brokers[l.leader].Dead {
			w.move(n, false)
		}
	}
}

// move elects another leader for a partition that groups read, or for one of the state topic.
func (w *world) move(partition int, data bool) {
	var up []int
	for _, b := range w.brokers {
		if !b.Dead {
			up = append(up, b.id)
		}
	}
	if len(up) == 0 {
		return
	}
	w.lead(partition, data, up[w.Rand.IntN(len(up))])
}

// lead makes a broker a partition's leader.
func (w *world) lead(partition int, data bool, leader int) {
	w.stats.Elections++
	if data {
		l := w.data[partition]
		l.leader, l.epoch = leader, l.epoch+1
		w.Note("broker %d leads partition %d in epoch %d", leader, partition, l.epoch)
	} else {
		w.states[partition].elect(leader)
		w.Note("broker %d leads state partition %d in epoch %d", leader, partition, w.states[partition].epoch)
	}
	w.propagateLeaders()
}

// propagateLeaders propagates the current leaders to each broker after a delay.
func (w *world) propagateLeaders() {
	for _, b := range w.brokers {
		b.Later(w.Between(0, 300*events.Millisecond), "metadata", b.applyMetadata)
	}
}
