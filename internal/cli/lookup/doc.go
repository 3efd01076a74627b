// Package lookup has the queries that the client commands share: groups, offsets, open transactions, batch limits and
// the local registry.
//
// It is separate from kafkaclient, which the broker imports, so that users of kbrokertest don't compile kadm.
package lookup
