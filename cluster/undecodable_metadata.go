package cluster

import "github.com/kbroker/kbroker/cluster/metadata"

// logUndecodable returns a subscriber that logs each value in the metadata that this version can't decode, once.
func (n *Node) logUndecodable() func(metadata.Delta, *metadata.Image) {
	previous := &metadata.Image{}
	return func(d metadata.Delta, img *metadata.Image) {
		for _, c := range img.NewlyUndecodable(previous, d) {
			n.log.Warn("cannot decode a value in the cluster's metadata, which is kept unchanged. If a later version "+
				"of kbroker wrote it, upgrade this node", "resource_type", c.Resource.Type, "resource", c.Resource.Name,
				"key", c.Key)
		}
		previous = img
	}
}
