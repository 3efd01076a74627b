package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/auth/sasl"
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
	protocol    *config.Protocol
	credentials *sasl.Password // nil without SASL
	tls         func(host string) *tls.Config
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
		a.credentials = ofFlags
		a.encryptsOwnListener = flags.CAFile != "" || protocolOfFile.TLS()
	}
	return a, nil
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
		a.tls = func(host string) *tls.Config { return kafkaclient.TLSForHost(cfg, host) }
	}
	if !protocol.SASL() {
		return nil
	}
	login, err := s.Password()
	a.credentials = &login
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

	var usable []endpoint
	for _, e := range all {
		if a.canUse(e.protocol) {
			usable = append(usable, e)
		}
	}
	switch {
	case len(usable) > 0:
		return usable, nil
	case a.protocol != nil:
		return nil, fmt.Errorf("the cluster has no listener with %s as its security protocol. Set security.protocol=%s in %s",
			a.protocol, all[0].protocol, a.file)
	case a.credentials != nil:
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
	return protocol.SASL() == (a.credentials != nil)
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

// dialer returns a function that tries the endpoints in order, and returns the first connection that it can open and
// authenticate.
func (a access) dialer(endpoints []endpoint) func(context.Context, int32) (net.Conn, error) {
	return func(ctx context.Context, _ int32) (_ net.Conn, err error) {
		for _, e := range endpoints {
			mechanisms := []string{""}
			if e.protocol.SASL() {
				mechanisms = a.credentials.Mechanisms
			}
			for _, m := range mechanisms {
				conn, connectErr := a.connect(ctx, e, m)
				if connectErr == nil {
					return conn, nil
				}
				if _, rejected := errors.AsType[permanentError](err); !rejected {
					err = connectErr
				}
			}
		}
		return nil, err
	}
}

// connect connects to an endpoint. mechanism is the SASL mechanism, or empty for none.
func (a access) connect(ctx context.Context, e endpoint, mechanism string) (net.Conn, error) {
	conn, err := (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, "tcp", e.address)
	if err != nil {
		return nil, err
	}
	err = conn.SetDeadline(time.Now().Add(handshakeTimeout))
	if err == nil && e.protocol.TLS() {
		host, _, _ := net.SplitHostPort(e.address)
		session := tls.Client(conn, a.tls(host))
		if err = session.HandshakeContext(ctx); err != nil {
			err = a.handshakeError(e.address, err)
		}
		conn = session
	}
	if err == nil && mechanism != "" {
		if err = a.authenticate(conn, mechanism); err != nil {
			err = a.authenticationError(ctx, e, err)
		}
	}
	if err == nil {
		err = conn.SetDeadline(time.Time{})
	}
	if err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}

// handshakeError explains a failed TLS handshake.
func (a access) handshakeError(address string, cause error) error {
	hints := connection.KafkaFlagHints
	if a.protocol != nil {
		hints.Disable = kafkaclient.PropertyHints.Disable + " in " + a.file
	}
	hints.Trust = "To trust the broker's CA, pass --tls-ca, set ssl.truststore.location in " + a.file + ", or set the " +
		"environment variable SSL_CERT_FILE"
	err := cmp.Or(hints.Handshake(address, cause), fmt.Errorf("TLS handshake with %s failed: %w", address, cause))
	// Other failures are retried, because a broker that shuts down closes the connection too.
	if _, untrusted := errors.AsType[*tls.CertificateVerificationError](cause); untrusted {
		return permanentError{err}
	}
	return err
}

// authenticationError explains an authentication that has failed because the listener requires TLS.
func (a access) authenticationError(ctx context.Context, e endpoint, cause error) error {
	_, isRejected := errors.AsType[permanentError](cause)
	if isRejected || e.protocol.TLS() || !kafkaclient.ServesTLS(ctx, e.address) {
		return cause
	}
	hints := connection.KafkaFlagHints
	if a.protocol != nil {
		hints.Enable = kafkaclient.PropertyHints.Enable + " in " + a.file
	}
	return permanentError{hints.Required(e.address, cause)}
}

// authenticate performs SASL authentication.
func (a access) authenticate(conn net.Conn, mechanism string) error {
	p := *a.credentials
	handshake := kmsg.NewPtrSASLHandshakeRequest()
	handshake.Version, handshake.Mechanism = 1, mechanism
	response, err := exchange(conn, reassignClientID, handshake)
	if err != nil {
		return err
	}
	if h := response.(*kmsg.SASLHandshakeResponse); h.ErrorCode != 0 {
		return permanentError{fmt.Errorf("the broker at %s doesn't support the SASL mechanism %s. Set sasl.mechanism in "+
			"%s to one of: %s", conn.RemoteAddr(), mechanism, a.file, strings.Join(h.SupportedMechanisms, ", "))}
	}
	next := p.Begin(mechanism)
	var challenge []byte
	for {
		token, err := next(challenge)
		if err != nil {
			return permanentError{fmt.Errorf("cannot authenticate with %s as user %s: %w", conn.RemoteAddr(), p.User, err)}
		}
		if len(token) == 0 {
			return nil
		}
		request := kmsg.NewPtrSASLAuthenticateRequest()
		// Use version 1, because version 2 has a flexible response header, which exchange can't read.
		request.Version, request.SASLAuthBytes = 1, token
		response, err := exchange(conn, reassignClientID, request)
		if err != nil {
			return err
		}
		r := response.(*kmsg.SASLAuthenticateResponse)
		if r.ErrorCode != 0 {
			reason := kerr.ErrorForCode(r.ErrorCode).Error()
			if r.ErrorMessage != nil {
				reason = *r.ErrorMessage
			}
			return permanentError{fmt.Errorf("%s rejected the credentials of user %s: %s", conn.RemoteAddr(), p.User, reason)}
		}
		challenge = r.SASLAuthBytes
	}
}
