package groups

import "math"

// LinkGeneration is the generation of a cluster link's OffsetCommit. It makes the coordinator accept the commit even if
// the group has members, provided that none of them subscribes to the request's topics. Like all negative generations,
// it means "not a member" to an older coordinator.
const LinkGeneration = math.MinInt32 + 1

// LinkClientID is the client ID of the requests that a cluster link sends to the brokers of its own cluster.
const LinkClientID = "follow"
