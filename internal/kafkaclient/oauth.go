package kafkaclient

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	franzsasl "github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"

	"github.com/kbroker/kbroker/internal/base/text"
)

const (
	tokenURLProperty = "sasl.oauthbearer.token.endpoint.url"
	maxTokenBytes    = 1 << 20
)

// jwtPattern matches a JWT. The check prevents the content of an unrelated file from being sent to a broker as a token.
var jwtPattern = regexp.MustCompile(`^[\w-]+\.[\w-]+\.[\w-]*$`)

// oauthMechanism returns OAUTHBEARER with the token source configured in the Java client properties and JAAS options:
// the client credentials grant (KIP-768), a token file, or an unsecured token for development (KIP-255).
func (s Settings) oauthMechanism(options map[string]string) (franzsasl.Mechanism, error) {
	var token func(context.Context) (string, error)
	rejected := func() {}
	endpoint, err := url.Parse(s.Property(tokenURLProperty))
	switch {
	case err != nil:
		return nil, errors.New(tokenURLProperty + " is not a valid URL")
	case endpoint.Scheme == "http", endpoint.Scheme == "https":
		grant, err := s.newClientCredentials(endpoint, options)
		if err != nil {
			return nil, err
		}
		cached := s.Cache.token(grant)
		token = func(ctx context.Context) (string, error) { return cached.get(ctx, grant) }
		rejected = cached.renewSoon
	case endpoint.Scheme == "file":
		token = func(context.Context) (string, error) { return tokenFromFile(text.FileURLPath(endpoint)) }
	case endpoint.String() == "" && options["unsecuredLoginStringClaim_sub"] != "":
		token = func(context.Context) (string, error) { return unsecuredToken(options, time.Now()), nil }
	default:
		return nil, errors.New("OAUTHBEARER needs a token source. Set " + tokenURLProperty + " to an https:, http: or " +
			"file: URL; Java callback handlers cannot be loaded")
	}
	extensions := withPrefix(options, "extension_")
	mechanism := oauth.Oauth(func(ctx context.Context) (oauth.Auth, error) {
		t, err := token(ctx)
		return oauth.Auth{Token: t, Extensions: extensions}, err
	})
	return watchedMechanism{Mechanism: mechanism, rejected: rejected}, nil
}

// AllowedURLsProperty is the Java system property in which Kafka lists the token endpoints that may be used.
const AllowedURLsProperty = "org.apache.kafka.sasl.oauthbearer.allowed.urls"

// CheckTokenURL returns an error if the token endpoint is not among the allowed URLs. A broker needs this check for
// properties that it gets from a caller, because it would send a token file of its own machine to the caller's address.
// Without allowed URLs, only files are rejected, because a provider is sent nothing but the caller's own credentials.
func (s Settings) CheckTokenURL(allowed []string) error {
	given := s.Property(tokenURLProperty)
	endpoint, err := url.Parse(given)
	if err != nil || given == "" || slices.Contains(allowed, given) {
		return nil //nolint:nilerr // oauthMechanism reports an invalid URL
	}
	if endpoint.Scheme != "file" && len(allowed) == 0 {
		return nil
	}
	return fmt.Errorf("%s: the broker doesn't allow %s. Start each broker with that URL in KAFKA_OPTS=-D%s=URL[,URL]",
		tokenURLProperty, endpoint.Redacted(), AllowedURLsProperty)
}

// watchedMechanism calls rejected if a broker rejects the token.
type watchedMechanism struct {
	franzsasl.Mechanism
	rejected func()
}

func (m watchedMechanism) Authenticate(ctx context.Context, host string) (franzsasl.Session, []byte, error) {
	session, first, err := m.Mechanism.Authenticate(ctx, host)
	return watchedSession{Session: session, rejected: m.rejected}, first, err
}

type watchedSession struct {
	franzsasl.Session
	rejected func()
}

func (s watchedSession) Challenge(response []byte) (done bool, next []byte, err error) {
	if len(response) > 0 { // RFC 7628: the server's only challenge is an error
		s.rejected()
	}
	return s.Session.Challenge(response)
}

// withPrefix returns the options whose names start with prefix, with the prefix removed.
func withPrefix(options map[string]string, prefix string) map[string]string {
	found := map[string]string{}
	for name, value := range options {
		if rest, ok := strings.CutPrefix(name, prefix); ok {
			found[rest] = value
		}
	}
	return found
}

func tokenFromFile(path string) (string, error) {
	content, err := ReadText(path, maxTokenBytes)
	if err != nil {
		return "", fmt.Errorf("%s: %w", tokenURLProperty, err)
	}
	token := strings.TrimSpace(content)
	if !jwtPattern.MatchString(token) {
		return "", fmt.Errorf("%s: %s does not contain a JWT", tokenURLProperty, path)
	}
	return token, nil
}

func unsecuredToken(options map[string]string, now time.Time) string {
	claims := map[string]any{"iat": now.Unix(), "exp": now.Add(time.Hour).Unix()}
	for name, value := range withPrefix(options, "unsecuredLoginStringClaim_") {
		claims[name] = value
	}
	payload, _ := json.Marshal(claims) // cannot fail for strings and integers
	encode := base64.RawURLEncoding.EncodeToString
	return encode([]byte(`{"alg":"none"}`)) + "." + encode(payload) + "."
}
