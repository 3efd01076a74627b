package redpanda

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/kbroker/kbroker/internal/config"
)

// The cluster properties that restrict access.
const (
	enableSASL          = "enable_sasl"
	enableAuthorization = "kafka_enable_authorization"
	adminAuthentication = "admin_api_require_auth"
)

// superUsers is the cluster property with the users to whom ACLs don't apply.
const superUsers = "superusers"

// The variables that enable SASL and ACLs.
const (
	saslVariable       = "IMAGE_REDPANDA_SASL=1"
	authorizerVariable = "KAFKA_AUTHORIZER_CLASS_NAME=org.apache.kafka.metadata.authorizer.StandardAuthorizer"
)

// The keys of a listener that restrict access. Startup holds them as LIST.KEY, such as kafka_api.authentication_method.
const (
	authenticationMethod = "authentication_method"
	requireCertificate   = "require_client_auth"
)

var accessProperties = []string{enableSASL, enableAuthorization, adminAuthentication}

// servedListeners are the lists in Redpanda's node configuration for which kbroker opens a port.
var servedListeners = []string{"kafka_api", "kafka_api_tls", "admin_api_tls", "schema_registry_api",
	"schema_registry_api_tls"}

// addListeners adds what the listeners at or below a node of the node configuration ask of their clients. list is the
// latest name on the way to the node that is among servedListeners.
func (s Startup) addListeners(list, key string, node *yaml.Node) {
	if node == nil {
		return
	}
	if slices.Contains(servedListeners, key) {
		list = key
	}

	children := entries(node)
	if enabled := children["enabled"]; enabled != nil && !isTrue(enabled.Value) {
		return
	}
	for name, child := range children {
		s.addListeners(list, name, child)
	}
	if node.Kind == yaml.SequenceNode {
		for _, child := range node.Content {
			s.addListeners(list, "", child)
		}
	}

	authenticates := key == authenticationMethod && slices.Contains([]string{"sasl", "http_basic"}, node.Value)
	verifies := key == requireCertificate && isTrue(node.Value)
	if list != "" && (authenticates || verifies) {
		s[list+"."+key] = true
	}
}

// isTrue reports whether Redpanda reads a value as true. It accepts the booleans of YAML 1.1.
func isTrue(value any) bool {
	text, _ := Format(value)
	return slices.Contains([]string{"true", "yes", "y", "on"}, strings.ToLower(text))
}

// Protection is what the broker's environment provides to restrict access.
type Protection struct {
	// User is the name in RP_BOOTSTRAP_USER, or empty.
	User string
	// Authorizer is set if Kafka's settings enable ACLs. They then also name the super users.
	Authorizer bool
}

// TakeAccess removes the properties that restrict access, and translates them to variables, as NAME=VALUE.
// IMAGE_REDPANDA_SASL tells the image's start script to enable SASL. TakeAccess fails if the broker would serve a
// client that Redpanda rejects.
func (s Startup) TakeAccess(has Protection) (variables []string, err error) {
	// As in Redpanda, enable_sasl also enables ACLs, unless their own property is set.
	authorizes := isTrue(s[enableSASL])
	if value := s[enableAuthorization]; value != nil {
		authorizes = isTrue(value)
	}
	needsAuthorizer := authorizes && !has.Authorizer
	asked := s.takeChecks()

	sasl := asked[enableSASL] || asked["kafka_api."+authenticationMethod]
	switch {
	case sasl && has.User == "":
		return nil, errors.New("SASL is enabled, but there is no user. Set RP_BOOTSTRAP_USER to USER:PASSWORD, or " +
			"disable SASL")
	case asked["kafka_api_tls."+requireCertificate]:
		return nil, errors.New("kafka_api_tls requires client certificates, but Redpanda's TLS settings are not " +
			"supported. Start the broker with Kafka's settings instead, such as KAFKA_SSL_CLIENT_AUTH")
	case needsAuthorizer && !sasl:
		return nil, errors.New(enableAuthorization + " is supported only with SASL. Enable SASL, set " +
			"KAFKA_AUTHORIZER_CLASS_NAME and KAFKA_SUPER_USERS, or disable the property")
	case needsAuthorizer:
		return []string{saslVariable, authorizerVariable, s.takeSuperUsers(has.User)}, nil
	case sasl: // SASL and ACLs both disable the HTTP APIs, unless those have users of their own
		return []string{saslVariable}, nil
	case has.Authorizer:
		return nil, nil
	}

	for _, property := range slices.Sorted(maps.Keys(asked)) {
		if asked[property] {
			return nil, fmt.Errorf("%s is not supported, so HTTP clients would not have to authenticate. Remove it, or "+
				"enable SASL, which disables the HTTP APIs", property)
		}
	}
	return nil, nil
}

// takeChecks removes the properties that can ask for a check of clients, and reports which of them do.
func (s Startup) takeChecks() (asked map[string]bool) {
	asked = map[string]bool{}
	for property, value := range s {
		list, _, _ := strings.Cut(property, ".")
		ofListener := list != property && slices.Contains(servedListeners, list)
		if ofListener || slices.Contains(accessProperties, property) {
			delete(s, property)
			asked[property] = isTrue(value)
		}
	}
	return asked
}

// takeSuperUsers removes the property superusers, and returns its variable. If it names nobody, the bootstrap user
// takes that role, because it can't be granted later.
func (s Startup) takeSuperUsers(bootstrapUser string) string {
	listed, _ := Format(s[superUsers])
	delete(s, superUsers)
	names := config.SplitList(cmp.Or(listed, bootstrapUser))
	return "KAFKA_SUPER_USERS=User:" + strings.Join(names, ";User:")
}
