// Package groupcoord is the group coordinator: classic consumer groups (JoinGroup and SyncGroup), committed offsets,
// and the groups with server-side assignment, which have their own packages (go doc ./groupcoord/modern).
//
// A group belongs to one shard, the partition of __consumer_offsets that its ID hashes to. Shard is the core: a
// coord.Machine without goroutines, clock or I/O. It receives requests and the time, and records the writes and
// responses in a coord.Output. Service is the shell: it finds the shard for a request, looks up topics, and runs the
// shards on a coord.Runtime, which has the clock and the timers.
//
// # What is in the log
//
// The records use Kafka's schemas. Offsets have the key OffsetCommitKey v1 and the value OffsetCommitValue v4 with the
// topic ID (v1 if the client requested its own retention time). Groups have GroupMetadataKey v2 and GroupMetadataValue
// v3, written when the leader's assignment arrives, when the last member has left, and when a client replaces a static
// member. Tombstones delete. Loading skips unknown record types, as Kafka does.
//
// # What is not in the log
//
// Members that have joined but have no assignment yet, member IDs that were issued but not used yet, and groups that
// never completed a join. A new coordinator knows the last generation that had an assignment. Its members continue
// without rejoining, and their session timeouts restart.
//
// # Invariants
//
//   - A group's generation never falls behind one whose assignment was sent to a member, even after a restart: the
//     assignment is committed before any SyncGroup response.
//   - Offsets are returned only once they, and everything written before them, are committed, and only if no other
//     broker can have accepted newer ones before the request arrived (Service.ReadNewest). Other responses that need no
//     write may be stale for the duration of a lease.
//   - A parked JoinGroup or SyncGroup gets exactly one response: when it completes, when a newer request replaces it,
//     or when the shard is unloaded. The member's session timeout is suspended until then. A new member has
//     newMemberJoinTimeoutMillis instead.
//   - Members are kept in the order in which they joined. Nothing depends on the order of a map.
package groupcoord
