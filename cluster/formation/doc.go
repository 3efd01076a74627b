// Package formation determines the node ID and cluster ID of this process, before the rest of the broker starts:
//
//   - a node with data resumes with the IDs that are stored in its directories;
//   - a new node that discovers a cluster sends join requests until the cluster accepts or rejects it;
//   - a new node with --bootstrap-expect N bootstraps a cluster with other nodes in a two-phase protocol, once it has
//     tried all --join addresses and found no cluster;
//   - a node that has lost its metadata log joins its cluster like a new node, and never bootstraps one;
//   - a node whose data doesn't match the configured cluster ID or node ID does not start.
//
// # Joining
//
// Gossip reports which nodes belong to a cluster. A new node sends its join request to one of them, and after each
// failure to the next. The receiver forwards the request to the controller, and responds with the cluster ID, the node
// ID and the voters. While a new node sees the nodes of two clusters that it may join, it joins neither.
//
// # Bootstrapping
//
// The new nodes that want to bootstrap a cluster are called candidates. They are identified and sorted by the IDs of
// their metadata directories. The first candidate, the proposer, proposes a cluster whose initial voters are the first
// N candidates. Those are the proposal's members. Each candidate promises to support one proposal at a time, and
// persists that promise. Once all members have promised, the proposer decides to form the cluster, persists the
// decision, and sends it to the others. A member that has received the decision is called formed: it knows the cluster
// ID, its node ID and the voters. The proposer becomes formed once it knows that a majority, including itself, has the
// decision.
//
// Apart from the case described below, this never creates two clusters. A node becomes formed only through a proposal
// that all N members had promised to support at the same time, and a member withdraws its promise in only two cases:
//
//   - Another member, such as the proposer, responds that it has no promise for the proposal and will never make one.
//     Either the proposal was never decided, or that member withdrew its promise under the next rule.
//   - The proposer is unreachable, and half of the members, rounded up, permanently reject the proposal. The remaining
//     members are not a majority, so even if they have received the decision, they can never elect a Raft leader.
//
// Proposals are ordered by their ballots. A ballot is a round number and the proposer's directory ID. A node remembers
// the latest ballot that it rejected, so a delayed message cannot make it support a proposal that the others have
// abandoned. Only a cluster with a working majority can accept a join request, so a node whose join request is accepted
// joins that cluster, regardless of its promises.
//
// One case cannot be prevented: among 2N or more candidates, two groups that cannot reach each other can form two
// clusters. So at most 2N-1 nodes may be started with --bootstrap-expect.
//
// # Implementation
//
// The type core is the state machine, without clock, goroutine, I/O or randomness. Formation drives it, and stores its
// state as JSON in the file cluster-formation in the metadata directory. The file is replaced atomically and synced
// before any message that depends on it is sent.
//
// A request is one byte for its Kind, followed by JSON. A response is JSON.
package formation
