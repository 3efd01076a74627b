package security

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"strings"
	"time"

	"github.com/kbroker/kbroker/internal/auth/oauth"
	"github.com/kbroker/kbroker/internal/auth/sasl"
	"github.com/kbroker/kbroker/internal/auth/tlskeys"
	"github.com/kbroker/kbroker/internal/config"
)

const (
	callbackSetting = "sasl.server.callback.handler.class"
	jwksSetting     = config.JWKSURL
	audienceSetting = "sasl.oauthbearer.expected.audience"
	issuerSetting   = "sasl.oauthbearer.expected.issuer"
)

// Class names of Kafka's server callback handlers for OAUTHBEARER. One handler validates signatures, and has both a
// current and an older name. The other accepts unsigned tokens.
var (
	signedHandlers = []string{"org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler",
		"org.apache.kafka.common.security.oauthbearer.secured.OAuthBearerValidatorCallbackHandler"}
	unsignedHandler = "org.apache.kafka.common.security.oauthbearer.internals.unsecured." +
		"OAuthBearerUnsecuredValidatorCallbackHandler"
)

// oauth creates the OAUTHBEARER mechanism. Signatures are verified if the configuration specifies the OAuth provider's
// keys, or names Kafka's validating callback handler.
func (l saslSettings) oauth(log *slog.Logger) (sasl.Mechanism, error) {
	entry, _, err := l.jaas(oauth.Name)
	if err != nil {
		return nil, err
	}
	if err := l.checkTokenValidator(); err != nil {
		return nil, err
	}
	handler, _ := l.own(oauth.Name, callbackSetting)
	signed := l.jwksURL() != ""
	switch {
	case handler == "" || handler == unsignedHandler:
	case handler == signedHandlers[0] || handler == signedHandlers[1]:
		signed = true
	default:
		return nil, fmt.Errorf("%s: custom callback handlers are not supported, because Java classes can't be loaded; use %s",
			l.ownName(oauth.Name, callbackSetting),
			signedHandlers[0])
	}
	if signed {
		return l.signedTokens(entry, log)
	}
	if handler != unsignedHandler {
		if err := l.checkEmptyJWKSURL(); err != nil {
			return nil, err
		}
	}
	log.Warn("OAUTHBEARER accepts unsigned tokens: anyone can authenticate as any user", "listener", l.listener.Name,
		"instead", "set "+jwksSetting)
	return unsignedTokens(entry.Options)
}

// jwksURL returns the URL of the provider's keys. Unlike with other settings, an empty value doesn't override the
// listener's or the broker's: a template's unset variable would otherwise let unsigned tokens in.
func (l saslSettings) jwksURL() string {
	layers := config.Layers{Static: l.cfg.Static}
	return cmp.Or(l.inherited(oauth.Name, jwksSetting), layers.OfListener(l.listener.Name, jwksSetting),
		layers.Effective(config.Broker, jwksSetting))
}

// checkEmptyJWKSURL is for a listener without keys. It fails if the settings are meant for signed tokens, and only the
// URL's value is missing.
func (l saslSettings) checkEmptyJWKSURL() error {
	if l.inherited(oauth.Name, issuerSetting) == "" && l.inherited(oauth.Name, audienceSetting) == "" {
		return nil
	}
	for _, name := range []string{l.ownName(oauth.Name, jwksSetting), config.ListenerName(l.listener.Name, jwksSetting),
		jwksSetting} {
		if l.cfg.Static.IsSet(name) {
			return fmt.Errorf("%s is empty (%s), so listener %s would accept unsigned tokens from anyone, although it "+
				"expects an issuer or an audience. Set the URL. To accept unsigned tokens in a test, set %s=%s", name,
				l.cfg.Static.Origin(name), l.listener.Name, l.ownName(oauth.Name, callbackSetting), unsignedHandler)
		}
	}
	return nil
}

// signedTokens accepts tokens that the OAuth provider has signed. As in Kafka, the expected audience and issuer must be
// configured, unless the configuration explicitly disables these checks.
func (l saslSettings) signedTokens(entry sasl.JAAS, log *slog.Logger) (sasl.Mechanism, error) {
	value := func(setting string) string { return l.inherited(oauth.Name, setting) }
	s := &oauth.Signed{
		Audiences:  config.SplitList(value(audienceSetting)),
		Issuer:     value(issuerSetting),
		Skew:       milliseconds(value("sasl.oauthbearer.clock.skew.seconds")) * 1000,
		UserClaim:  value("sasl.oauthbearer.sub.claim.name"),
		ScopeClaim: value("sasl.oauthbearer.scope.claim.name"),
	}
	for _, check := range []struct {
		missing          bool
		setting, without string
	}{{len(s.Audiences) == 0, audienceSetting, "sasl.oauthbearer.allow.unverified.audience"},
		{s.Issuer == "", issuerSetting, "sasl.oauthbearer.allow.unverified.issuer"}} {
		if check.missing && value(check.without) != "true" {
			return nil, fmt.Errorf("%s is not set, so tokens meant for other services would be accepted; set it, or set "+
				"%s=true",
				check.setting, check.without)
		}
	}
	trust, err := l.providerTLS(l.jwksURL(), entry)
	if err != nil {
		return nil, fmt.Errorf("invalid TLS options in the %s JAAS entry of listener %s: %w", oauth.Name, l.listener.Name,
			err)
	}
	s.Keys, err = oauth.NewKeys(oauth.KeysConfig{
		TLS:      trust,
		URL:      l.jwksURL(),
		Refresh:  milliseconds(value("sasl.oauthbearer.jwks.endpoint.refresh.ms")),
		Retry:    milliseconds(value("sasl.oauthbearer.jwks.endpoint.retry.backoff.ms")),
		MaxRetry: milliseconds(value("sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms")),
		Logger:   log,
	})
	if err != nil {
		return nil, fmt.Errorf("%s: %w", jwksSetting, err)
	}
	return oauth.New(s), nil
}

// providerTLS returns the TLS configuration for fetching the provider's keys. As in Kafka, it comes from the JAAS
// entry's ssl.* options, not from the listener's settings.
func (l saslSettings) providerTLS(url string, entry sasl.JAAS) (*tls.Config, error) {
	if !strings.HasPrefix(strings.ToLower(url), "https:") {
		return nil, nil
	}
	ownStore := entry.Options[tlskeys.TruststoreLocation]+entry.Options[tlskeys.TruststoreCerts] != ""
	return tlskeys.Client(func(name string) string {
		// Ignore this setting, because Java's HTTPS client always verifies the host name.
		if name == tlskeys.EndpointIdentification {
			return "https"
		}
		if property, ok := javaTruststore[name]; ok && !ownStore {
			return string(l.cfg.JavaOptions().Properties[property])
		}
		return strings.TrimSpace(entry.Options[name])
	})
}

// unsignedOption is the prefix of the options for unsigned tokens.
const unsignedOption = "unsecuredValidator"

func unsignedTokens(options map[string]string) (sasl.Mechanism, error) {
	option := func(name, other string) string {
		if v := strings.TrimSpace(options[unsignedOption+name]); v != "" {
			return v
		}
		return other
	}
	skew, err := strconv.ParseInt(option("AllowableClockSkewMs", "0"), 10, 32)
	if err != nil || skew < 0 {
		return nil, errors.New(unsignedOption + "AllowableClockSkewMs must be a non-negative number of milliseconds")
	}
	return oauth.New(&oauth.Unsigned{
		UserClaim: option("PrincipalClaimName", "sub"), ScopeClaim: option("ScopeClaimName", "scope"),
		Scope: strings.Fields(option("RequiredScope", "")), Skew: time.Duration(skew) * time.Millisecond,
	}), nil
}
