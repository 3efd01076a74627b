// Package disks simulates what operators do to a broker's directories between two startups, from one seed.
//
// It runs the real rules of package dirs, dirs.Manager, and a standalone cluster.Node with its metadata log, over
// vfs.Mem. One goroutine drives them and draws every choice from one generator. Run needs a testing/synctest bubble,
// which provides virtual time.
//
// # What happens
//
// The broker creates and deletes topics, and accepts records from idempotent producers that outlive it. It is stopped,
// killed, or loses power. Before the next startup the operator does one of these:
//
//   - a supported change: adds a disk, changes the order, mounts disks at other paths, moves the metadata to its own
//     disk, makes a backup, restores it, or starts empty, as an in-memory broker does;
//   - a mistake: puts another disk first, sets metadata.log.dir, omits a disk or doesn't mount it, mounts another
//     broker's, or restores only the disk of the metadata;
//   - loses a disk permanently, and accepts that by an unclean election.
//
// # Invariants
//
//   - Starts: a startup without a mistake isn't rejected, and every partition that has records has a leader then. A
//     disk that returns with only deleted topics counts as a mistake.
//   - Topics: a broker that starts has all topics.
//   - Records: a partition with a leader has exactly the acknowledged records, at the acknowledged offsets.
//   - Aside: no directory of an existing topic is renamed to -stray.
//   - Duplicate: no record that is sent once is treated as a duplicate.
//
// Faulty disables a rule. The tests show that the simulation detects each such bug.
package disks
