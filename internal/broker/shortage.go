package broker

import "time"

// descriptorShortageTime is how long file descriptors count as short after a new connection has found few of them free.
const descriptorShortageTime = 10 * time.Second

// releaseDescriptors closes segment files, so that their descriptors are free for connections.
func (b *Broker) releaseDescriptors() {
	b.fewDescriptorsAt.Store(new(time.Now()))
	b.current.Load().releaseDescriptors()
}

// shortOfResources reports whether the broker needs what an unread response can keep in use: the memory, disk space and
// file descriptors of deleted segments, and a connection's descriptor.
func (b *Broker) shortOfResources() bool {
	live := b.live()
	if live == nil {
		return false
	}
	if at := b.fewDescriptorsAt.Load(); at != nil && time.Since(*at) < descriptorShortageTime {
		return true
	}
	return live.manager.KeepsTooManyFiles() || live.node.ShortOfSpace()
}
