package testcontainers

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"

	"github.com/kbroker/kbroker/storage/vfs"
)

const (
	// A run's directory has its socket, and a file that it locks before it creates the socket.
	directoryPrefix, socketName, lockName = "kbroker-", "docker.sock", "docker.lock"
	// maxSocketPath is the longest path of a Unix socket that macOS accepts.
	maxSocketPath = 103
)

// listen opens the socket in a new directory, which only this user can enter. The socket may lead to a real engine.
func (s *Server) listen(ctx context.Context) (net.Listener, error) {
	parent := os.TempDir()
	if len(filepath.Join(parent, directoryPrefix+"4294967295", socketName)) > maxSocketPath || !filepath.IsAbs(parent) {
		parent = "/tmp"
	}
	removeDeadSockets(parent)

	directory, err := os.MkdirTemp(parent, directoryPrefix)
	if err != nil {
		return nil, err
	}
	s.socket = filepath.Join(directory, socketName)
	s.lock, _ = vfs.OS().Lock(filepath.Join(directory, lockName)) // where locks fail, no later run gets this one either
	listener, err := new(net.ListenConfig).Listen(ctx, "unix", s.socket)
	if err != nil {
		return nil, errors.Join(err, s.removeSocket())
	}
	return listener, nil
}

func (s *Server) removeSocket() error {
	if s.lock != nil {
		defer s.lock.Close()
	}
	return os.RemoveAll(filepath.Dir(s.socket))
}

// removeDeadSockets removes the directories of this user's runs that were killed. A run that has created its socket
// holds its lock for as long as it lives, so getting that lock proves that it has died.
func removeDeadSockets(parent string) {
	entries, _ := os.ReadDir(parent)
	for _, entry := range entries {
		if !entry.IsDir() || !strings.HasPrefix(entry.Name(), directoryPrefix) || !isOwn(entry) {
			continue
		}
		directory := filepath.Join(parent, entry.Name())
		files, _ := os.ReadDir(directory)
		if len(files) != 2 || files[0].Name() != lockName || files[1].Name() != socketName {
			continue
		}
		if lock, err := vfs.OS().Lock(filepath.Join(directory, lockName)); err == nil {
			_ = os.RemoveAll(directory) // the next run tries again
			_ = lock.Close()
		}
	}
}
