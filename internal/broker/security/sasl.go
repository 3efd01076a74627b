package security

import (
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/kbroker/kbroker/internal/auth/oauth"
	"github.com/kbroker/kbroker/internal/auth/sasl"
	"github.com/kbroker/kbroker/internal/config"
)

const (
	mechanismsSetting = "sasl.enabled.mechanisms"
	jaasSetting       = "sasl.jaas.config"
	maxReauthSetting  = "connections.max.reauth.ms"
	maxReceiveSetting = "sasl.server.max.receive.size"
)

// knownMechanisms lists the supported SASL mechanisms.
var knownMechanisms = []string{sasl.PLAIN, sasl.ScramSHA256, sasl.ScramSHA512, oauth.Name}

// saslSettings reads the SASL configuration of one listener.
type saslSettings struct {
	cfg      *config.Config
	listener config.Listener
	// credentials provides the SCRAM credentials.
	credentials sasl.Credentials
	log         *slog.Logger
}

// NewSASLServers returns the SASL server of each listener that requires authentication, by listener name. The servers
// outlive a reset, so they call current for each authentication.
func NewSASLServers(cfg *config.Config, current func() Stored, log *slog.Logger) (map[string]*sasl.Server, error) {
	own, err := newStaticUsers(cfg.Users(), current().Image)
	if err != nil {
		return nil, err
	}
	return saslServersOf(cfg, scramUsers{static: own, current: current}, log)
}

// CheckSASL validates the SASL configuration before anything starts.
func CheckSASL(cfg *config.Config) error {
	_, err := saslServersOf(cfg, nil, slog.New(slog.DiscardHandler))
	return err
}

// saslServersOf creates the SASL servers of all listeners. It returns an error for unsupported settings. Errors contain
// no secrets.
func saslServersOf(cfg *config.Config, c sasl.Credentials, log *slog.Logger) (map[string]*sasl.Server, error) {
	servers := map[string]*sasl.Server{}
	for _, l := range cfg.Listeners {
		if !l.Protocol.SASL() {
			continue
		}
		s, err := saslSettings{cfg: cfg, listener: l, credentials: c, log: log}.server()
		if err != nil {
			return nil, err
		}
		servers[l.Name] = s
	}
	return servers, nil
}

func (l saslSettings) server() (*sasl.Server, error) {
	static := l.cfg.Static
	s := &sasl.Server{
		MaxFrameBytes: static.Int(maxReceiveSetting),
		FailureDelay:  time.Duration(static.Int("connection.failed.authentication.delay.ms")) * time.Millisecond,
		MaxSession:    map[string]time.Duration{},
	}
	if own, set := (config.Layers{Static: static}).Listener(l.listener.Name, maxReceiveSetting); set {
		s.MaxFrameBytes = own
	}
	names, err := l.mechanisms()
	if err != nil {
		return nil, err
	}
	var useless []error
	for _, name := range names {
		m, err := l.mechanism(name)
		if errors.As(err, &unusableMechanismError{}) {
			useless = append(useless, err)
			continue
		}
		if err != nil {
			return nil, err
		}
		s.Mechanisms = append(s.Mechanisms, m)
		if d := l.maxSession(name); d > 0 {
			s.MaxSession[name] = d
		}
	}
	if len(s.Mechanisms) == 0 {
		return nil, useless[0]
	}
	for _, err := range useless {
		l.log.Warn("skipping an unusable SASL mechanism", "listener", l.listener.Name, "reason", err)
	}
	if len(l.cfg.Users()) > 0 && slices.Equal(s.Names(), []string{oauth.Name}) {
		l.log.Warn("users defined with --user can't authenticate: the listener has no password-based SASL mechanism", "listener",
			l.listener.Name)
	}
	return s, nil
}

// mechanisms lists the listener's SASL mechanisms. Kafka's default is GSSAPI only, which isn't supported. kbroker
// instead defaults to the mechanisms for which users or keys are configured.
func (l saslSettings) mechanisms() ([]string, error) {
	layers := config.Layers{Static: l.cfg.Static}
	setting := config.ListenerName(l.listener.Name, mechanismsSetting)
	if !l.cfg.Static.IsSet(setting) {
		setting = mechanismsSetting
	}
	if l.cfg.Static.IsSet(setting) {
		names := config.SplitList(layers.OfListener(l.listener.Name, mechanismsSetting))
		if len(names) == 0 {
			return nil, l.problem(setting, "the mechanism list is empty")
		}
		return names, nil
	}

	var names []string
	hasUsers := len(l.cfg.Users())+len(l.cfg.ImageUsers()) > 0
	for _, name := range knownMechanisms {
		_, hasJAASConfig, err := l.jaas(name)
		if err != nil {
			return nil, err
		}
		servesUsers := hasUsers && name != oauth.Name // OAUTHBEARER has no passwords
		if hasJAASConfig || servesUsers {
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return nil, l.problem(setting, "no SASL mechanism is configured")
	}
	return names, nil
}

// own returns the value of listener.name.LISTENER.MECHANISM.SETTING.
func (l saslSettings) own(mechanism, setting string) (value string, set bool) {
	return l.cfg.Static.Get(l.ownName(mechanism, setting))
}

func (l saslSettings) ownName(mechanism, setting string) string {
	return config.ListenerName(l.listener.Name, strings.ToLower(mechanism)+"."+setting)
}

// inherited returns a setting's value for a mechanism: its own, or else the listener's, or else the broker's.
func (l saslSettings) inherited(mechanism, setting string) string {
	if _, set := l.own(mechanism, setting); set {
		setting = strings.ToLower(mechanism) + "." + setting
	}
	return config.Layers{Static: l.cfg.Static}.OfListener(l.listener.Name, setting)
}

func (l saslSettings) mechanism(name string) (sasl.Mechanism, error) {
	switch name {
	case sasl.PLAIN:
		return l.plain()
	case sasl.ScramSHA256, sasl.ScramSHA512:
		return l.scram(name)
	case oauth.Name:
		return l.oauth(l.log)
	case "GSSAPI":
		return nil, unusableMechanismError{l.problem(mechanismsSetting, "Kerberos (GSSAPI) isn't available")}
	}
	return nil, l.problem(mechanismsSetting, "mechanism %s is not supported", name)
}

// problem describes what is wrong with the listener's mechanisms.
func (l saslSettings) problem(setting, format string, args ...any) error {
	return fmt.Errorf("%s: listener %s uses %s, but %s; choose from %s", setting, l.listener.Name, l.listener.Protocol,
		fmt.Sprintf(format, args...), strings.Join(knownMechanisms, ", "))
}

// maxSession returns how long a session of a mechanism is valid; 0 means no limit.
func (l saslSettings) maxSession(mechanism string) time.Duration {
	return milliseconds(l.inherited(mechanism, maxReauthSetting))
}

// plain creates the PLAIN mechanism with the users from the listener's JAAS entry, the container's environment
// variables and --user.
func (l saslSettings) plain() (sasl.Mechanism, error) {
	entry, found, err := l.jaas(sasl.PLAIN)
	if err != nil {
		return nil, err
	}
	if !found && len(l.cfg.Users())+len(l.cfg.ImageUsers()) == 0 {
		return nil, unusableMechanismError{l.noUsers()}
	}
	if err := l.checkPasswordHandler(sasl.PLAIN); err != nil {
		return nil, err
	}
	users := entry.Users()
	for _, more := range []map[string]config.Secret{l.cfg.ImageUsers(), l.cfg.Users()} {
		for user, password := range more {
			if before, ok := users[user]; ok && before != string(password) {
				l.log.Warn("user is defined more than once with different passwords; --user overrides the container's "+
					"environment variables, which override the JAAS configuration", "user", user, "listener", l.listener.Name)
			}
			users[user] = string(password)
		}
	}
	return sasl.NewPlain(users), nil
}

// scram creates a SCRAM mechanism. Its users are in the cluster's metadata, so the JAAS entry that Kafka requires is
// optional.
func (l saslSettings) scram(name string) (sasl.Mechanism, error) {
	if _, _, err := l.jaas(name); err != nil {
		return nil, err
	}
	if err := l.checkPasswordHandler(name); err != nil {
		return nil, err
	}
	return sasl.NewScram(name, l.credentials), nil
}

// onlyEntry parses a JAAS configuration that must have exactly one entry, for the given login module.
func onlyEntry(value, module string) (sasl.JAAS, error) {
	entries, err := sasl.ParseJAAS(value)
	switch {
	case err != nil:
		return sasl.JAAS{}, err
	case len(entries) != 1:
		return sasl.JAAS{}, fmt.Errorf("expected exactly one login module, found %d in the JAAS configuration", len(entries))
	case entries[0].Module != module:
		return sasl.JAAS{}, errors.New("unsupported login module: Java classes can't be loaded; use " + module)
	}
	return entries[0], nil
}

// milliseconds parses a setting in milliseconds that package config has already validated. It returns 0 if the value is
// empty.
func milliseconds(value string) time.Duration {
	n, _ := strconv.ParseInt(value, 10, 64)
	return time.Duration(min(n, int64(math.MaxInt64/time.Millisecond))) * time.Millisecond
}
