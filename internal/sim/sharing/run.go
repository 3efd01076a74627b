package sharing

import (
	"fmt"
	"io"
	"log/slog"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/share"
	"github.com/kbroker/kbroker/internal/sim/clients"
	"github.com/kbroker/kbroker/internal/sim/events"
	"github.com/kbroker/kbroker/internal/sim/history"
	"github.com/kbroker/kbroker/internal/sim/server"
)

const (
	brokers         = 3
	statePartitions = 2
	dataPartitions  = 2
	groups          = 2
	membersPerGroup = 3
	// faultsEnd is the virtual time of the last fault and the last new record. All records must be finished within
	// recoveryTimeout after that.
	faultsEnd       = 20 * events.Second
	recoveryTimeout = 90 * events.Second
)

// Config selects a run.
type Config struct {
	Seed uint64
	// Trace, if set, receives a line for each event.
	Trace  io.Writer
	Faulty Faulty
}

// Faulty lists bugs that the simulation can inject.
type Faulty struct {
	// RespondBeforeStored responds to acknowledgements before the share coordinator has stored them.
	RespondBeforeStored bool
	// KeepOldLeaders makes new leaders read the state under an old epoch, so that earlier leaders aren't fenced.
	KeepOldLeaders bool
	// PruneTooMuch deletes the latest snapshots of the coordinators' log, too.
	PruneTooMuch bool
	// ForgetLocks hands out records that other members hold.
	ForgetLocks bool
	// SilentLogs suppresses the logs' notifications about new records.
	SilentLogs bool
}

// Stats counts what happened in a run.
type Stats struct {
	Records, Deliveries, Redeliveries, Acknowledged, Failed, Crashes, Elections, Prunes, Buried int
}

// Result is the outcome of a run.
type Result = history.Result[Stats]

// world is a run.
type world struct {
	clients.World
	cfg     Config
	log     *slog.Logger
	brokers []*broker
	states  []*stateLog
	data    []*dataLog
	truth   map[partitionKey]*truth
	stats   Stats
	static  *config.Static
	img     *metadata.Image
	conns   map[string]*clients.Conn // by their client IDs
}

// partitionKey names a share partition.
type partitionKey struct{ group, partition int }

func (k partitionKey) String() string {
	return fmt.Sprintf("group %d, partition %d", k.group, k.partition)
}

// topicID is the ID of the topic that groups read.
var topicID = [16]byte{1}

// shared returns the partition's key as package share uses it.
func (k partitionKey) shared() share.Key {
	return share.Key{Topic: topicID, Partition: int32(k.partition)}
}

func groupID(group int) string { return fmt.Sprint("group ", group) }

// keyOf is the inverse of groupID and shared.
func keyOf(group string, partition int32) (k partitionKey) {
	if _, err := fmt.Sscanf(group, "group %d", &k.group); err != nil {
		panic(err)
	}
	k.partition = int(partition)
	return k
}

// Run runs a seed.
func Run(cfg Config) Result {
	w := &world{
		World: clients.World{Queue: events.New(cfg.Seed, 0x5a4e, cfg.Trace), Slow: 5 * events.Millisecond, Loss: 0.01},
		cfg:   cfg, log: slog.New(slog.DiscardHandler), truth: map[partitionKey]*truth{}, conns: map[string]*clients.Conn{},
		static: server.Settings(), img: server.WithTopic(server.NewImage(), "records", topicID, dataPartitions, 0),
	}
	defer w.Stop()
	for range statePartitions {
		w.states = append(w.states, &stateLog{w: w, leader: -1})
	}
	for n := range dataPartitions {
		w.data = append(w.data, &dataLog{leader: n % brokers})
	}
	for id := range brokers {
		b := &broker{w: w, id: id, data: make([]leadership, dataPartitions), states: make([]leadership, statePartitions)}
		w.brokers = append(w.brokers, b)
		b.start()
	}
	for n, l := range w.states {
		l.elect(n)
	}
	w.propagateLeaders()
	for g := range groups {
		for p := range dataPartitions {
			k := partitionKey{g, p}
			w.truth[k] = newTruth(w, k)
			w.initialize(k)
		}
		for n := range membersPerGroup {
			m := &member{w: w, group: groupID(g), name: fmt.Sprintf("member %d/%d", g, n)}
			w.After(w.Between(0, events.Second), "member begins", m.fetch)
		}
	}
	w.produce()
	w.After(w.Between(events.Second, 3*events.Second), "fault", w.fault)
	w.At(faultsEnd, "the last fault is over", w.heal)
	for w.Step(faultsEnd+recoveryTimeout) && len(w.Violations) == 0 {
		if w.Healing && w.Ran%100 == 0 && w.finished() {
			break
		}
	}
	w.check()
	return Result{Violations: w.Violations, Stats: w.stats, Hash: w.Hash}
}

// finished reports whether every record is finished.
func (w *world) finished() bool {
	for k, t := range w.truth {
		if t.finished < w.data[k.partition].end {
			return false
		}
	}
	return true
}
