package main

import (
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
	"github.com/kbroker/kbroker/internal/auth/tlskeys"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/httpapi"
	"github.com/kbroker/kbroker/internal/kafkaclient"
)

const (
	// connectTime bounds how long it takes to reach a broker.
	connectTime = 2 * time.Second
	// enterTime bounds how long the TLS handshake and the login take together.
	enterTime = 10 * time.Second
)

// access is how a command connects to a cluster as a client of Kafka.
type access struct {
	// listeners are those of the command's own settings.
	listeners []config.Listener
	// elsewhere says that the broker's HTTP address was given, but not its listener: listeners may be another broker's.
	elsewhere bool
	// protocol is how the file of --command-config says to connect; nil without one.
	protocol *config.Protocol
	login    *sasl.Password // nil without one
	tls      func(address string) *tls.Config
}

// newAccess uses the settings of Kafka's clients in a file, or else the first user of --user and --user-file.
func newAccess(cfg *config.Config, file string) (access, error) {
	a := access{listeners: cfg.Listeners, elsewhere: isDefault(cfg, "listen") && !isDefault(cfg, "http"),
		tls: func(address string) *tls.Config { return askingTLS(cfg, address) }}
	if file != "" {
		if err := a.read(file); err != nil {
			return a, usageError{fmt.Errorf("command-config: %w", err)}
		}
		return a, nil
	}
	if user, password := cfg.FirstUser(); user != "" {
		a.login = &sasl.Password{Mechanisms: []string{sasl.ScramSHA256, sasl.ScramSHA512}, User: user,
			Password: string(password)}
	}
	return a, nil
}

// isDefault reports whether one of the program's own settings has its default.
func isDefault(cfg *config.Config, name string) bool {
	return slices.ContainsFunc(cfg.Effective(false), func(s config.EffectiveSetting) bool {
		return s.Name == name && s.Origin == config.Origin{}.String()
	})
}

// read reads the settings of Kafka's clients. Those that have nothing to do with access don't count.
func (a *access) read(file string) error {
	values, err := kafkaclient.ReadProperties(file)
	if err != nil {
		return err
	}
	if err := a.use(kafkaclient.Settings{Properties: values}); err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}
	return nil
}

// use takes the properties of Kafka's clients.
func (a *access) use(s kafkaclient.Settings) error {
	protocol, known := config.ParseProtocol(strings.ToUpper(s.Property("security.protocol")))
	if !known {
		return fmt.Errorf("security.protocol: %q is not allowed (allowed: PLAINTEXT, SSL, SASL_PLAINTEXT, SASL_SSL)",
			s.Property("security.protocol"))
	}
	a.protocol = &protocol
	if protocol.TLS() {
		cfg, err := tlskeys.Client(s.Property)
		if err != nil {
			return err
		}
		a.tls = func(address string) *tls.Config {
			own := cfg.Clone()
			own.ServerName, _, _ = net.SplitHostPort(address)
			return own
		}
	}
	if !protocol.SASL() {
		return nil
	}
	login, err := s.Password()
	a.login = &login
	return err
}

// endpoint is where a broker's clients connect.
type endpoint struct {
	address  string
	protocol config.Protocol
}

// endpoints returns where the cluster can be reached in this way, first the broker that reported the status. A broker
// without a cluster doesn't report its address, so the command's own listener counts then.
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
	if len(all) == 0 {
		if a.elsewhere {
			return nil, errors.New("the broker doesn't say where clients connect to it (allowed: --listen with its HOST:PORT)")
		}
		first := a.listeners[0]
		e := endpoint{reachable(first.Addresses[0]), first.Protocol}
		if a.protocol != nil {
			e.protocol = *a.protocol
		}
		all = []endpoint{e}
	}
	var usable []endpoint
	for _, e := range all {
		if a.protocol != nil && e.protocol == *a.protocol || a.protocol == nil && e.protocol.SASL() == (a.login != nil) {
			usable = append(usable, e)
		}
	}
	switch {
	case len(usable) > 0:
		return usable, nil
	case a.protocol != nil:
		return nil, fmt.Errorf("the cluster has no listener with %s, as --command-config says (allowed: %s)", a.protocol,
			all[0].protocol)
	case a.login != nil:
		return nil, errors.New("no listener of the cluster asks for a login (allowed: without --user)")
	}
	return nil, errors.New("every listener of the cluster asks for a login (allowed: --user or --command-config)")
}

// protocolOf returns the protocol of a listener: as this command's settings have it, or else as its name says.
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

// refusal is an error that another attempt would meet again.
type refusal struct{ error }

func (r refusal) Unwrap() error { return r.error }

// dialer returns a function that connects to any of the endpoints, and logs in.
func (a access) dialer(endpoints []endpoint) func(context.Context, int32) (net.Conn, error) {
	return func(ctx context.Context, _ int32) (_ net.Conn, err error) {
		for _, e := range endpoints {
			mechanisms := []string{""}
			if e.protocol.SASL() {
				mechanisms = a.login.Mechanisms
			}
			for _, m := range mechanisms {
				conn, problem := a.connect(ctx, e, m)
				if problem == nil {
					return conn, nil
				}
				if _, refused := errors.AsType[refusal](err); !refused {
					err = problem
				}
			}
		}
		return nil, err
	}
}

// connect connects to an endpoint. mechanism is the one to log in with; empty for none.
func (a access) connect(ctx context.Context, e endpoint, mechanism string) (net.Conn, error) {
	conn, err := (&net.Dialer{Timeout: connectTime}).DialContext(ctx, "tcp", e.address)
	if err != nil {
		return nil, err
	}
	err = conn.SetDeadline(time.Now().Add(enterTime))
	if err == nil && e.protocol.TLS() {
		session := tls.Client(conn, a.tls(e.address))
		if err = session.HandshakeContext(ctx); err != nil {
			err = fmt.Errorf("TLS with %s: %w", e.address, err)
		}
		if _, unknown := errors.AsType[*tls.CertificateVerificationError](err); unknown {
			err = refusal{fmt.Errorf("%w (allowed: its authority in ssl.truststore.location of --command-config, or in the "+
				"file that SSL_CERT_FILE names)", err)}
		}
		conn = session
	}
	if err == nil && mechanism != "" {
		err = logIn(conn, *a.login, mechanism)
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

// logIn logs a client in.
func logIn(conn net.Conn, p sasl.Password, mechanism string) error {
	begin := kmsg.NewPtrSASLHandshakeRequest()
	begin.Version, begin.Mechanism = 1, mechanism
	answer, err := exchange(conn, spreadClient, begin)
	if err != nil {
		return err
	}
	if h := answer.(*kmsg.SASLHandshakeResponse); h.ErrorCode != 0 {
		return refusal{fmt.Errorf("%s has no %s, only %s (allowed: --command-config with that)", conn.RemoteAddr(), mechanism,
			strings.Join(h.SupportedMechanisms, ", "))}
	}
	next := p.Begin(mechanism)
	var said []byte
	for {
		token, err := next(said)
		if err != nil {
			return refusal{fmt.Errorf("%s doesn't know the user %s: %w", conn.RemoteAddr(), p.User, err)}
		}
		if len(token) == 0 {
			return nil
		}
		request := kmsg.NewPtrSASLAuthenticateRequest()
		request.Version, request.SASLAuthBytes = 1, token // version 2 has another header
		answer, err := exchange(conn, spreadClient, request)
		if err != nil {
			return err
		}
		r := answer.(*kmsg.SASLAuthenticateResponse)
		if r.ErrorCode != 0 {
			why := kerr.ErrorForCode(r.ErrorCode).Error()
			if r.ErrorMessage != nil {
				why = *r.ErrorMessage
			}
			return refusal{fmt.Errorf("%s refuses the user %s: %s", conn.RemoteAddr(), p.User, why)}
		}
		said = r.SASLAuthBytes
	}
}
