package broker

import (
	"net/http"

	"github.com/kbroker/kbroker/storage/vfs"
)

// HTTPHandler returns the handler of the HTTP port, which exists even if the port is disabled.
func (b *Broker) HTTPHandler() http.Handler { return b.http.Handler() }

// SetDiskFault sets a fault on the file system that holds the records of a broker in an in-process cluster.
func (b *Broker) SetDiskFault(f vfs.Fault) { b.options.Memory.records.SetFault(f) }

// SetMetadataFault is like SetDiskFault, for the file system that holds the metadata log.
func (b *Broker) SetMetadataFault(f vfs.Fault) { b.current.Load().metadataFS.(*vfs.Mem).SetFault(f) }
