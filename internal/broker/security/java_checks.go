package security

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/internal/auth/oauth"
	"github.com/kbroker/kbroker/internal/config"
)

// Kafka's settings can ask for checks of clients that only Java code makes. Without them, a listener would admit
// clients that Kafka rejects, so the broker doesn't start where a listener would have used one.

const (
	trustManagerSetting = "ssl.trustmanager.algorithm"
	validatorSetting    = "sasl.oauthbearer.jwt.validator.class"
)

// standardTrustManagers are the names, in upper case, of the JDKs' algorithms that only verify a certificate's chain.
var standardTrustManagers = []string{"", "PKIX", "SUNPKIX", "SUNX509", "X509", "X.509", "IBMPKIX", "IBMX509"}

// checkCertificateChecks returns an error if a listener asks for client certificates, and can't verify them as its
// settings demand.
func checkCertificateChecks(cfg *config.Config, layers config.Layers, l config.Listener) error {
	if !l.Protocol.TLS() || strings.EqualFold(layers.ClientAuth(l), "none") {
		return nil
	}
	if !slices.Contains(standardTrustManagers, strings.ToUpper(layers.OfListener(l.Name, trustManagerSetting))) {
		return cfg.Static.ListenerProblem(l.Name, trustManagerSetting, errors.New("custom trust managers are not "+
			"supported, because Java classes can't be loaded; remove this setting to accept every certificate that the "+
			"truststore's CAs have signed"))
	}
	if origin, asked := cfg.JavaOptions().AsksForRevocationChecks(); asked {
		return fmt.Errorf("%s: %s, so listener %s would accept revoked certificates. Deny their principals with ACLs, and "+
			"remove the option", origin, noRevocationChecks, l.Name)
	}
	return nil
}

const noRevocationChecks = "-D" + config.RevocationProperty + " is not supported: kbroker checks neither CRLs nor OCSP"

// checkPrincipalBuilder returns an error if a custom class would name the principals that matter: those of
// certificates, and those that ACLs apply to.
func checkPrincipalBuilder(cfg *config.Config, layers config.Layers, l config.Listener) error {
	class := layers.OfListener(l.Name, principalBuilder)
	matters := l.Protocol.TLS() || cfg.Static.Authorizer() != nil
	if !matters || class == "" || class == defaultPrincipalBuilder {
		return nil
	}
	return cfg.Static.ListenerProblem(l.Name, principalBuilder, errors.New("custom principal builders are not supported, "+
		"because Java classes can't be loaded, and clients would get different principals than in Kafka; remove this setting"))
}

// checkPasswordHandler returns an error if a custom class would verify the passwords of a mechanism.
func (l saslSettings) checkPasswordHandler(mechanism string) error {
	if class, _ := l.own(mechanism, callbackSetting); config.IsCustomClass(class) {
		return fmt.Errorf("%s: custom callback handlers are not supported, because Java classes can't be loaded; remove "+
			"this setting to accept the users that kbroker knows", l.ownName(mechanism, callbackSetting))
	}
	return nil
}

// checkTokenValidator returns an error if a custom class would verify the tokens of OAUTHBEARER.
func (l saslSettings) checkTokenValidator() error {
	if config.IsCustomClass(l.inherited(oauth.Name, validatorSetting)) {
		return fmt.Errorf("%s: listener %s has a custom validator, but Java classes can't be loaded; remove this setting "+
			"to verify only a token's signature, issuer, audience and lifetime", validatorSetting, l.listener.Name)
	}
	return nil
}
