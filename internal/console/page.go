package console

import (
	"bytes"
	"context"
	"crypto/sha256"
	"embed"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"path"
	"strings"
	"time"

	"github.com/kbroker/kbroker/internal/httpapi/httpauth"
)

//go:embed page
var files embed.FS

// initialResponsesTimeout limits the time for computing the API responses that are inlined in index.html. The page
// requests the omitted ones itself.
const initialResponsesTimeout = 200 * time.Millisecond

// page is index.html as served.
type page struct {
	// html is the document, with the style sheet and the first view's modules inlined. It references the other files under
	// ui/<tag>/.
	html    string
	modules joinedModules
	// tag is a hash of all files. It is part of their URLs, so that browsers can cache the files indefinitely.
	tag string
	// policy is the Content-Security-Policy. It restricts the page to loading its own files and calling this server. It
	// also requires Trusted Types, so browsers don't let scripts turn strings into HTML.
	policy string
}

func newPage() *page {
	read := func(name string) string {
		content, _ := files.ReadFile("page/" + name) // embedded files can always be read
		// Normalize line endings, as browsers do before they hash an inline script or style for the Content-Security-Policy.
		return strings.ReplaceAll(string(content), "\r\n", "\n")
	}
	all := sha256.New()
	entries, _ := files.ReadDir("page")
	for _, e := range entries {
		all.Write([]byte(read(e.Name())))
	}
	p, style := &page{tag: fmt.Sprintf("%.8x", all.Sum(nil))}, read("style.css")
	dir := "ui/" + p.tag + "/"
	p.modules = joinModules(read, "app.js", dir)
	p.html = strings.NewReplacer(
		`<link rel="stylesheet" href="ui/style.css">`, "<style>"+style+"</style>",
		` src="ui/app.js">`, ">"+p.modules.script,
		`"ui/`, `"`+dir,
	).Replace(read("index.html"))
	p.policy = "default-src 'none'; script-src 'self' " + hashSource(p.modules.script) + "; style-src " +
		hashSource(style) + "; img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; " +
		"frame-ancestors 'none'; require-trusted-types-for 'script'"
	return p
}

// hashSource returns the Content-Security-Policy source that allows an element with this text.
func hashSource(text string) string {
	hash := sha256.Sum256([]byte(text))
	return "'sha256-" + base64.StdEncoding.EncodeToString(hash[:]) + "'"
}

// servePage serves the page. The URLs in the page are relative, so that it works at /, at /ui, and under the path
// prefix of a reverse proxy.
func (c *Console) servePage(mux *http.ServeMux, p *page) {
	mux.HandleFunc("GET /ui", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/html; charset=utf-8")
		// Send the page first, so that the browser can parse it while the API responses are computed. Write errors are
		// ignored, because they only mean that the browser has disconnected.
		fmt.Fprint(w, p.html)
		_ = http.NewResponseController(w).Flush()
		// Marshal escapes "<", so no text in the responses can close the enclosing HTML element.
		responses, _ := json.Marshal(c.initialResponses(r))
		fmt.Fprintf(w, "<script type=\"application/json\" id=\"answers\">%s</script>\n", responses)
	})
	mux.HandleFunc("GET /ui/{$}", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Location", "../ui")
		w.WriteHeader(http.StatusFound)
	})
	mux.HandleFunc("GET /ui/{tag}/{file}", p.serveFile)
}

// initialResponses runs the API calls of the first view, which saves two round trips. These calls do not start the
// sampling of consumer lag, because on a small machine the sampling would compete for the CPU with a browser that is
// loading the page.
func (c *Console) initialResponses(r *http.Request) map[string]any {
	responses := map[string]any{}
	s := c.currentSession()
	if s == nil {
		return responses
	}
	ctx, cancel := context.WithTimeout(r.Context(), initialResponsesTimeout)
	defer cancel()
	call := &call{session: s, cfg: &c.cfg, ctx: ctx, caller: httpauth.CallerOf(ctx)}
	responses["about"] = call.features()
	img := s.Image()
	if topics := call.topicPage(img, call.findTopics(img), s.groups.latest()); ctx.Err() == nil {
		responses["topics"] = topics
	}
	return responses
}

// serveFile serves a static file. It accepts any tag in the URL, because after an upgrade a browser may still have the
// previous version's page open.
func (p *page) serveFile(w http.ResponseWriter, r *http.Request) {
	name := r.PathValue("file")
	content, err := files.ReadFile("page/" + name)
	if err != nil || mediaType(name) == "" {
		http.NotFound(w, r)
		return
	}
	if standIn, joined := p.modules.stubs[name]; joined {
		content = []byte(standIn)
	}
	w.Header().Set("Content-Type", mediaType(name))
	if r.PathValue("tag") == p.tag {
		w.Header().Set("Cache-Control", "private, max-age=31536000, immutable")
	}
	http.ServeContent(w, r, name, time.Time{}, bytes.NewReader(content))
}

// mediaType returns a file's media type. It does not use the system's table, because some Windows machines map scripts
// to text/plain, which browsers reject.
func mediaType(name string) string {
	switch path.Ext(name) {
	case ".js":
		return "text/javascript; charset=utf-8"
	case ".svg":
		return "image/svg+xml"
	}
	return ""
}
