package rest_test

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/control/rest"
	"github.com/kbroker/kbroker/internal/testutil/expect"
)

// dish has a field of each kind that calls have.
type dish struct {
	Name    string            `json:"name"`
	Portion *int32            `json:"portion,omitempty"`
	Hot     bool              `json:"hot,omitempty"`
	Bakes   time.Duration     `json:"bakes,omitempty"`
	Made    time.Time         `json:"made,omitzero"`
	Sides   []side            `json:"sides,omitempty"`
	Tags    []string          `json:"tags,omitempty"`
	Notes   map[string]string `json:"notes,omitempty"`
	Photo   []byte            `json:"photo,omitempty"`
	secret  string            //nolint:unused // isn't shown
}

type side struct {
	Name string `json:"name"`
}

// note has a field with a custom JSON decoder.
type note struct {
	Text verbatim `json:"text"`
}

type verbatim string

func (v *verbatim) UnmarshalJSON(b []byte) error { *v = verbatim(b); return nil }

// order is a call whose body is a list.
type order struct {
	Table  string `json:"table"`
	Quick  bool   `json:"quick,omitempty"`
	Dishes []dish `json:"dishes" rest:"body"`
}

func echo[T any](_ context.Context, in T) (T, error) { return in, nil }

func handler() http.Handler {
	return rest.Handler(func() []rest.Route {
		return []rest.Route{
			rest.Call("GET", "/dishes/{name}", "", echo[dish]),
			rest.Call("POST", "/dishes/{name}", "", echo[dish]),
			rest.Call("POST", "/menu", "", echo[[]dish]),
			rest.Call("POST", "/notes", "", echo[note]),
			rest.Call("POST", "/tables/{table}/order", "", echo[order]),
			rest.Call("POST", "/fail", "", func(context.Context, rest.Nothing) (rest.Nothing, error) {
				return rest.Nothing{}, errors.New("the kitchen is closed")
			}),
			rest.Call("POST", "/late", "", func(context.Context, rest.Nothing) (rest.Nothing, error) {
				return rest.Nothing{}, &rest.Problem{Status: http.StatusGatewayTimeout, Text: "too late",
					State: dish{Name: "soup", Bakes: time.Minute}}
			}),
		}
	}, func() []byte { return []byte(`{"openapi":"3.1.0"}`) }, slog.New(slog.DiscardHandler))
}

func TestHandler(t *testing.T) {
	h := handler()
	for _, c := range []struct{ name, request, body, want string }{
		{"fields come from path, query and body", "POST /dishes/soup?hot=true", `{"portion":2,"name":"stew"}`,
			`200 {"name":"soup","portion":2,"hot":true}`},
		{"texts of a query become what is wanted", "GET /dishes/1?portion=2&bakes=1m30s&tags=a,b&tags=c", "",
			`200 {"name":"1","portion":2,"bakes":"1m30s","bakesMillis":90000,"bakesIso":"PT1M30S","tags":["a","b","c"]}`},
		{"a duration may have days", "GET /dishes/soup?bakes=1d12h", "",
			`200 {"name":"soup","bakes":"36h0m0s","bakesMillis":129600000,"bakesIso":"P1DT12H"}`},
		{"a duration may be in ISO 8601", "GET /dishes/soup?bakes=PT0.0015S", "",
			`200 {"name":"soup","bakes":"1.5ms","bakesMillis":1.5,"bakesIso":"PT0.0015S"}`},
		{"a month is no duration", "GET /dishes/soup?bakes=P1M", "",
			`400 {"error":"bakes: \"P1M\" is not a duration: use a number with a unit, such as 500ms, 5s, 2h30m, 7d or PT5S"}`},
		{"a surrogate pair is a character", "POST /menu", `{"name":"\\ud83d \ud83d\ude00"}`,
			`200 [{"name":"\\ud83d 😀"}]`},
		{"half a surrogate pair", "POST /menu", `{"name":"\ud83d\u0041"}`, `400 {"error":"name: \\ud83d is an ` +
			`unpaired surrogate, which UTF-8 can't encode; use {\"base64\": \"...\"} for binary record data"}`},
		{"Latin-1", "POST /menu", "{\"name\":\"cr\xe8me\"}", `400 {"error":"the body isn't UTF-8: byte 12 is 0xE8; ` +
			`use {\"base64\": \"...\"} for binary record data"}`},
		{"a query that can't be read", "GET /dishes/soup?tags=100%", "",
			`400 {"error":"malformed query: invalid URL escape \"%\"; escape % as %25 and ; as %3B"}`},
		{"names of fields needn't have the right case", "POST /dishes/soup", `{"Portion":1}`,
			`200 {"name":"soup","portion":1}`},
		{"numbers and truth values do as text", "POST /dishes/soup", `{"notes":{"retention.ms":1000,"preallocate":true}}`,
			`200 {"name":"soup","notes":{"preallocate":"true","retention.ms":"1000"}}`},
		{"a time may be in milliseconds", "POST /dishes/soup", `{"made":1000}`,
			`200 {"name":"soup","made":"1970-01-01T00:00:01Z"}`},
		{"one value does where a list is wanted", "POST /dishes/soup", `{"sides":{"name":"bread"},"tags":"a"}`,
			`200 {"name":"soup","sides":[{"name":"bread"}],"tags":["a"]}`},
		{"one object does as a body that is a list", "POST /menu", `{"name":"soup"}`, `200 [{"name":"soup"}]`},
		{"a field can be the whole body", "POST /tables/7/order?quick=true", `[{"name":"soup"},{"name":"pie"}]`,
			`200 {"table":"7","quick":true,"dishes":[{"name":"soup"},{"name":"pie"}]}`},
		{"the query does as a body that is a list", "POST /menu?name=soup&hot=true", "", `200 [{"name":"soup","hot":true}]`},
		{"any JSON stays as it was written", "POST /notes", `{"text": {"z":1.0, "a":["<b>&"], "n":1e2}}`,
			`200 {"text":"{\"z\":1.0, \"a\":[\"<b>&\"], \"n\":1e2}"}`},
		{"numbers and truth values may be text", "POST /dishes/soup", `{"portion":"2","hot":"true"}`,
			`200 {"name":"soup","portion":2,"hot":true}`},
		{"null is as good as nothing", "POST /dishes/soup", `{"portion":null,"bakes":null,"sides":null,"made":null}`,
			`200 {"name":"soup"}`},
		{"bytes are base64", "POST /dishes/soup", `{"photo":"AP8="}`, `200 {"name":"soup","photo":"AP8="}`},

		{"an unknown field", "POST /dishes/soup", `{"salt":1}`, `400 {"error":"unknown field \"salt\"","allowed":[` +
			`"name","portion","hot","bakes","made","sides","tags","notes","photo"]}`},
		{"an unknown field inside", "POST /dishes/soup", `{"sides":[{"size":1}]}`,
			`400 {"error":"unknown field \"size\"","allowed":["name"]}`},
		{"an unknown part of the query", "GET /dishes/soup?salt=1", "", `400 {"error":"unknown field \"salt\"",` +
			`"allowed":["name","portion","hot","bakes","made","sides","tags","notes","photo"]}`},
		{"a duration without a unit", "POST /dishes/soup", `{"bakes":5}`,
			`400 {"error":"bakes: \"5\" is not a duration: use a number with a unit, such as 500ms, 5s, 2h30m, 7d or PT5S"}`},
		{"a time that is none", "POST /dishes/soup", `{"made":"noon"}`,
			`400 {"error":"made: \"noon\" is not a date or time: use a format such as 2026-03-01T14:30:00Z, '2026-03-01 14:30' or 2026-03-01, or milliseconds since 1970"}`},
		{"a text in place of a number", "GET /dishes/soup?portion=two", "",
			`400 {"error":"portion can't be \"two\"; it must be a whole number of 32 bits"}`},
		{"a number that is too large", "POST /dishes/soup", `{"portion":3000000000}`,
			`400 {"error":"portion can't be 3000000000; it must be a whole number of 32 bits"}`},
		{"a text in place of an object", "POST /menu", `["soup"]`,
			`400 {"error":"the body can't be \"soup\"; it must be an object"}`},
		{"a list in place of a text", "POST /dishes/soup", `{"sides":[{"name":["bread"]}]}`,
			`400 {"error":"sides.name can't be a list; it must be text"}`},
		{"a list without a body", "POST /menu", "", `400 {"error":"the body is missing; send a JSON object or list"}`},
		{"no JSON", "POST /dishes/soup", `{"name"`, `400 {"error":"the body isn't JSON: unexpected EOF"}`},
		{"two documents", "POST /dishes/soup", `{} {}`, `400 {"error":"the body has trailing data after its JSON"}`},
		{"no such path", "GET /cellar", "", `404 {"error":"there is no /cellar; GET /v1/openapi.json lists the routes"}`},
		{"no such method", "DELETE /menu", "", `405 {"error":"DELETE isn't supported here; use POST"}`},
		{"an error of the broker's", "POST /fail", "", `500 {"error":"the kitchen is closed"}`},
		{"a problem has its status and state", "POST /late", "",
			`504 {"error":"too late","state":{"name":"soup","bakes":"1m0s","bakesMillis":60000,"bakesIso":"PT1M"}}`},
		{"the description", "GET /openapi.json", "", `200 {"openapi":"3.1.0"}`},
	} {
		t.Run(c.name, func(t *testing.T) {
			method, target, _ := strings.Cut(c.request, " ")
			r := httptest.NewRequestWithContext(t.Context(), method, target, strings.NewReader(c.body))
			r.Header.Set("Content-Type", "application/json")
			if got := answer(h, r); got != c.want {
				t.Errorf("%s\nwant\n%s", got, c.want)
			}
		})
	}
}

// answer returns the status and body.
func answer(h http.Handler, r *http.Request) string {
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	body, _ := io.ReadAll(w.Result().Body)
	status, _, _ := strings.Cut(w.Result().Status, " ")
	return status + " " + strings.TrimSpace(string(body))
}

// Browsers let any page send forms and plain text to any address, but send JSON only where CORS allows it.
func TestHandler_accepts_only_JSON(t *testing.T) {
	h := handler()
	for _, c := range []struct{ name, media, want string }{
		{"a form", "application/x-www-form-urlencoded", "415"},
		{"plain text", "text/plain", "415"},
		{"no type", "", "415"},
		{"JSON with a character set", "application/json; charset=utf-8", "200"},
		{"JSON", "application/json", "200"},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/menu", strings.NewReader(`[]`))
			if c.media != "" {
				r.Header.Set("Content-Type", c.media)
			}
			if got := answer(h, r); !strings.HasPrefix(got, c.want) {
				t.Errorf("%s, want %s", got, c.want)
			}
		})
	}
}

// curl -T sends a file without a type, others with one of many.
func TestUpload_accepts_a_file_of_any_type(t *testing.T) {
	type upload struct {
		Name string `json:"name"`
		File string `json:"file,omitempty"`
	}
	h := rest.Handler(func() []rest.Route {
		return []rest.Route{rest.Upload("PUT", "/photos/{name}", "", "image/png",
			func() (int64, string) { return 10, "Crop it" },
			func(_ context.Context, in upload, file []byte) (upload, error) {
				in.File = string(file)
				return in, nil
			})}
	}, nil, slog.New(slog.DiscardHandler))
	for _, c := range []struct{ media, body, want string }{
		{"", "photo", `200 {"name":"soup","file":"photo"}`},
		{"image/png", "photo", `200 {"name":"soup","file":"photo"}`},
		{"application/x-www-form-urlencoded", "photo", `200 {"name":"soup","file":"photo"}`},
		{"", "", `200 {"name":"soup"}`},
		{"application/json", "{}", `200 {"name":"soup"}`},
		{"", "a large photo", `413 {"error":"the body is larger than 10 bytes. Crop it"}`},
	} {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodPut, "/photos/soup", strings.NewReader(c.body))
		r.Header.Set("Content-Type", c.media)
		if got := answer(h, r); got != c.want {
			t.Errorf("%q as %q: %s, want %s", c.body, c.media, got, c.want)
		}
	}
}

func TestHandler_limits_the_body_size(t *testing.T) {
	r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/menu", io.LimitReader(spaces{}, 33<<20))
	r.Header.Set("Content-Type", "application/json")
	expect.Equal(t, "the response to a body of 33 MiB", answer(handler(), r),
		`413 {"error":"the body is larger than 33554432 bytes"}`)
}

type spaces struct{}

func (spaces) Read(b []byte) (int, error) {
	for i := range b {
		b[i] = ' '
	}
	return len(b), nil
}

// A blocking call counts toward the concurrency limit until it returns.
func TestHandler_limits_concurrent_calls(t *testing.T) {
	began, end := make(chan struct{}), make(chan struct{})
	h := rest.Handler(func() []rest.Route {
		return []rest.Route{rest.Call("GET", "/wait", "", func(context.Context, rest.Nothing) (rest.Nothing, error) {
			began <- struct{}{}
			<-end
			return rest.Nothing{}, nil
		})}
	}, nil, slog.New(slog.DiscardHandler))
	ask := func() string {
		return answer(h, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/wait", nil))
	}
	answers := make(chan string)
	for range 1000 {
		go func() { answers <- ask() }()
		<-began
	}
	expect.Equal(t, "the response to a call beyond the limit", ask(),
		`503 {"error":"the limit of 1,000 concurrent calls is reached"}`)
	close(end)
	for range 1000 {
		expect.RequireEqual(t, "the response to a call within the limit", <-answers, "200 {}")
	}
}

// A call may outlast the read timeout of its body, although the server cancels a request when the read deadline
// expires.
func TestHandler_times_out_only_the_body_read(t *testing.T) {
	w := &deadlines{ResponseWriter: httptest.NewRecorder()}
	h := rest.Handler(func() []rest.Route {
		return []rest.Route{rest.Call("GET", "/wait", "", func(context.Context, rest.Nothing) (rest.Nothing, error) {
			w.now = append(w.now, "call")
			return rest.Nothing{}, nil
		})}
	}, nil, slog.New(slog.DiscardHandler))
	h.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/wait", nil))
	expect.Equal(t, "the order of read deadlines and the call", strings.Join(w.now, " "), "limited unlimited call")
}

// deadlines records changes to the read deadline.
type deadlines struct {
	http.ResponseWriter
	now []string
}

func (d *deadlines) SetReadDeadline(t time.Time) error {
	d.now = append(d.now, map[bool]string{true: "unlimited", false: "limited"}[t.IsZero()])
	return nil
}

func TestUnmarshal_takes_only_the_last_of_repeated_fields(t *testing.T) {
	got, err := rest.Unmarshal[dish]([]byte(`{"portion": "x", "tags": ["a", "b"], "portion": 2, "tags": "c"}`))
	expect.RequireNoError(t, "an invalid field before a valid one", err)
	expect.Equal(t, "portion", *got.Portion, 2)
	expect.Equal(t, "tags", got.Tags, []string{"c"})

	_, err = rest.Unmarshal[dish]([]byte(`{"portion": 2, "portion": "x", "name": "soup"}`))
	expect.ErrorContains(t, "an invalid field after a valid one", err, `portion can't be "x"`)
}
