package httpapi

import (
	"fmt"
	"html"
	"net/http"
	"strings"

	"github.com/kbroker/kbroker/internal/config"
)

// page is a path and a description of what it serves.
type page struct{ path, text string }

var pages = []page{
	{"/live", "whether the process is running"},
	{"/ready", "whether this broker serves clients: it has started, reaches the controller, and no disk is stalled"},
	{"/caught-up", "whether all replicas of this broker are in sync, for rolling restarts"},
	{"/metrics", "metrics for Prometheus"},
	{"/status", "this broker's listeners, disk usage and certificates, as JSON"},
	{"/config", "this broker's effective settings and their sources, as JSON"},
	{"/cluster", "brokers, controller and unhealthy partitions, as JSON"},
	{"/ui", "the console: topics, records, groups and requests in a browser"},
	{"/registry", "the schema registry, with Confluent's REST API below this path"},
	{"/follow", "the cluster links and their progress, as JSON; used by kbroker follow"},
	{"/backup", "the calls below this path are used by kbroker backup"},
	{"/debug/pprof", "runtime profiles for go tool pprof, if --pprof is on"},
	{"/v1/openapi.json", "the control API for tests: reset, wait, inject faults, advance time"},
	{"/advertised", "the advertised addresses; PUT changes them in the dev profile"},
}

const intro = "Kafka clients connect to another port, 9092 by default. This port serves:"

// index serves GET /, which lists the available paths as text. Browsers get the console, whose footer links to the
// main paths, or an HTML list if the console is closed to them. A request without an Accept header gets status 404,
// because testcontainers-go waits for that status when it starts Redpanda, and kbroker can stand in for Redpanda.
func (s *Server) index(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("Vary", "Accept")
	if !strings.Contains(r.Header.Get("Accept"), "text/html") {
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		if r.Header.Get("Accept") == "" {
			w.WriteHeader(http.StatusNotFound)
		}
		fmt.Fprintf(w, "kbroker %s. %s\n", s.deps.Version, intro)
		for _, p := range pages {
			fmt.Fprintf(w, "%-12s %s\n", p.path, p.text)
		}
		return
	}
	if s.deps.Console != nil && s.deps.Guard.For(config.APIConsole).Admits(r) {
		r = r.Clone(r.Context())
		r.URL.Path = "/ui"
		s.mux.ServeHTTP(w, r)
		return
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	fmt.Fprintf(w, `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<title>kbroker</title>
<h1>kbroker %s</h1>
<p>%s
<ul>
`, html.EscapeString(s.deps.Version), intro)
	for _, p := range pages {
		fmt.Fprintf(w, "<li><a href=\"%s\">%s</a> %s\n", p.path, p.path, p.text)
	}
	fmt.Fprintln(w, "</ul>")
}
