// Package quota computes how long clients are throttled for their usage: bytes, the broker's time, changes of the
// cluster's metadata, new connections.
//
// A book is the core: it knows the quotas and what each client has used, and is given the time. Quotas is a book for
// many goroutines, with a clock. Quotas hold on each broker by itself (QUOTA-12): a client may use as much on the next
// one.
//
// Of the quotas for one kind of use, the most particular one holds (QUOTA-02):
//
//	user and client ID    user and any client ID    user
//	any user and client ID    any user and any client ID    any user
//	client ID    any client ID
//
// Where a quota is for a user, all clients of that user share it; "any" means that each one has as much for itself.
package quota
