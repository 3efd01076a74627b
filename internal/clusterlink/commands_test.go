package clusterlink

import (
	"errors"
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestUpdate_changes_the_password_and_keeps_the_mirrors(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.source.password = "old"
		w.source.write("orders", 0, "a")
		w.start(Start{Properties: map[string]string{"password": "old"}, Rate: "1MiB"})
		w.source.change(func() { w.source.password = "new" })
		w.source.write("orders", 0, "b")
		w.settle()
		w.wantStatus(false, "SASL_AUTHENTICATION_FAILED")
		w.wantError(w.update(Update{Properties: &map[string]string{"password": "typo"}}), "the source cannot be used")
		w.wantError(w.update(Update{}), "changes nothing")
		testkit.Check(t, w.update(Update{Properties: &map[string]string{"password": "new"}}))
		w.wantStatus(true, "topics ok", "quotas ok")
		w.settle()
		w.want(w.values("orders", 0), "[a b]")
		w.want(w.status().Settings, "{[] [] 1048576 1s false false}")
	})
}

func TestUpdate_rejects_the_address_of_another_cluster(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start(Start{})
		testkit.Check(t, w.service().Pause(t.Context(), "prod"))
		w.settle()
		orders := w.source.topics["orders"]
		w.source.change(func() { w.source.brokers = []string{"s9:9092"}; w.source.createLocked("orders", 2) })
		w.wantError(w.update(Update{From: &[]string{"s9"}}), "appears to be a different cluster")
		w.source.change(func() { w.source.topics["orders"] = orders })
		testkit.Check(t, w.update(Update{From: &[]string{"s9"}}))
		w.want(w.status().From, "[s9:9092]")
	})
}

func TestUpdate_of_the_selection_stops_and_resumes_topics(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.source.create("audit", 1)
		w.start(Start{Topics: []string{"orders"}})
		testkit.Check(t, w.update(Update{Topics: &[]string{"audit"}}))
		testkit.Check(t, w.service().Resume(t.Context(), "prod"))
		w.wantStatus(false, "audit following", "orders stopped null the link no longer selects")
		testkit.Check(t, w.update(Update{Topics: &[]string{""}}))
		w.wantStatus(true, "audit following", "orders following")
	})
}

func TestConcurrent_changes_are_all_kept(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start(Start{})
		rate := background(func() error { return w.update(Update{Rate: new("2KiB")}) })
		forward := background(func() error { return w.update(Update{Forward: new(true)}) })
		testkit.Check(t, errors.Join(w.service().Pause(t.Context(), "prod"), rate(), forward()))
		l := w.Image().Links()[0]
		w.want(fmt.Sprint(l.BytesPerSecond, l.Forward, l.Paused), "2048 true true")
	})
}

func TestKeep_starts_without_the_source_and_follows_the_settings(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		a := Start{From: []string{"s1"}, Since: "1h"}
		keep := func() metadata.Link {
			testkit.Check(t, w.service().Keep(t.Context(), "prod", a))
			return w.Image().Links()[0]
		}
		w.source.password = "other"
		w.wantError(w.service().Keep(t.Context(), "prod", a), "SASL_AUTHENTICATION_FAILED")
		w.source.password, w.source.brokers = "", nil
		began, first := time.Now(), keep()
		w.want(time.Since(began) < time.Second, "true")
		a.Writable = true
		time.Sleep(time.Minute)
		second := keep()
		w.want(second.Writable && second.SinceMillis == first.SinceMillis, "true")
		a.Since = ""
		w.want(keep().SinceMillis, "0")
	})
}

func TestHTTP(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		handler := Handler(w.service)
		for _, c := range []struct {
			request string
			status  int
			want    string
		}{
			{`GET /follow `, 200, `[]`},
			{`GET /follow/prod `, 404, `there is no link named prod"`},
			{`PUT /follow/prod {"form": []}`, 400, `unknown field`},
			{`PUT /follow/prod {}`, 400, `from: no broker address`},
			{`PUT /follow/a%20b {"from": ["s1"]}`, 400, `not a valid link name`},
			{`PUT /follow/prod {"from": ["s2"]}`, 400, `the source cannot be used`},
			{`PUT /follow/prod {"from": ["s1"], "registry": "ftp://x"}`, 400, `must start with http`},
			{`PUT /follow/prod {"from": ["s1"], "topics": ["*"]}`, 400, `not a regular expression`},
			{`PUT /follow/prod {"from": ["s1"], "forward": true, "writable": true}`, 400, `mutually exclusive`},
			{`PUT /follow/prod {"from": ["s1"], "since": "-1h"}`, 400, `at least 0s`},
			{`PUT /follow/prod {"from": ["s1"], "interval": "13h"}`, 400, `at most 12h`},
			{`PUT /follow/prod {"from": ["s1"], "interval": "soon"}`, 400, `interval: `},
			{`PUT /follow/prod {"from": ["s1"], "rate": "1023"}`, 400, `at least 1KiB`},
			{`PUT /follow/prod {"properties": {"bootstrap.servers": "s1", "key": "xyzzy"}}`, 200, `"healthy":true`},
			{`PUT /follow/prod {"properties": {"bootstrap.servers": "s1", "key": "xyzzy"}}`, 200, `"interval":"30s"`},
			{`PUT /follow/prod {"from": ["s1"]}`, 400, `kbroker follow update`},
			{`GET /follow/other `, 404, `Existing links: prod`},
			{`PATCH /follow/prod {"rate": "1KiB/s", "noGroups": true}`, 200, `1024,"interval":"30s","noGroups":true}`},
			{`PATCH /follow/prod {"noRights": true}`, 400, `unknown field`},
			{`PATCH /follow/prod {"noAcls": true}`, 200, `"noGroups":true,"noAcls":true}`},
			{`POST /follow/prod/promote {"wait": "5s"}`, 400, `must be longer than quiet (10s)`},
			{`POST /follow/prod/promote {"wait": "2ms", "quiet": "1ms"}`, 409, `nothing was promoted`},
			{`POST /follow/prod/recover `, 400, `no promoted topic`},
			{`POST /follow/prod/pause `, 200, `"state":"paused"`},
			{`POST /follow/prod/resume `, 200, `"state":"running"`},
			{`GET /follow `, 200, `[{"name":"prod"`},
			{`DELETE /follow/prod `, 200, `{"notCompared":["orders"]}`},
			{`DELETE /follow/prod `, 404, `there is no link`},
		} {
			parts, response := strings.SplitN(c.request, " ", 3), httptest.NewRecorder()
			handler.ServeHTTP(response, httptest.NewRequest(parts[0], parts[1], strings.NewReader(parts[2])))
			if body := response.Body.String(); response.Code != c.status || !strings.Contains(body, c.want) ||
				strings.Contains(body, "xyzzy") {
				t.Errorf("%s: got %d %s, want %d %s", c.request, response.Code, body, c.status, c.want)
			}
		}
		w.want(<-w.produce(1, "orders", 0, record("x")), "{0 <nil>}")
		w.want(w.Image().LinkNotes("prod", ""), "map[]")
	})
}

func TestUpdate_of_properties_keeps_the_registry(t *testing.T) {
	old := map[string]string{registryURLProperty: "http://old", "password": "old"}
	for want, u := range map[string]Update{
		"map[password:new schema.registry.url:http://old]":  {Properties: &map[string]string{"password": "new"}},
		"map[schema.registry.url:http://file]":              {Properties: &map[string]string{registryURLProperty: "http://file"}},
		"map[password:old schema.registry.url:http://flag]": {Registry: new("http://flag")},
		"map[password:old]":                                 {Registry: new("")},
	} {
		if got := fmt.Sprint(u.properties(old)); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
