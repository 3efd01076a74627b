package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/kbroker/kbroker/internal/registry/schema"
	"github.com/kbroker/kbroker/internal/registry/serde"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

type transport func(*http.Request) (*http.Response, error)

func (f transport) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// connect returns a client whose requests go directly to the handler, without a network.
func connect(t testing.TB, urls string, handler http.HandlerFunc) *Client {
	c, err := New(urls, Options{})
	testkit.Check(t, err)
	c.http.Transport = transport(func(r *http.Request) (*http.Response, error) {
		w := httptest.NewRecorder()
		if handler(w, r); r.Context().Err() != nil {
			return nil, r.Context().Err()
		}
		return w.Result(), nil
	})
	return c
}

// respondWith serves responses by method, path and query, with single quotes for double ones. Anything else is a 404.
func respondWith(answers map[string]string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		answer, ok := answers[r.Method+" "+r.URL.RequestURI()]
		if !ok {
			answer = "{'error_code':40401,'message':'Subject not found.'}"
			w.WriteHeader(http.StatusNotFound)
		}
		io.WriteString(w, strings.ReplaceAll(answer, "'", `"`))
	}
}

func TestNew_AcceptsLenientURLs(t *testing.T) {
	for urls, want := range map[string]string{
		"registry.test:8081":                         "http://registry.test:8081  ",
		" https://me:s%2Fcret@registry.test/a/b/ ":   "https://registry.test/a/b me s/cret",
		"http://me:a,b@one.test, http://two.test:80": "http://one.test,http://two.test:80 me a,b",
		"one.test,two.test":                          "http://one.test,http://two.test  ",
	} {
		c, err := New(urls, Options{})
		if err != nil || c.URL()+" "+c.options.User+" "+c.options.Password != want {
			t.Errorf("New(%q): got %+v, %v, want the URLs, user and password %q", urls, c, err, want)
		}
	}
	for _, urls := range []string{"", "ftp://a.test", "http://me:secret/x@a.test", "http://me:1/secret@a.test",
		"http://a.test?secret"} {
		if _, err := New(urls, Options{}); err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("New(%q): got error %v, want one without the secret", urls, err)
		}
	}
}

func TestClient_SendsCredentialsAndEscapesSubjects(t *testing.T) {
	var paths []string
	c := connect(t, "http://me:pw@registry.test/registry/", func(w http.ResponseWriter, r *http.Request) {
		if user, password, _ := r.BasicAuth(); user != "me" || password != "pw" {
			t.Errorf("the request's credentials: got %q and %q, want me and pw", user, password)
		}
		paths = append(paths, r.URL.RequestURI())
		io.WriteString(w, "[1]")
	})
	for _, subject := range []string{"a/b c?%", "..", ""} {
		c.Versions(t.Context(), subject)
	}
	expect.Equal(t, "requested paths", fmt.Sprint(paths), "[/registry/subjects/a%2Fb%20c%3F%25/versions]")
}

func TestClient_WorksWithARegistryThatHasFewRoutes(t *testing.T) {
	c := connect(t, "registry.test", respondWith(map[string]string{
		"POST /subjects/s/versions": "{'id':7}",
		"POST /subjects/s":          `{'subject':'s','version':2,'id':7,'schema':'\'int\''}`,
		"GET /schemas/ids/7":        `{'schema':'\'int\''}`,
		"GET /config":               "{'compatibilityLevel':'FULL'}",
		"POST /compatibility/subjects/s/versions/latest?verbose=true": `{'is_compatible':false,'messages':['no\u001b']}`,
	}))
	d := Definition{Type: schema.Avro, Text: `"int"`}
	if v, err := c.Register(t.Context(), "s", d); v.Version != 2 || v.ID != 7 || v.Type != schema.Avro {
		t.Errorf("Register: got %+v, %v, want Avro version 2 with ID 7", v, err)
	}
	if r, err := c.SchemaByID(t.Context(), 7, "other-value"); err != nil || r.ID != 7 || r.Schema.Canonical() != d.Text {
		t.Errorf("SchemaByID: got %+v, %v, want ID 7 with the schema %s", r, err, d.Text)
	}
	if level, err := c.Level(t.Context(), "s"); level != "FULL" {
		t.Errorf("Level: got %q, %v, want FULL", level, err)
	}
	if v, err := c.Check(t.Context(), "s", d); v.Compatible || fmt.Sprint(v.Reasons) != `[no\x1b]` {
		t.Errorf("Check: got %+v, %v, want it incompatible, with the reason's control character escaped", v, err)
	}
	if v, err := c.Check(t.Context(), "new", d); !v.Compatible {
		t.Errorf("Check of a new subject: got %+v, %v, want it compatible", v, err)
	}
	_, err := c.Check(t.Context(), "new", Definition{Text: "{"})
	expect.ErrorContains(t, "Check of an invalid schema", err, "is not valid JSON")
	_, err = c.LatestSchema(t.Context(), "new")
	expect.ErrorIs(t, "LatestSchema of an unknown subject", err, serde.ErrNotFound)
}

func TestClient_FollowsReferencesInTheirContext(t *testing.T) {
	c := connect(t, "registry.test", respondWith(map[string]string{
		"GET /schemas/guids/g":                        `{'subject':':.c:top','schema':'[\'null\',\'F\']','references':[{'name':'F','subject':'f','version':3}]}`,
		"GET /subjects/:.c:f/versions/3?deleted=true": `{'schema':'{\'type\':\'fixed\',\'name\':\'F\',\'size\':1}'}`,
	}))
	r, err := c.SchemaByGUID(t.Context(), "g")
	testkit.Check(t, err)
	if got, _ := r.Schema.ToJSON([]byte{2, 'x'}, nil, schema.Readable); string(got) != `"x"` || r.GUID != "g" {
		t.Errorf("got the JSON %s with the schema %+v, want \"x\" with GUID g", string(got), r)
	}
}

func TestClient_EndlessReferencesAreRejected(t *testing.T) {
	for step, part := range []string{"form a cycle", "more than 2000 schemas"} {
		version := 1
		_, err := connect(t, "registry.test", func(w http.ResponseWriter, _ *http.Request) {
			version += step
			fmt.Fprintf(w, `{"schema":"\"int\"","references":[{"name":"a","subject":"s","version":%d}]}`, version)
		}).LatestSchema(t.Context(), "s")
		expect.ErrorContains(t, "LatestSchema with endless references", err, part)
	}
}

func TestClient_ReportsWhatIsWrongWithAResponse(t *testing.T) {
	for _, c := range []struct {
		status               int
		location, body, part string
	}{
		{200, "", "<html>", "not from a schema registry"},
		{404, "", "no such page", "a schema registry is at this port and path"},
		{401, "", "", "requires credentials"},
		{502, "", "<html>", "returned 502 Bad Gateway"},
		{409, "", `{"error_code":409,"message":"incompatible\n"}`, `incompatible\n`},
		{302, "http://other.test/", "", "redirects to http://other.test/"},
		{307, "/again", "", "redirects to /again"},
	} {
		_, err := connect(t, "me:secret@registry.test", func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Host != "registry.test" {
				t.Error("it asked", r.URL.Host)
			}
			w.Header().Set("Location", c.location)
			w.WriteHeader(c.status)
			io.WriteString(w, c.body)
		}).Subjects(t.Context())
		expect.ErrorContains(t, "Subjects", err, c.part)
		if errors.Is(err, serde.ErrNotFound) || strings.Contains(err.Error(), "secret") {
			t.Errorf("Subjects: got error %v, want neither ErrNotFound nor the secret", err)
		}
	}
}

type endless struct{}

func (endless) Read(p []byte) (int, error) { return len(p), nil }

// In virtual time, the request's timeout can't come before the size limit on a slow machine.
func TestClient_AnEndlessResponseIsRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := connect(t, "registry.test", nil)
		c.http.Transport = boundedTransport{transport(func(*http.Request) (*http.Response, error) {
			return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(endless{})}, nil
		})}
		_, err := c.Subjects(t.Context())
		expect.ErrorContains(t, "Subjects with an endless response", err, "is longer than")
	})
}

func TestClient_TriesTheNextAddressWhenOneIsUnresponsive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		handler := func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Host == "silent.test" {
				<-r.Context().Done()
			}
			io.WriteString(w, `["s"]`)
		}
		if names, err := connect(t, "silent.test,good.test", handler).Subjects(t.Context()); len(names) != 1 {
			t.Errorf("Subjects: got %q, %v, want the second address's one subject", names, err)
		}
		_, err := connect(t, "silent.test", handler).Subjects(t.Context())
		expect.ErrorContains(t, "Subjects of an unresponsive registry", err, "did not respond within 15s")
		expect.ErrorIs(t, "Subjects of an unresponsive registry", err, context.DeadlineExceeded)
	})
}

func FuzzAnswer(f *testing.F) {
	f.Add(200, `{"schemaType":"JSON","schema":"{}","references":[{"name":"a","subject":":.c:s","version":1}]}`)
	f.Add(404, `{"error_code":40403,"message":"Schema not found"}`)
	f.Fuzz(func(t *testing.T, status int, body string) {
		r, err := connect(t, "registry.test", func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(max(200, min(status, 599)))
			io.WriteString(w, body)
		}).SchemaByID(t.Context(), 1, "s")
		if (err == nil) != (r.Schema != nil) {
			t.Fatalf("SchemaByID: got %+v, %v, want either a schema or an error", r, err)
		}
	})
}
