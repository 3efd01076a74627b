// Package formation determines which node of which cluster this process is, before the rest of the broker starts:
//
//   - a node with data resumes as the node that the data belongs to;
//   - a new node that discovers a cluster requests to join it, until it gets a response;
//   - a new node with --bootstrap-expect N bootstraps a cluster with others in two phases, once it has tried all --join
//     addresses and found no cluster;
//   - a node that has lost its metadata log joins its cluster like a new one, and never bootstraps one;
//   - a node whose data belongs to another cluster or node ID than the configured one does not start.
//
// Bootstrapping. Candidates are identified and sorted by the IDs of their metadata directories. The first one proposes
// the first N as the voters of the new cluster, its founders. Each candidate promises to one proposal at a time and
// stores that promise on disk. Once all have promised, the proposer decides, stores the decision, and sends it to the
// others. Each of them is then formed: it knows the cluster ID, its node ID and the voters. The proposer is formed once
// it knows that a majority is, including itself.
//
// This never creates two clusters. A node is formed only by a proposal to which all N members had promised at the same
// time, and a member drops its promise only
//
//   - when another member, such as the proposer, responds that it has not promised to the proposal and never will. Then
//     the proposal was never decided, or the next rule released that member; or
//   - when the proposer is gone and half of the members, rounded up, permanently reject the proposal. Then it can no
//     longer get a majority, and a node that was formed by it will never lead anything.
//
// Proposals are ordered by ballots (round, proposer). A node remembers the latest ballot that it rejected, so a delayed
// message cannot make it promise to a proposal that others have abandoned. A cluster that responds to a join request
// has a majority, so a node accepts that response whatever it has promised.
//
// One case cannot be excluded: among 2N or more candidates, two groups that cannot reach each other can form two
// clusters. So at most 2N-1 nodes may be started with --bootstrap-expect.
//
// core is the state machine, without clock, goroutine, I/O or randomness. Formation is its shell. It stores the core's
// state as JSON in the file cluster-formation in the metadata directory. The file is replaced atomically and synced
// before any message that depends on it is sent.
//
// A request is one byte for its Kind, followed by JSON. A response is JSON.
package formation
