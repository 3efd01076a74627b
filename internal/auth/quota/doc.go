// Package quota says how long clients have to pause because of what they have used: bytes, the broker's time, changes
// of the cluster's metadata, new connections.
//
// A book is the core: it knows the quotas and what each client has used, and is told the time. Quotas is a book for
// many goroutines, with a clock. Quotas hold on each broker by itself (QUOTA-12): a client may use as much on the next
// one.
//
// Of the quotas for one kind of use, the most particular one holds (QUOTA-02):
//
//	user and client id    user and any client id    user
//	any user and client id    any user and any client id    any user
//	client id    any client id
//
// Where a quota is for a user, all clients of that user share it; "any" means that each one has as much for itself.
package quota
