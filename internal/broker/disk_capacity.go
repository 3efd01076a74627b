package broker

import (
	"github.com/kbroker/kbroker/handlers"
	"github.com/kbroker/kbroker/internal/httpapi"
	"github.com/kbroker/kbroker/storage/vfs"
)

// capacityOf returns the usage of the file system that a data directory is on.
func (s *state) capacityOf(d handlers.LogDir) httpapi.Capacity {
	c := httpapi.Capacity{Name: d.Path, TotalBytes: d.TotalBytes, FreeBytes: d.FreeBytes, Failed: d.Err != nil}
	if !c.Failed {
		inodes := vfs.InodesOf(s.fs, d.Path)
		c.TotalInodes, c.FreeInodes = inodes.Total, inodes.Free
	}
	return c
}
