// Package quota computes the throttle times for client quotas: produce and fetch bandwidth, request time, controller
// mutations and connection rate.
//
// A tracker holds the quotas and each client's usage. It has no clock; the time is passed in. Quotas wraps a tracker
// with a lock and a clock. As in Kafka, quotas are enforced per broker (QUOTA-12), so a client may use its full quota
// on every broker. The QUOTA rules are listed in docs/contributing/kafka-rules.md.
//
// For each quota type, the most specific matching entity applies (QUOTA-02), in this order:
//
//	user and client ID    user and default client ID    user
//	default user and client ID    default user and default client ID    default user
//	client ID    default client ID
//
// All clients of a user share that user's quota. A default quota applies to each user or client ID separately.
package quota
