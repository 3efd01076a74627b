package console

import (
	"io/fs"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func get(c *Console, path string) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	c.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
	return w
}

func withoutBroker() *Console { return New(Config{Cluster: func() Cluster { return nil }}) }

// needs returns the files that a module or index.html references in this way.
func needs(name, pattern string) (all []string) {
	content, _ := files.ReadFile("page/" + name)
	for _, found := range regexp.MustCompile(pattern+`(\w+\.\w+)"`).FindAllSubmatch(content, -1) {
		all = append(all, string(found[1]))
	}
	return all
}

func TestPage_is_small_and_complete(t *testing.T) {
	c := withoutBroker()
	folder, total := "/ui/"+c.page().tag+"/", get(c, "/ui").Body.Len()
	entries, _ := fs.ReadDir(files, "page")
	for _, e := range entries {
		if w := get(c, folder+e.Name()); w.Code == http.StatusOK && e.Name() != "app.js" { // inlined
			total += w.Body.Len()
		}
		for _, other := range needs(e.Name(), `"(?:\./|ui/)`) {
			if other != "style.css" && get(c, folder+other).Code != http.StatusOK {
				t.Errorf("%s needs %s", e.Name(), other)
			}
		}
	}
	t.Logf("%d files, %d bytes", len(entries), total)
	if total > 260_000 || total < 100_000 {
		t.Errorf("the page has %d bytes", total)
	}
	for _, path := range []string{folder + "page.go", folder + "..%2fpage.go", folder + "%2e%2e", "/ui/api/none"} {
		w := get(c, path)
		expect.Equal(t, "the status of GET "+path, w.Code, http.StatusNotFound)
	}
}

func TestJoinModules(t *testing.T) {
	j := joinModules(func(name string) string {
		return map[string]string{
			"app.js": "import { a, B } from \"./one.js\";\nimport * as two from \"./two.js\";\nimport(\"./late.js\");\n",
			"one.js": "import { c } from \"./two.js\";\nexport const a = c;\nexport class B {}\n",
			"two.js": "export async function c() {}\n",
		}[name]
	}, "app.js", "ui/tag/")
	want := `M = {};
M["two.js"] = (() => {
async function c() {}
return { c, };
})();
M["one.js"] = (() => {
const { c } = M["two.js"];
const a = c;
class B {}
return { a, B, };
})();
const { a, B } = M["one.js"];
const two = M["two.js"];
import("./ui/tag/late.js");
export const { a, B, } = M["one.js"];
`
	if got := strings.ReplaceAll(j.script+j.stubs["one.js"], "globalThis.kbrokerModules", "M"); got != want {
		t.Errorf("got\n%s", got)
	}
}

func TestPage_modules_can_be_bundled(t *testing.T) {
	script := withoutBroker().page().modules.script
	unjoinable := regexp.MustCompile(`(?im)^(import|export) .*|^const \{.* as .*|</script|<!--`)
	if found := unjoinable.FindString(script); found != "" {
		t.Errorf("the script has %s", found)
	}
}

func TestPage_caches_only_the_files_of_its_own_version(t *testing.T) {
	c := withoutBroker()
	own := "ui/" + c.page().tag + "/topic.js"
	if !strings.Contains(get(c, "/ui").Body.String(), `"./`+own+`"`) {
		t.Errorf("the page doesn't name %s", own)
	}
	for path, want := range map[string]string{"/" + own: "immutable", "/ui/other/dom.js": "no-store", "/ui": "no-store"} {
		if w := get(c, path); w.Code != http.StatusOK || !strings.Contains(w.Header().Get("Cache-Control"), want) {
			t.Errorf("GET %s: got %d %v, want 200 and Cache-Control with %q", path, w.Code, w.Header(), want)
		}
	}
}

func TestPage_is_served_before_the_broker_is_up(t *testing.T) {
	c := withoutBroker()
	if w := get(c, "/ui"); w.Code != http.StatusOK ||
		!strings.Contains(w.Header().Get("Content-Security-Policy"), "'none'") {
		t.Errorf("the page: %d %v", w.Code, w.Header())
	}
	if w := get(c, "/ui/api/topics"); w.Code != http.StatusServiceUnavailable {
		t.Errorf("a call: %d", w.Code)
	}
}
