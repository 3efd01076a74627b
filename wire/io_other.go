//go:build !linux || portable

package wire

// The build tag portable selects this file on Linux too, so that make test-portable can test it.

// attachSocket does nothing: connections are read and written through net.Conn.
func (c *Conn) attachSocket() {}

func (c *Conn) write(b *responseBatch, _ bool) (done bool, err error) { return true, c.writePlain(b) }

// peerDisconnected returns false, so a connection whose reader is paused ends only once the reader resumes.
func (c *Conn) peerDisconnected() bool { return false }

// deliveredBytes returns 0, so only a completed write shows that the peer reads.
func (c *Conn) deliveredBytes() int64 { return 0 }

func (c *Conn) hasUnreadInput() bool { return false }

// awaitSendSpace returns immediately, so the write itself waits for the peer.
func (c *Conn) awaitSendSpace() error { return nil }

// sendSpace returns 0, so all writes are small enough to show a slow peer's progress.
func (c *Conn) sendSpace() int { return 0 }
