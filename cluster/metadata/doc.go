// Package metadata defines the replicated state of a cluster: brokers, topics, partitions with their replicas and
// leaders, configs, features, and the allocated producer IDs.
//
//	Image       the immutable state at one index of the metadata log; unchanged parts are shared between images
//	Record      one entry of the log; a batch of records yields the next Image, and a Delta of what changed
//	Operation   a change requested from the controller: a pure function of the latest image that returns
//	            records, or an APIError with a Kafka error code
//	elections   decides a partition's leader, ISR and ELR after any change; every operation uses it
//	RemoteLog   the segments of a tiered partition that are in the object store, and its log start offset
//
// Nothing here has a goroutine, a clock or I/O. A decision depends only on the image, the operation and Env.
//
// # Formats
//
// Records and images are stored, and sent between brokers: record_codec.go and image_codec.go define the formats.
// Record kinds never change their numbers, and fields never change their order. A record may get more fields at its
// end, written only if they are set, so that older brokers can read the metadata of a cluster that does not use them.
//
// # Elections
//
// A new leader comes from the ISR; if that is empty, from the eligible leader replicas (KIP-966); and from any other
// replica only if unclean.leader.election.enable allows it. A broker reports a lost data directory when it registers,
// before it re-creates any log. It can't lead the affected partitions until it has caught up. Leader epochs and
// partition epochs never decrease.
package metadata
