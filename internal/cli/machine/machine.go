// Package machine is where Kafka's tools and rpk get their files, variables and connections from. A tool normally runs
// on the [Host]. Under "kbroker exec --testcontainers" it runs for a [Container], and must reach nothing of the host.
package machine

import (
	"context"
	"os"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/kafkaclient"
)

// Machine is what a tool sees besides its arguments and standard streams.
type Machine interface {
	// ReadFile returns a file's content.
	ReadFile(name string) ([]byte, error)
	// ReadText returns the text of a file of at most limit bytes.
	ReadText(name string, limit int64) (string, error)
	// ReadSettings reads a properties file as it is written.
	ReadSettings(name string) (map[string]string, error)
	// ReadProperties reads a client's properties file, which may use config providers.
	ReadProperties(name string) (map[string]string, error)
	// Getenv returns an environment variable, or "".
	Getenv(name string) string
	// Connect creates a Kafka client, and returns once a broker has responded.
	Connect(ctx context.Context, s kafkaclient.Settings, opts ...kgo.Opt) (*kgo.Client, error)
	// URL returns the URL at which this process reaches an HTTP server that the user has named.
	URL(given string) (string, error)
}

// Host is the machine that the process runs on.
type Host struct{}

// ReadFile implements Machine.
func (Host) ReadFile(name string) ([]byte, error) { return os.ReadFile(name) }

// ReadText implements Machine.
func (Host) ReadText(name string, limit int64) (string, error) {
	return kafkaclient.ReadText(name, limit)
}

// ReadSettings implements Machine.
func (Host) ReadSettings(name string) (map[string]string, error) {
	return kafkaclient.ReadSettings(name)
}

// ReadProperties implements Machine.
func (Host) ReadProperties(name string) (map[string]string, error) {
	return kafkaclient.ReadProperties(name)
}

// Getenv implements Machine.
func (Host) Getenv(name string) string { return os.Getenv(name) }

// Connect implements Machine.
func (Host) Connect(ctx context.Context, s kafkaclient.Settings, opts ...kgo.Opt) (*kgo.Client, error) {
	return kafkaclient.New(ctx, s, opts...)
}

// URL implements Machine.
func (Host) URL(given string) (string, error) { return given, nil }

// IsHost reports whether m is the host. Only then may a tool use the file system or the network directly.
func IsHost(m Machine) bool { return m == Host{} }

// UnsupportedCode returns the exit code for a command or an option that a tool doesn't have.
func UnsupportedCode(m Machine) int {
	if IsHost(m) {
		return 1
	}
	return ExitUnsupported
}
