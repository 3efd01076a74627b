// Package sim simulates one broker from one seed. The broker's own handlers, log, partitions and coordinators run with
// simulated clients, network, disk and clock. Package history checks what the clients recorded.
//
// # What is real and what isn't
//
// These components are real:
//   - dirs.Manager and its logs over vfs.Mem, which loses unsynced writes in a crash
//   - replica.Partition with its leader state machine
//   - coord.Runtime with groupcoord.Service, txncoord.Service and the marker queue on top
//   - the handlers, and wire from the request frame to the response frame (package server)
//
// Their time, timers and goroutines come from the simulation (package process). The simulation writes the metadata
// itself, without a controller. Package brokers simulates a cluster.
//
// # Determinism
//
// There is one queue of events, in virtual time. An event runs to its end before the next one begins. Clients and the
// handlers' goroutines are coroutines (iter.Pull), which run only when an event resumes them. Every choice is drawn
// from one generator, so a seed always gives the same run. Result.Hash covers all events and the history. If two runs
// of a seed differ, some code depends on the real time, on randomness, or on map iteration order.
//
// # Faults
//
//   - Connections break. In-flight requests are lost, or arrive later than the client's next request on another
//     connection. Responses are lost.
//   - The broker is killed between any two events, or in the middle of a disk operation.
//   - It loses power, if the run uses fsync durability. Unsynced writes are then lost, torn or partly kept.
//   - Disks fail, or are full for a while.
//   - The wall clock jumps.
//   - Logs are compacted, trimmed, retained and checkpointed at any time. Coordinator loads and syncs take time.
//   - Clients are suspended in the middle of a transaction, and continue after another instance has replaced them.
//
// Before the first fault of its disk, the broker must log no error and no warning of loss. After the last fault, each
// partition must accept records and be readable to its end.
//
// Config.Groups uses different clients: members of a group that read a topic, some with the classic protocol and some
// with the consumer protocol. They join, leave, crash, pause and switch protocols, so the group migrates between the
// protocols. With Config.Streams they are instances of a Kafka Streams application: the coordinator assigns tasks to
// them, and triggers the creation of internal topics. A producer writes the repartition topic in place of the tasks.
// The assignor assigns active and standby tasks, but no warm-up tasks.
//
// Config.Lossy causes power losses without fsync durability. The only requirement then is that no transaction has a
// gap.
//
// # Injected bugs
//
// Faulty injects bugs through the simulation's own code. For each bug, the tests list a seed that detects it.
package sim
