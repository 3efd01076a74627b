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

	"github.com/kbroker/kbroker/internal/httpapi/door"
)

//go:embed page
var files embed.FS

// firstAnswersTime is how long the page waits for the answers that it comes with. Else it asks for them.
const firstAnswersTime = 200 * time.Millisecond

// page is index.html as it is served.
type page struct {
	// html has the style sheet and the first view's modules in it, and names the other files below ui/<tag>/.
	html    string
	modules joinedModules
	// tag changes with any file, so that browsers may keep the files for good.
	tag string
	// policy lets the page load its own files and call this server, and nothing else. With Trusted Types, browsers
	// refuse every way of making HTML from a string.
	policy string
}

func newPage() *page {
	read := func(name string) string {
		content, _ := files.ReadFile("page/" + name)             // it is embedded
		return strings.ReplaceAll(string(content), "\r\n", "\n") // as browsers do before they hash an element
	}
	all := sha256.New()
	entries, _ := files.ReadDir("page")
	for _, e := range entries {
		all.Write([]byte(read(e.Name())))
	}
	p, style := &page{tag: fmt.Sprintf("%.8x", all.Sum(nil))}, read("style.css")
	folder := "ui/" + p.tag + "/"
	p.modules = joinModules(read, "app.js", folder)
	p.html = strings.NewReplacer(
		`<link rel="stylesheet" href="ui/style.css">`, "<style>"+style+"</style>",
		` src="ui/app.js">`, ">"+p.modules.script,
		`"ui/`, `"`+folder,
	).Replace(read("index.html"))
	p.policy = "default-src 'none'; script-src 'self' " + hashSource(p.modules.script) + "; style-src " +
		hashSource(style) + "; img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; " +
		"frame-ancestors 'none'; require-trusted-types-for 'script'"
	return p
}

// hashSource allows an element with this text in a Content-Security-Policy.
func hashSource(text string) string {
	hash := sha256.Sum256([]byte(text))
	return "'sha256-" + base64.StdEncoding.EncodeToString(hash[:]) + "'"
}

// servePage serves the page. Its addresses are relative, so that it works at / and /ui, and below a proxy's path.
func (c *Console) servePage(mux *http.ServeMux, p *page) {
	mux.HandleFunc("GET /ui", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/html; charset=utf-8")
		// Writing fails only if the browser has gone. It reads the page while the answers are made.
		fmt.Fprint(w, p.html)
		_ = http.NewResponseController(w).Flush()
		answers, _ := json.Marshal(c.firstAnswers(r)) // it escapes <, so no text can end the element
		fmt.Fprintf(w, "<script type=\"application/json\" id=\"answers\">%s</script>\n", answers)
	})
	mux.HandleFunc("GET /ui/{$}", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Location", "../ui")
		w.WriteHeader(http.StatusFound)
	})
	mux.HandleFunc("GET /ui/{tag}/{file}", p.serveFile)
}

// firstAnswers makes the calls of the first view, which saves the page two round trips. They start no survey of the
// groups: on a small machine it would take the processor from the browser.
func (c *Console) firstAnswers(r *http.Request) map[string]any {
	answers := map[string]any{}
	s := c.currentSession()
	if s == nil {
		return answers
	}
	ctx, cancel := context.WithTimeout(r.Context(), firstAnswersTime)
	defer cancel()
	call := &call{session: s, cfg: &c.cfg, ctx: ctx, caller: door.CallerOf(ctx)}
	answers["about"] = call.offers()
	img := s.Image()
	if topics := call.topicPage(img, call.findTopics(img), s.groups.latest()); ctx.Err() == nil {
		answers["topics"] = topics
	}
	return answers
}

// serveFile also answers for the tag of another version, whose page may be open during an upgrade.
func (p *page) serveFile(w http.ResponseWriter, r *http.Request) {
	name := r.PathValue("file")
	content, err := files.ReadFile("page/" + name)
	if err != nil || mediaType(name) == "" {
		http.NotFound(w, r)
		return
	}
	if standIn, joined := p.modules.standIns[name]; joined {
		content = []byte(standIn)
	}
	w.Header().Set("Content-Type", mediaType(name))
	if r.PathValue("tag") == p.tag {
		w.Header().Set("Cache-Control", "private, max-age=31536000, immutable")
	}
	http.ServeContent(w, r, name, time.Time{}, bytes.NewReader(content))
}

// mediaType doesn't ask the system: some Windows machines call scripts text/plain, and browsers then refuse them.
func mediaType(name string) string {
	switch path.Ext(name) {
	case ".js":
		return "text/javascript; charset=utf-8"
	case ".svg":
		return "image/svg+xml"
	}
	return ""
}
