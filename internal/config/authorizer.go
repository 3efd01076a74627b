package config

import (
	"slices"
	"strings"
)

// standardAuthorizer is the only authorizer that Kafka 4 has: the Java class that authorizer.class.name names.
const standardAuthorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"

// oldAuthorizers are those of Kafka with ZooKeeper. They decide by the same rules.
var oldAuthorizers = []string{"kafka.security.authorizer.AclAuthorizer", "kafka.security.auth.SimpleAclAuthorizer"}

// The settings of Kafka's authorizer. Kafka doesn't know them itself, so DescribeConfigs shows neither type nor value.
const (
	superUsers     = "super.users"
	openWithoutACL = "allow.everyone.if.no.acl.found"
)

// Authorizer is what the settings say about access.
type Authorizer struct {
	// SuperUsers are principals, TYPE:NAME, that may do everything.
	SuperUsers []string
	// OpenWithoutACL allows everybody everything on resources that no access control list is about.
	OpenWithoutACL bool
}

// Authorizer returns how access is restricted; nil if it isn't.
func (s *Static) Authorizer() *Authorizer {
	if s.String("authorizer.class.name") == "" {
		return nil
	}
	users, _ := s.Get(superUsers)
	open, _ := s.Get(openWithoutACL)
	// Like Kafka, take everything but "true" for false.
	return &Authorizer{SuperUsers: splitPrincipals(users), OpenWithoutACL: strings.EqualFold(trim(open), "true")}
}

// splitPrincipals splits at semicolons, as the names of certificates contain commas.
func splitPrincipals(value string) (principals []string) {
	for _, p := range strings.Split(value, ";") {
		if p = trim(p); p != "" {
			principals = append(principals, p)
		}
	}
	return principals
}

// checkAuthorizer refuses a class that isn't there and names that can't be principals.
func (b *builder) checkAuthorizer() error {
	s, set := b.get("authorizer.class.name")
	if !set || trim(s.Value) == "" {
		return nil
	}
	if slices.Contains(oldAuthorizers, trim(s.Value)) {
		b.warn(s.Origin, "%s is taken for %s; access control lists that are in ZooKeeper have to be made again",
			trim(s.Value), standardAuthorizer)
		s.Value = standardAuthorizer
		b.kafka[s.Name] = s
	}
	if trim(s.Value) != standardAuthorizer {
		return propertyProblem(s)("Java classes can't be loaded, and Kafka 4 has no other authorizer (allowed: empty or %s)",
			standardAuthorizer)
	}
	if s, set := b.get(superUsers); set {
		for _, p := range splitPrincipals(s.Value) {
			if kind, _, ok := strings.Cut(p, ":"); !ok || kind == "" {
				return propertyProblem(s)("%q is no principal (allowed: TYPE:NAME, such as User:alice, divided by semicolons)", p)
			}
		}
	}
	return nil
}
