package httpapi

import (
	"net/http"

	"github.com/kbroker/kbroker/internal/base/httpjson"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/httpapi/httpauth"
	"github.com/kbroker/kbroker/internal/redpanda"
)

// access says who may call a route. The zero value is invalid, so that no route is open by omission.
type access int

const (
	// anyone needs no authentication.
	anyone access = iota + 1
	// users must authenticate if HTTP has users. The route's handler checks their ACLs.
	users
	// admins must also have Alter on the cluster, because the route bypasses all other ACLs.
	admins
)

// route is a row of the table of routes.
type route struct {
	// pattern is a pattern of http.ServeMux.
	pattern string
	access  access
	feature feature
	handler http.HandlerFunc
}

// feature is what the routes that are enabled together have in common.
type feature struct {
	// api selects the rule for callers on other machines.
	api config.HTTPAPI
	// disabled, if set, is why all requests are rejected.
	disabled string
	// reject writes an error in the format that the feature's clients expect.
	reject httpauth.RejectFunc
}

// disabledIf returns the feature disabled for a reason, unless an earlier reason applies.
func (f feature) disabledIf(condition bool, reason string) feature {
	if condition && f.disabled == "" {
		f.disabled = reason
	}
	return f
}

// newRoutes returns the table of all routes. A handler may rely on the sources that its feature requires.
func (s *Server) newRoutes() []route {
	d, f := &s.deps, s.features()
	profiles := func(h http.HandlerFunc) http.HandlerFunc { return limitConcurrency(s.profiles, "profiles", h) }
	return []route{
		{"GET /{$}", anyone, f.always, s.index},
		{"GET /live", anyone, f.always, s.live},
		{"GET /ready", anyone, f.always, s.ready},
		{"GET /caught-up", anyone, f.always, s.caughtUp},
		{"GET /metrics", anyone, f.always, s.scrape()},
		{"GET /cluster", anyone, f.always, s.cluster},
		{"GET /status", anyone, f.status, s.status},
		{"GET /advertised", anyone, f.always, s.getAdvertised},
		{"/subjects", anyone, f.always, s.subjectsHint},
		{"/subjects/", anyone, f.always, s.subjectsHint},

		{"/ui", users, f.console, passTo(d.Console)},
		{"/ui/", users, f.console, passTo(d.Console)},
		{RegistryPath, users, f.registry, s.serveRegistryAPI},

		{"GET /config", admins, f.settings, s.settings},
		{"POST /scrub", admins, f.scrub, s.scrub},
		{"POST /scrub/offer", admins, f.scrub, s.offerRepair},
		{"/backup/", admins, f.backups, passTo(d.Backups.Handler)},
		{"POST /tier/{action}", admins, f.tier, passTo(d.Tier)},
		{"/follow", admins, f.links, passTo(d.Follow)},
		{"/follow/", admins, f.links, passTo(d.Follow)},
		{"/v1/", admins, f.control, passTo(http.StripPrefix("/v1", d.Control))},
		// Clients send their passwords to the advertised address.
		{"PUT /advertised", admins, f.advertise, s.putAdvertised},

		{"GET /debug/pprof", admins, f.pprof, profiles(listProfiles(http.StatusOK))},
		{"GET /debug/pprof/", admins, f.pprof, profiles(listProfiles(http.StatusNotFound))},
		{"GET /debug/pprof/{$}", admins, f.pprof, profiles(listProfiles(http.StatusOK))},
		{"GET /debug/pprof/profile", admins, f.pprof, profiles(serveCPUProfile)},
		{"GET /debug/pprof/heap", admins, f.pprof, profiles(serveSnapshot("heap"))},
		{"GET /debug/pprof/goroutine", admins, f.pprof, profiles(serveSnapshot("goroutine"))},

		{"GET /public_metrics", anyone, f.always, s.scrape()},
		{"GET " + redpanda.StatusPath, anyone, f.redpanda, s.redpanda(RedpandaAdmin.Status)},
		{"GET " + redpanda.HealthPath, anyone, f.redpanda, s.redpanda(RedpandaAdmin.Health)},
		{"GET " + redpanda.ConfigPath, admins, f.redpandaConfig, s.redpanda(RedpandaAdmin.GetConfig)},
		{"PUT " + redpanda.ConfigPath, admins, f.redpandaConfig, s.redpanda(RedpandaAdmin.PutConfig)},
	}
}

// passTo is like h.ServeHTTP, but allows the nil handler of a disabled feature.
func passTo(h http.Handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) { h.ServeHTTP(w, r) }
}

type features struct {
	always, status, settings, scrub, pprof feature
	console, registry                      feature
	backups, tier, links                   feature
	control, advertise                     feature
	redpanda, redpandaConfig               feature
}

func (s *Server) features() (f features) {
	const (
		noSource = "this node doesn't serve this path"
		noUsers  = " is not available over HTTP: authentication or ACLs are enabled, but no --user is defined"
	)
	d := &s.deps
	withText := func(api config.HTTPAPI) feature { return feature{api: api, reject: writeText} }
	withJSON := func(api config.HTTPAPI) feature { return feature{api: api, reject: httpjson.WriteError} }

	f.always = withText(config.APIWithoutFlag)
	f.status = f.always.disabledIf(d.Self == nil, "broker information is not available")
	f.settings = f.status.disabledIf(d.NoUsers, "the configuration"+noUsers)
	f.scrub = f.always.disabledIf(d.Scrub == nil, noSource)
	f.pprof = withText(config.APIPprof).
		disabledIf(!d.Pprof, "profiles are disabled; enable them with --pprof=on").
		disabledIf(d.NoUsers, "profiling"+noUsers)

	f.console = withText(config.APIConsole).
		disabledIf(d.Console == nil, "the console is disabled; enable it with --ui read or --ui write")
	f.registry = feature{api: config.APIRegistry, reject: s.rejectRegistryRequest}.
		disabledIf(!s.hasRegistry(), "The schema registry is off: start the broker with --registry=on")

	f.backups = feature{api: config.APIBackups, reject: d.Backups.Reject}.
		disabledIf(d.Backups.Handler == nil, "backups are disabled. Start the broker with --backups on, or with --user").
		disabledIf(d.Backups.OnController, "this node is a dedicated controller. Pass a broker's HTTP address as --http")
	f.tier = withJSON(config.APIBackups).
		disabledIf(d.Tier == nil, "kbroker tier is disabled. Start the broker with --backups on, or with --user")
	f.links = withJSON(config.APILinks).disabledIf(d.Follow == nil,
		"managing cluster links over HTTP is disabled. Start the broker with --follow-control on, or with --user")

	f.control = withText(config.APIControl).
		disabledIf(d.Control == nil, "the control API for tests is disabled; enable it with --control=on")
	f.advertise = withText(config.APIControl).disabledIf(d.Advertised == nil || !d.AdvertisedAtRunTime,
		"the advertised address can be changed at run time only in the dev profile with the control API enabled. To "+
			"set it at startup, use --advertise")

	f.redpanda = f.always.disabledIf(d.Redpanda == nil, noSource)
	// Redpanda's cluster properties can change the same settings as the control API.
	f.redpandaConfig = withText(config.APIControl).disabledIf(d.Redpanda == nil, noSource).disabledIf(d.Control == nil,
		"Redpanda's cluster properties need the control API, which is disabled. Start the broker with --control=on, "+
			"or set them in /etc/redpanda/.bootstrap.yaml.")
	return f
}

// guarded returns a route's handler behind the checks of its feature and its access.
func (s *Server) guarded(r route) http.Handler {
	f := r.feature
	if f.disabled != "" {
		return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			f.reject(w, http.StatusForbidden, f.disabled)
		})
	}

	switch r.access {
	case anyone:
		return r.handler
	case users:
		return s.deps.Guard.For(f.api).Authenticate(r.handler, f.reject)
	case admins:
		return s.deps.Guard.For(f.api).RequireAdmin(r.handler, f.reject)
	}
	panic("httpapi: the route " + r.pattern + " has no access")
}

// mount creates the server's handlers from its routes.
func (s *Server) mount() {
	s.mux = http.NewServeMux()
	for _, r := range s.newRoutes() {
		s.routes = append(s.routes, Route{Pattern: r.pattern, API: r.feature.api,
			Guarded: r.access != anyone && r.feature.disabled == ""})
		if r.pattern == RegistryPath {
			s.mountRegistry(s.guarded(r))
		} else {
			s.mux.Handle(r.pattern, s.guarded(r))
		}
	}
	s.handler = s.withRegistry(s.deps.Guard.RejectCrossSite(s.mux, writeText))
}

// Route describes a route of a Server.
type Route struct {
	// Pattern is a pattern of http.ServeMux, except that RegistryPath includes the paths below it.
	Pattern string
	API     config.HTTPAPI
	// Guarded is set if the route is enabled, and the rules of its API apply to it.
	Guarded bool
}

// Routes lists all routes, including disabled ones. The result must not be changed.
func (s *Server) Routes() []Route { return s.routes }
