package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/kbroker/kbroker/internal/base/tlshint"
	"github.com/kbroker/kbroker/internal/cli/connection"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/httpapi"
	"github.com/kbroker/kbroker/internal/kafkaclient"
)

const (
	// dialTimeout limits the time to connect to a broker.
	dialTimeout = 2 * time.Second
	// handshakeTimeout limits the total time of the TLS handshake and SASL authentication.
	handshakeTimeout = 10 * time.Second
)

// access holds the settings with which a command connects to a cluster as a Kafka client.
type access struct {
	// listeners are the listeners that the command's own flags and configuration file define.
	listeners []config.Listener
	// listenersUnknown is set if the user passed the broker's HTTP address but not --listen. The listeners field then
	// holds defaults, which may not match that broker.
	listenersUnknown bool
	// encryptsOwnListener is set if --tls-ca or the client properties ask for TLS, which listeners doesn't reflect.
	encryptsOwnListener bool
	// bootstrap is the first address in the client properties, or "".
	bootstrap string
	// file says where the client properties come from, for errors.
	file string
	// protocol is the security.protocol of the client properties, or nil without them.
	protocol *config.Protocol
	// logins has the settings for each SASL mechanism. It is empty without SASL.
	logins []kafkaclient.Settings
	// isLoginOptional is set if the user is the service's first one, who may not be an administrator. The listeners
	// without SASL are then tried first.
	isLoginOptional bool
	tls             func(host string) *tls.Config
}

// newAccess builds the settings for the Kafka listeners that an HTTP port reports. They come from commandConfig, if
// that file is given, or from the client properties that name this port. Otherwise they come from the flags.
func newAccess(t target, port connection.HTTPPort, commandConfig string) (access, error) {
	a := access{listeners: t.cfg.Listeners, file: "--command-config", tls: port.TLS}
	namesHTTP := !isDefault(t.cfg, "http") || !t.usesConfiguredHTTP()
	a.listenersUnknown = namesHTTP && isDefault(t.cfg, "listen") && !t.isService
	flags := t.clientFlags()
	ofFlags, err := flags.Credentials()
	if err != nil {
		return a, err
	}

	s := kafkaclient.Settings{}
	protocolOfFile, _ := config.ParseProtocol(strings.ToUpper(t.file.Settings().Property("security.protocol")))
	switch {
	case commandConfig != "":
		if s.Properties, err = kafkaclient.ReadProperties(commandConfig); err != nil {
			return a, usageError{fmt.Errorf("--command-config: %w", err)}
		}
		if err := a.use(s, flags.CAFile); err != nil {
			return a, usageError{fmt.Errorf("--command-config: %s: %w", commandConfig, err)}
		}
	case port.IsOfFile:
		a.file = t.file.Path
		s = t.file.Settings()
		s.Credentials = ofFlags
		if brokers, err := kafkaclient.Addresses(s.Property("bootstrap.servers")); err == nil {
			a.bootstrap = brokers[0]
		}
		if err := a.use(s, flags.CAFile); err != nil {
			return a, fmt.Errorf("%s: %w", a.file, err)
		}
	case ofFlags == nil && protocolOfFile.SASL():
		return a, fmt.Errorf("the password in %s goes only to the brokers behind its %s. Set that property to %s, or "+
			"pass the file as --command-config", t.file.Path, kafkaclient.HTTPURLProperty, port.URL)
	default:
		a.encryptsOwnListener = flags.CAFile != "" || protocolOfFile.TLS()
		a.isLoginOptional = t.hasServiceUser
		if ofFlags != nil {
			a.logins, err = kafkaclient.Settings{Credentials: ofFlags}.Logins()
		}
	}
	return a, err
}

// isDefault reports whether a kbroker flag is at its default value.
func isDefault(cfg *config.Config, name string) bool {
	return slices.ContainsFunc(cfg.Effective(false), func(s config.EffectiveSetting) bool {
		return s.Name == name && s.Origin == config.Origin{}.String()
	})
}

// use applies Kafka client properties. Their stores don't apply if caFile, the value of --tls-ca, is given.
func (a *access) use(s kafkaclient.Settings, caFile string) error {
	protocol, known := config.ParseProtocol(strings.ToUpper(s.Property("security.protocol")))
	if !known {
		return fmt.Errorf("invalid security.protocol %q: must be PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL",
			s.Property("security.protocol"))
	}
	a.protocol = &protocol
	if protocol.TLS() && caFile == "" {
		cfg, err := s.TLSOfProperties()
		if err != nil {
			return err
		}
		a.tls = func(string) *tls.Config { return cfg }
	}
	if !protocol.SASL() {
		return nil
	}
	s.Cache = new(kafkaclient.CredentialCache) // one token serves all brokers
	logins, err := s.Logins()
	a.logins = logins
	return err
}

// endpoint is a broker's listener.
type endpoint struct {
	address  string
	protocol config.Protocol
}

// endpoints returns the cluster's listeners that match these settings, starting with the listeners of the broker that
// sent status. The status of a standalone broker doesn't include its Kafka address, so the client properties or the
// command's own --listen provide it.
func (a access) endpoints(status httpapi.ClusterStatus) ([]endpoint, error) {
	var all []endpoint
	for _, own := range []bool{true, false} {
		for _, n := range status.Nodes {
			for _, e := range n.Endpoints {
				if name, address, ok := strings.Cut(e, "://"); ok && own == (n.ID == status.Node) {
					all = append(all, endpoint{address, a.protocolOf(name)})
				}
			}
		}
	}
	if len(all) == 0 && a.bootstrap != "" {
		all = []endpoint{{a.bootstrap, *a.protocol}}
	}
	if len(all) == 0 {
		if a.listenersUnknown {
			return nil, errors.New("the broker doesn't report its Kafka address. Pass that address as --listen HOST:PORT")
		}
		first := a.listeners[0]
		e := endpoint{connection.Reachable(first.Addresses[0]), first.Protocol}
		switch {
		case a.protocol != nil:
			e.protocol = *a.protocol
		case a.encryptsOwnListener && e.protocol.SASL():
			e.protocol = config.SASLSSL
		case a.encryptsOwnListener:
			e.protocol = config.SSL
		}
		all = []endpoint{e}
	}
	// A cluster with TLS and without SASL may have users for HTTP only. Their passwords don't apply to its listeners.
	hasTLS := slices.ContainsFunc(all, func(e endpoint) bool { return e.protocol.TLS() })
	hasSASL := slices.ContainsFunc(all, func(e endpoint) bool { return e.protocol.SASL() })
	if a.protocol == nil && hasTLS && !hasSASL {
		return all, nil
	}

	var usable, others []endpoint
	for _, e := range all {
		if a.canUse(e.protocol) {
			usable = append(usable, e)
		} else {
			others = append(others, e)
		}
	}
	if a.isLoginOptional {
		usable = append(others, usable...)
	}
	switch {
	case len(usable) > 0:
		return usable, nil
	case a.protocol != nil:
		return nil, fmt.Errorf("the cluster has no listener with %s as its security protocol. Set security.protocol=%s in %s",
			a.protocol, all[0].protocol, a.file)
	case len(a.logins) > 0:
		return nil, errors.New("no listener of the cluster uses SASL authentication. Omit --user")
	}
	return nil, errors.New("every listener of the cluster requires authentication. Pass --user or --command-config")
}

// canUse reports whether a listener's security protocol is the requested one. If none was requested, the listener must
// use SASL exactly if there are credentials.
func (a access) canUse(protocol config.Protocol) bool {
	if a.protocol != nil {
		return protocol == *a.protocol
	}
	return protocol.SASL() == (len(a.logins) > 0)
}

// protocolOf returns the security protocol of a listener. If the command's configuration defines the listener, the
// protocol comes from there. Otherwise protocolOf derives the protocol from the listener's name.
func (a access) protocolOf(listener string) config.Protocol {
	for _, l := range a.listeners {
		if l.Name == listener {
			return l.Protocol
		}
	}
	if p, known := config.ParseProtocol(listener); known {
		return p
	}
	if a.protocol != nil {
		return *a.protocol
	}
	return a.listeners[0].Protocol
}

// permanentError wraps an error that isn't retriable.
type permanentError struct{ error }

func (r permanentError) Unwrap() error { return r.error }

// dial tries the endpoints in order, and returns the first connection that it can open and authenticate.
func (a access) dial(ctx context.Context, endpoints []endpoint) (_ net.Conn, err error) {
	for _, e := range endpoints {
		for _, s := range a.settingsFor(e) {
			conn, failure := connect(ctx, s, e.address)
			if failure == nil {
				return conn, nil
			}
			if _, isPermanent := errors.AsType[permanentError](err); !isPermanent {
				err = failure
			}
			if _, isRejected := errors.AsType[*kafkaclient.LoginError](failure); !isRejected {
				break // another mechanism wouldn't help
			}
		}
	}
	return nil, err
}

// settingsFor returns the settings to try at an endpoint, in order.
func (a access) settingsFor(e endpoint) []kafkaclient.Settings {
	all := []kafkaclient.Settings{{}}
	if e.protocol.SASL() {
		all = slices.Clone(a.logins)
	}
	for i := range all {
		all[i].Hints, all[i].DialTimeout = a.hints(), dialTimeout
		if e.protocol.TLS() {
			all[i].TLS = a.tls
		}
	}
	return all
}

func (a access) hints() tlshint.Hints {
	hints := connection.KafkaFlagHints
	if a.protocol != nil {
		hints.Enable = kafkaclient.PropertyHints.Enable + " in " + a.file
		hints.Disable = kafkaclient.PropertyHints.Disable + " in " + a.file
	}
	hints.Trust = "To trust the broker's CA, pass --tls-ca, set ssl.truststore.location in " + a.file + ", or set the " +
		"environment variable SSL_CERT_FILE"
	return hints
}

// connect connects to a listener. Its error is a permanentError, unless the network has failed.
func connect(ctx context.Context, s kafkaclient.Settings, address string) (net.Conn, error) {
	attempt, cancel := context.WithTimeout(ctx, dialTimeout+handshakeTimeout)
	defer cancel()
	conn, err := kafkaclient.Dial(attempt, s, address, reassignClientID, maxResponseBytes)
	if err == nil {
		return conn.Detach(), nil
	}

	if rejection, ok := errors.AsType[*kafkaclient.LoginError](err); ok {
		login := "the login"
		if s.Credentials != nil {
			login = "the credentials of user " + s.Credentials.User
		}
		return nil, permanentError{fmt.Errorf("%s rejected %s: %s (%w)", address, login, rejection.Reason, err)}
	}
	failed, isNetworkError := errors.AsType[*net.OpError](err)
	if isNetworkError && failed.Op == "dial" {
		return nil, err
	}
	if s.TLS == nil && kafkaclient.ServesTLS(ctx, address) {
		return nil, permanentError{s.Hints.Required(address, err)}
	}
	// A broker that shuts down closes the connection.
	isClosed := errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
	if isNetworkError || isClosed || attempt.Err() != nil {
		return nil, fmt.Errorf("cannot connect to the broker at %s: %w", address, err)
	}
	return nil, permanentError{err}
}
