// Package formation determines the node ID and cluster ID of this process, before the rest of the broker starts:
//
//   - a node with data resumes as the node that the data belongs to;
//   - a new node that discovers a cluster sends join requests until it gets a response;
//   - a new node with --bootstrap-expect N bootstraps a cluster with other nodes in a two-phase protocol, once it has
//     tried all --join addresses and found no cluster;
//   - a node that has lost its metadata log joins its cluster like a new node, and never bootstraps one;
//   - a node whose data doesn't match the configured cluster ID or node ID does not start.
//
// Bootstrapping. Candidates are identified and sorted by the IDs of their metadata directories. The first candidate
// proposes a cluster whose initial voters are the first N candidates; these are the proposal's members. Each candidate
// promises to support one proposal at a time, and persists that promise. Once all have promised, the proposer decides,
// persists the decision, and sends it to the others. A node that has the decision is called formed: it knows the
// cluster ID, its node ID and the voters. The proposer becomes formed once it knows that a majority, including itself,
// has the decision.
//
// Apart from the case described below, this never creates two clusters. A node becomes formed only through a proposal
// that all N members had promised to support at the same time, and a member withdraws its promise only
//
//   - when another member, such as the proposer, responds that it has not promised to support the proposal and never
//     will. In that case, either the proposal was never decided, or that member withdrew under the next rule; or
//   - when the proposer is unreachable and half of the members, rounded up, permanently reject the proposal. The
//     proposal can then no longer get a majority, so a node that has already accepted it can never be elected leader.
//
// Proposals are ordered by ballots (round, proposer). A node remembers the latest ballot that it rejected, so a delayed
// message cannot make it support a proposal that the others have abandoned. Only a cluster with a working majority can
// accept a join request, so a node whose join request is accepted joins that cluster, regardless of its promises.
//
// One case cannot be excluded: among 2N or more candidates, two groups that cannot reach each other can form two
// clusters. So at most 2N-1 nodes may be started with --bootstrap-expect.
//
// core is the state machine, without clock, goroutine, I/O or randomness. Formation drives it, and stores its state as
// JSON in the file cluster-formation in the metadata directory. The file is replaced atomically and synced before any
// message that depends on it is sent.
//
// A request is one byte for its Kind, followed by JSON. A response is JSON.
package formation
