package broker

import (
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/auth/sasl"
	"github.com/kbroker/kbroker/internal/testutil/expect"
)

// routeGroups are the columns of brokerKinds.
var routeGroups = []string{"control", "advertised", "console", "registry", "backups", "links", "config", "scrub",
	"pprof"}

// routeRequests has the group of each route's pattern, and a request that changes nothing.
var routeRequests = map[string]struct{ group, request string }{
	"GET /{$}":                        {"public", "GET /"},
	"GET /live":                       {"public", "GET /live"},
	"GET /ready":                      {"public", "GET /ready"},
	"GET /caught-up":                  {"public", "GET /caught-up"},
	"GET /metrics":                    {"public", "GET /metrics"},
	"GET /public_metrics":             {"public", "GET /public_metrics"},
	"GET /cluster":                    {"public", "GET /cluster"},
	"GET /status":                     {"public", "GET /status"},
	"GET /advertised":                 {"public", "GET /advertised"},
	"GET /v1/status/ready":            {"public", "GET /v1/status/ready"},
	"GET /v1/cluster/health_overview": {"public", "GET /v1/cluster/health_overview"},
	"/subjects":                       {"public", "GET /subjects"},
	"/subjects/":                      {"public", "GET /subjects/orders"},
	"/v1/":                            {"control", "GET /v1/snapshots"},
	"GET /v1/cluster_config":          {"control", "GET /v1/cluster_config"},
	"PUT /v1/cluster_config":          {"control", "PUT /v1/cluster_config"},
	"PUT /advertised":                 {"advertised", "PUT /advertised"},
	"/ui":                             {"console", "GET /ui"},
	"/ui/":                            {"console", "GET /ui/api/about"},
	"/registry":                       {"registry", "GET /registry/subjects"},
	"/backup/":                        {"backups", "GET /backup/none"},
	"POST /tier/{action}":             {"backups", "POST /tier/none"},
	"/follow":                         {"links", "GET /follow"},
	"/follow/":                        {"links", "GET /follow/none"},
	"GET /config":                     {"config", "GET /config"},
	"POST /scrub":                     {"scrub", "POST /scrub"},
	"POST /scrub/offer":               {"scrub", "POST /scrub/offer"},
	"GET /debug/pprof":                {"pprof", "GET /debug/pprof"},
	"GET /debug/pprof/":               {"pprof", "GET /debug/pprof/none"},
	"GET /debug/pprof/{$}":            {"pprof", "GET /debug/pprof/"},
	"GET /debug/pprof/profile":        {"pprof", "GET /debug/pprof/profile?seconds=0"},
	"GET /debug/pprof/heap":           {"pprof", "GET /debug/pprof/heap?debug=1"},
	"GET /debug/pprof/goroutine":      {"pprof", "GET /debug/pprof/goroutine?debug=1"},
}

// httpLogins are the callers: an anonymous one, one with a wrong password, a super user and a user without ACLs who
// are both defined by --user, and a stored super user.
var httpLogins = []string{"", "root:wrong", "root:secret", "alice:secret", "carol:secret"}

// accessPolicies has the outcome for each of httpLogins.
var accessPolicies = map[string]string{
	"open":  "served served served served served",
	"off":   "disabled disabled disabled disabled disabled",
	"local": "loopback loopback loopback loopback loopback",
	"acl":   "denied denied denied denied denied",
	"user":  "401 401 served served served",
	"flag":  "401 401 served served stored",
	"admin": "401 401 served denied stored",
}

// outcomeOf names what the guard has done with a request.
func outcomeOf(w *httptest.ResponseRecorder) string {
	says := func(text string) bool { return strings.Contains(w.Body.String(), text) }
	switch {
	case w.Code == http.StatusUnauthorized:
		return "401"
	case w.Code != http.StatusForbidden:
		return "served"
	case says("only to connections from loopback"):
		return "loopback"
	case says("not for stored SCRAM users"):
		return "stored"
	case says("requires Alter on the cluster"):
		return "denied"
	case says("disabled"), says("is off"), says("is not available over HTTP"), says("only in the dev profile"):
		return "disabled"
	}
	return fmt.Sprintf("403(%s)", w.Body)
}

// brokerKind is a configuration, with a key of accessPolicies for each of routeGroups.
type brokerKind struct {
	name     string
	settings []brokerSettings
	// If otherMachine is empty, other machines are treated like loopback.
	loopback, otherMachine string
}

func brokerKinds(t *testing.T) []brokerKind {
	type all = []brokerSettings
	var (
		keystore     = withKeystore(t)
		production   = brokerSettings{"profile": "production"}
		users        = brokerSettings{"user": "root:secret alice:secret"}
		control      = brokerSettings{"control": "on"}
		backups      = brokerSettings{"backups": "on"}
		flags        = brokerSettings{"ui": "read", "registry": "on", "follow-control": "on", "pprof": "on"}
		scram        = brokerSettings{"kafka:sasl.enabled.mechanisms": sasl.ScramSHA256}
		certificates = brokerSettings{"kafka:ssl.client.auth": "required"}
		tls          = brokerSettings{"tls": "true"}
		listen       = func(addresses string) brokerSettings { return brokerSettings{"listen": addresses} }
		everywhere   = listen(":9092")
		saslOnly     = listen("SASL_PLAINTEXT://:9092")
		saslTLS      = listen("SASL_SSL://:9092")
	)
	// control advertised console registry backups links config scrub pprof
	const (
		allOpen       = "open  open  open  open  open  open  open  open  open"
		allLocal      = "local local local local local local local local local"
		allUsers      = "flag  flag  user  user  flag  flag  flag  flag  flag"
		withoutLogins = "off   off   open  open  off   open  off   open  off"
		onlyRegistry  = "off   off   local open  off   local off   open  off"
		withBackups   = "off   off   open  open  open  open  off   open  off"
	)
	return []brokerKind{
		{"dev", all{everywhere}, "open open open open open open open open off", ""},
		{"production", all{everywhere, production}, "off off off off off off open open off", ""},
		{"production with flags", all{everywhere, production, flags, backups},
			"off off open open open open open open open", ""},

		{"Kafka on loopback", nil, "open open open open open open open open off",
			"local local local local local local local local off"},
		{"Kafka on loopback with flags", all{flags, backups}, allOpen,
			"local local open open open open local local open"},
		{"Kafka on loopback with --control", all{control}, "open open open open open open open open off",
			"open open local local local local local local off"},
		{"Kafka on loopback with users", all{users, flags}, allUsers, ""},
		{"SASL on loopback", all{listen("SASL_PLAINTEXT://127.0.0.1:9092"), scram, flags}, withoutLogins,
			"off off open open off open off local off"},

		{"users", all{everywhere, users, flags}, allUsers, ""},
		{"users in production", all{everywhere, users, production}, "off off off off flag flag flag flag off", ""},
		{"users and an authorizer", all{everywhere, users, flags, withAuthorizer},
			"admin admin user user admin admin admin admin admin", ""},

		{"SASL", all{saslOnly, scram}, "off off off off off off off open off", ""},
		{"SASL with flags", all{saslOnly, scram, flags}, withoutLogins, onlyRegistry},
		{"SASL with --control", all{saslOnly, scram, flags, control}, "open open open open open open off open off", ""},
		{"SASL and an authorizer", all{saslOnly, scram, flags, backups, withAuthorizer}, withBackups,
			"off off local open acl local off open off"},
		{"SASL, an authorizer and --control", all{saslOnly, scram, flags, control, withAuthorizer},
			"open open open open open open off open off", ""},
		{"SASL beside plaintext", all{listen("SASL_PLAINTEXT://:9092 PLAINTEXT://:9094"), scram, flags},
			withoutLogins, ""},
		{"SASL beside plaintext on loopback",
			all{listen("SASL_PLAINTEXT://:9092 PLAINTEXT://127.0.0.1:9094"), scram, flags}, withoutLogins, onlyRegistry},
		{"client certificates", all{listen("SSL://:9092"), keystore, certificates, flags}, withoutLogins,
			onlyRegistry},
		{"optional client certificates",
			all{listen("SSL://:9092"), keystore, flags, {"kafka:ssl.client.auth": "requested"}}, allOpen, ""},
		{"only an authorizer", all{everywhere, flags, backups, withAuthorizer}, withBackups,
			"off off open open acl acl off open off"},

		{"--tls", all{everywhere, tls, flags}, allOpen, allLocal},
		{"--tls and users", all{everywhere, tls, users, flags}, allUsers, allLocal},
		{"--tls and --http-tls", all{everywhere, tls, users, flags, {"http-tls": "true"}}, allUsers, ""},
		{"--tls and --http-tls=false", all{everywhere, tls, users, flags, {"http-tls": "false"}}, allUsers, ""},

		{"a keystore", all{listen("SSL://:9092"), keystore, flags}, allOpen, ""},
		{"a keystore and users", all{saslTLS, keystore, users, flags}, allUsers, allLocal},
		{"a keystore, users and --http-tls", all{saslTLS, keystore, users, flags, {"http-tls": "true"}}, allUsers, ""},
		{"a keystore, users and --http-tls=false", all{saslTLS, keystore, users, flags, {"http-tls": "false"}},
			allUsers, ""},
		{"a keystore and users beside plaintext",
			all{listen("SASL_SSL://:9092 SASL_PLAINTEXT://:9094"), keystore, users, flags}, allUsers, ""},
		{"a keystore and users beside plaintext on loopback",
			all{listen("SASL_SSL://:9092 PLAINTEXT://127.0.0.1:9094"), keystore, users, flags}, allUsers, allLocal},
		{"a keystore and users on loopback", all{listen("SASL_SSL://127.0.0.1:9092"), keystore, users, flags},
			allUsers, ""},
	}
}

func TestHTTP_each_route_admits_the_callers_that_the_kind_of_broker_allows(t *testing.T) {
	for _, kind := range brokerKinds(t) {
		t.Run(kind.name, func(t *testing.T) {
			b := startExposed(t, kind.settings...)
			b.store(t, sasl.ScramSHA256, "carol", "secret")

			if kind.otherMachine == "" {
				kind.otherMachine = kind.loopback
			}
			checkRoutes(t, b, fromLoopback, strings.Fields(kind.loopback))
			checkRoutes(t, b, fromOtherMachine, strings.Fields(kind.otherMachine))
		})
	}
}

func TestHTTP_each_route_has_a_request_in_the_test_of_access(t *testing.T) {
	var patterns []string
	for _, r := range startExposed(t).http.Routes() {
		patterns = append(patterns, r.Pattern)
	}
	slices.Sort(patterns)
	expect.Equal(t, "the routes", patterns, slices.Sorted(maps.Keys(routeRequests)))
}

// checkRoutes calls each route as each caller. policies has an entry for each of routeGroups.
func checkRoutes(t *testing.T, b exposedBroker, from string, policies []string) {
	t.Helper()
	check := func(port string, h http.Handler, request, policy string) {
		var outcomes []string
		for _, login := range httpLogins {
			outcomes = append(outcomes, outcomeOf(httpCall{request: request, login: login, from: from}.to(t, h)))
		}
		expect.Equal(t, fmt.Sprintf("%s at %s from %s, as %q", request, port, from, httpLogins),
			strings.Join(outcomes, " "), accessPolicies[policy])
	}

	for _, route := range routeRequests {
		policy := "open"
		if route.group != "public" {
			policy = policies[slices.Index(routeGroups, route.group)]
		}
		check("the HTTP port", b.http.Handler(), route.request, policy)
		if route.group == "registry" {
			check("the registry's port", b.http.RegistryHandler(), "GET /subjects", policy)
		}
	}
}

func TestHTTP_links_need_the_ACL_of_backups_and_the_console_offers_them_only_then(t *testing.T) {
	flags := brokerSettings{"listen": ":9092", "ui": "read", "follow-control": "on"}
	denying := startExposed(t, flags, withAuthorizer)
	allowing := startExposed(t, flags, withAuthorizer, brokerSettings{"kafka:super.users": "User:ANONYMOUS"})
	for name, c := range map[string]struct {
		broker exposedBroker
		from   string
		served bool
	}{
		"another machine without the ACL": {denying, fromOtherMachine, false},
		"another machine with the ACL":    {allowing, fromOtherMachine, true},
		"loopback without the ACL":        {denying, fromLoopback, true},
	} {
		links := httpCall{request: "GET /follow", from: c.from}.to(t, c.broker.http.Handler())
		expect.Equal(t, "whether links are served to "+name, links.Code == http.StatusOK, c.served)

		about := httpCall{request: "GET /ui/api/about", from: c.from}.to(t, c.broker.http.Handler())
		expect.Equal(t, "whether the console offers links to "+name,
			strings.Contains(about.Body.String(), `"follows":true`), c.served)
	}
}

func TestHTTP_a_rejection_of_another_machine_names_the_flag(t *testing.T) {
	for flag, settings := range map[string][]brokerSettings{
		"--user":     {{"listen": "SASL_PLAINTEXT://:9092", "kafka:sasl.enabled.mechanisms": sasl.ScramSHA256}},
		"--http-tls": {{"listen": "SASL_SSL://:9092", "user": "root:secret"}, withKeystore(t)},
	} {
		b := startExposed(t, append(settings, brokerSettings{"ui": "read", "follow-control": "on"})...)
		for _, request := range []string{"GET /ui", "POST /follow"} {
			body := httpCall{request: request, from: fromOtherMachine}.to(t, b.http.Handler()).Body.String()
			expect.Equal(t, body+" names "+flag, strings.Contains(body, "with "+flag), true)
		}
	}
}
