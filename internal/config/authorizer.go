package config

import (
	"slices"
	"strings"
)

// standardAuthorizer is Kafka 4's only built-in value for authorizer.class.name.
const standardAuthorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"

// oldAuthorizers are the authorizers of ZooKeeper-based Kafka, which apply the same rules as standardAuthorizer.
var oldAuthorizers = []string{"kafka.security.authorizer.AclAuthorizer", "kafka.security.auth.SimpleAclAuthorizer"}

// The configs of Kafka's authorizer. They are not in Kafka's broker ConfigDef, so DescribeConfigs shows neither their
// type nor their value.
const (
	superUsers     = "super.users"
	openWithoutACL = "allow.everyone.if.no.acl.found"
)

// Authorizer is the configuration of the authorizer.
type Authorizer struct {
	// SuperUsers are principals, TYPE:NAME, that are allowed all operations.
	SuperUsers []string
	// OpenWithoutACL allows all operations on resources that have no ACLs.
	OpenWithoutACL bool
}

// Authorizer returns the authorizer's configuration, or nil if there is no authorizer.
func (s *Static) Authorizer() *Authorizer {
	if s.String("authorizer.class.name") == "" {
		return nil
	}
	users, _ := s.Get(superUsers)
	open, _ := s.Get(openWithoutACL)
	// As in Kafka, any value other than "true" is false.
	return &Authorizer{SuperUsers: splitPrincipals(users), OpenWithoutACL: strings.EqualFold(trim(open), "true")}
}

// splitPrincipals splits at semicolons, because certificate subjects contain commas.
func splitPrincipals(value string) (principals []string) {
	for _, p := range strings.Split(value, ";") {
		if p = trim(p); p != "" {
			principals = append(principals, p)
		}
	}
	return principals
}

// checkAuthorizer rejects an unknown class and invalid principals.
func (b *builder) checkAuthorizer() error {
	s, set := b.get("authorizer.class.name")
	if !set || trim(s.Value) == "" {
		return nil
	}
	if slices.Contains(oldAuthorizers, trim(s.Value)) {
		b.warn(s.Origin, "%s is treated as %s. ACLs that are stored in ZooKeeper must be created again",
			trim(s.Value), standardAuthorizer)
		s.Value = standardAuthorizer
		b.kafka[s.Name] = s
	}
	if trim(s.Value) != standardAuthorizer {
		return propertyProblem(s)("custom authorizers are not supported, because Java classes can't be loaded. Use %s, or "+
			"leave the property empty", standardAuthorizer)
	}
	if s, set := b.get(superUsers); set {
		for _, p := range splitPrincipals(s.Value) {
			if kind, _, ok := strings.Cut(p, ":"); !ok || kind == "" {
				return propertyProblem(s)("invalid principal %q: use TYPE:NAME, such as User:alice, separated by semicolons", p)
			}
		}
	}
	return nil
}
