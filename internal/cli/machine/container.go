package machine

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/auth/sasl"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/kafkaclient"
)

// ErrTLS is the error for TLS settings in a Container. They name files, and a container's broker has no TLS listener.
var ErrTLS = errors.New("TLS isn't supported in a container that kbroker serves")

var errNotCopied = errors.New("the test has copied no such file to the container")

// ExitUnsupported is the exit code of a tool in a Container that lacks a command or an option. As the real tool may
// have it, the caller must be able to tell this from a failure.
const ExitUnsupported = 127

// Container is a container that exists only in this process.
type Container struct {
	// Read returns the content of a file, given its absolute path.
	Read func(name string) ([]byte, error)
	// Directory is the working directory.
	Directory string
	Variables map[string]string
	// Resolve returns the HOST:PORT at which this process reaches the listener that has an address in the container.
	Resolve func(address string) (string, error)
	// ZooKeeperBrokerPort is the port that a tool uses in place of that of --zookeeper. It is "" unless the tools of
	// the container's Kafka release have that option.
	ZooKeeperBrokerPort string
}

// ReadFile implements Machine.
func (c *Container) ReadFile(name string) ([]byte, error) {
	absolute := path.Clean(name)
	if !path.IsAbs(name) {
		absolute = path.Join("/", c.Directory, name)
	}
	content, err := c.Read(absolute)
	if err != nil {
		return nil, &fs.PathError{Op: "open", Path: name, Err: errNotCopied}
	}
	return content, nil
}

// ReadText implements Machine.
func (c *Container) ReadText(name string, limit int64) (string, error) {
	content, err := c.ReadFile(name)
	if err != nil {
		return "", err
	}
	if int64(len(content)) > limit {
		return "", fmt.Errorf("%s is larger than %d MiB", name, limit>>20)
	}
	return text.Decode(content)
}

// ReadSettings implements Machine.
func (c *Container) ReadSettings(name string) (map[string]string, error) {
	content, err := c.ReadFile(name)
	if err != nil {
		return nil, err
	}
	decoded, err := text.Decode(content)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	list, err := text.ParseProperties(decoded)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}

	properties := map[string]string{}
	for _, p := range list {
		properties[p.Key] = p.Value
	}
	return properties, nil
}

// ReadProperties implements Machine. It rejects config providers, because they read the host's files.
func (c *Container) ReadProperties(name string) (map[string]string, error) {
	properties, err := c.ReadSettings(name)
	if properties["config.providers"] != "" {
		return nil, fmt.Errorf("%s: config.providers isn't supported in a container that kbroker serves", name)
	}
	return properties, err
}

// Getenv implements Machine.
func (c *Container) Getenv(name string) string { return c.Variables[name] }

// Connect implements Machine. All of the client's connections go to one of the container's listeners, whichever
// address the broker advertises.
func (c *Container) Connect(ctx context.Context, s kafkaclient.Settings, opts ...kgo.Opt) (*kgo.Client, error) {
	if s.TLS != nil || strings.HasSuffix(strings.ToUpper(s.Property("security.protocol")), "SSL") {
		return nil, ErrTLS
	}
	// The other mechanisms get their credentials from files, variables and servers of the host.
	withPassword := []string{"", sasl.PLAIN, sasl.ScramSHA256, sasl.ScramSHA512}
	if mechanism := s.Property("sasl.mechanism"); !slices.Contains(withPassword, strings.ToUpper(mechanism)) {
		return nil, fmt.Errorf("sasl.mechanism %s isn't supported in a container that kbroker serves", mechanism)
	}

	listener, err := c.Resolve(s.Brokers[0])
	if err != nil {
		return nil, err
	}
	s.Brokers = []string{listener}
	onlyListener := kgo.Dialer(func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, listener)
	})
	return kafkaclient.New(ctx, s, append(slices.Clone(opts), onlyListener)...)
}

// URL implements Machine. It keeps only the credentials and the path, so that a list can't hide a second address.
func (c *Container) URL(given string) (string, error) {
	if !strings.Contains(given, "://") {
		given = "http://" + given
	}
	u, err := url.Parse(given)
	if err != nil || u.Scheme != "http" || strings.Contains(given, ",") {
		return "", errors.New("in a container that kbroker serves, a URL must be one http://HOST:PORT")
	}
	listener, err := c.Resolve(u.Host)
	if err != nil {
		return "", err
	}
	return (&url.URL{Scheme: "http", User: u.User, Host: listener, Path: u.Path}).String(), nil
}
