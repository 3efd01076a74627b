package cluster

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/storage/vfs"
)

func TestNode_logs_undecodable_metadata_once_and_without_its_value(t *testing.T) {
	fs, links := vfs.NewMem(vfs.MemOptions{}), metadata.ConfigResource{Type: -16}
	var logged bytes.Buffer
	withLog := func(c *Config) { c.Logger = slog.New(slog.NewTextHandler(&logged, nil)) }
	warnings := func() int { return strings.Count(logged.String(), "cannot decode") }

	n := runNode(t, fs, withLog)
	n.configure(links, "healthy", `{"name":"healthy"}`)
	n.configure(links, "prod", "{secret")
	n.configure(links, "healthy", `{"name":"healthy","paused":true}`)
	n.stop()
	expect.Equal(t, "warnings", warnings(), 1)

	runNode(t, fs, withLog).stop()
	expect.Equal(t, "warnings after a restart", warnings(), 2)
	expect.Equal(t, "whether the value is logged", strings.Contains(logged.String(), "secret"), false)
}
