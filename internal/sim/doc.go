// Package sim simulates one broker from one seed. The broker's own handlers, log, partitions and coordinators run
// with simulated clients, network, disk and clock. Package history checks what the clients recorded.
//
// # What is real and what isn't
//
// Real are:
//   - dirs.Manager and its logs over vfs.Mem, which forgets what wasn't synced
//   - replica.Partition with the leader's core
//   - coord.Runtime with groupcoord.Service, txncoord.Service and the marker queue on top
//   - the handlers, and wire from a request's frame to its answer's (package server)
//
// Their time, timers and goroutines come from the simulation (package process). The metadata are written here, without
// a controller. Package brokers simulates a cluster.
//
// # Determinism
//
// There is one queue of events, in virtual time. An event runs to its end before the next one begins. Clients and the
// handlers' goroutines are coroutines (iter.Pull), which run only while an event lets them. Every choice is drawn from
// one generator, so a seed always gives the same run. Result.Hash covers all events and the history. If two runs of a
// seed differ, some code depends on what it must not: the time, randomness, or the order of a map.
//
// # Faults
//
//   - Connections break. Requests under way are lost, or arrive later than the client's next request on another
//     connection. Answers are lost.
//   - The broker is killed between any two events, or in the middle of a disk operation.
//   - It loses power, if acknowledged means synced. Unsynced writes are then lost, torn or partly kept.
//   - Disks fail, or are full for a while.
//   - The wall clock jumps.
//   - Logs are compacted, trimmed, retained and checkpointed at any time. Loads of coordinators and syncs take time.
//   - Clients are suspended in the middle of a transaction, and continue after another one has taken their place.
//
// Config.Groups has other clients: members of a group that read a topic, some with the classic protocol and some with
// the consumer protocol. They come, go, vanish and stand still, and change their protocol, so the group changes its
// own. With Config.Streams they are instances of a Kafka Streams application: the coordinator gives them tasks, and has
// internal topics created. A producer writes the repartition topic in place of the tasks. The assignor gives active and
// standby tasks, no warm-up tasks.
//
// Config.Lossy cuts the power although acknowledged doesn't mean synced. Then the only requirement is that no
// transaction has a hole.
//
// # Mistakes on purpose
//
// Faulty breaks a rule in the simulation's own code. The tests name a seed that finds each mistake.
package sim
