//go:build !portable

package wire

// directIO is true if the server can see the state of its sockets, and returns a buffer whenever it waits for input.
const directIO = true
