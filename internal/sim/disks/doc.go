// Package disks simulates what operators do to a broker's directories between two starts, from one seed.
//
// Real are the rules of package dirs, dirs.Manager, and cluster.Node alone with its metadata log, over vfs.Mem. One
// goroutine drives them and draws every choice from one generator. Run needs a testing/synctest bubble, which has the
// time.
//
// # What happens
//
// The broker makes and deletes topics, and takes records from idempotent producers that outlive it. It is stopped,
// killed, or loses power. Before the next start the operator does one of these:
//
//   - what is allowed: adds a disk, changes the order, mounts disks at other paths, moves the metadata to a disk of
//     their own, makes a backup, restores it, or begins with nothing, as a broker in memory does;
//   - a mistake: puts another disk first, sets metadata.log.dir, leaves a disk out or doesn't mount it, mounts another
//     broker's, or restores only the disk of the metadata;
//   - loses a disk for good, and accepts that by an unclean election.
//
// # Invariants
//
//   - Starts: a start without a mistake isn't refused, and every partition that has records has a leader then. A
//     disk that is back with nothing but deleted topics counts as a mistake.
//   - Topics: a broker that starts has all topics.
//   - Records: a partition with a leader has exactly the acknowledged records, at the acknowledged offsets.
//   - Aside: no folder of an existing topic is set aside.
//   - Duplicate: no record that is sent once is taken for a duplicate.
//
// Faulty takes a rule away. The tests show that seeds find each of these mistakes.
package disks
