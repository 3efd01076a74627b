package clusterlink

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/internal/registry/catalog"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
)

// schemaRecord returns a record of the schemas topic; a tombstone for an empty type.
func schemaRecord(subject string, version, id int32, avroType string) catalog.Record {
	r := catalog.Record{Key: []byte(asJSON(schemaKey{"SCHEMA", subject, version, 1}))}
	if avroType != "" {
		r.Value = fmt.Appendf(nil, `{"subject":%q,"version":%d,"id":%d,"schema":"\"%s\""}`, subject, version, id, avroType)
	}
	return r
}

func (s *fakeSource) register(records ...catalog.Record) {
	s.change(func() {
		for _, r := range records {
			s.topics[schemasTopic].partitions[0].append(batch.NewBuilder().Append(1, r.Key, r.Value).Build())
		}
	})
}

func (w *world) schemaVersions() (all []string) {
	w.locked(func() {
		for _, subject := range w.schemas.Subjects("", catalog.All) {
			for _, v := range testkit.Must(w.schemas.Versions(subject, catalog.All)) {
				all = append(all, fmt.Sprintf("%s/%d=%d%s", v.Subject, v.Version, v.ID,
					map[bool]string{true: "(deleted)"}[v.Deleted]))
			}
		}
	})
	return all
}

func TestLocal_schemas_coexist_with_those_of_the_source(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.source.create(schemasTopic, 1)
		w.source.register(schemaRecord("mirrored-value", 1, 1, "int"))
		w.start(Start{})
		before := func(subject string) (int32, error) { return w.service().BeforeSchemaChange(t.Context(), subject) }
		_, err := before("orders-key")
		w.wantError(err, "make the change in the source's registry")
		w.want(w.state(schemasTopic), "following")
		w.want(testkit.Must(before("local-value")), "1000000000")
		w.want(w.state(schemasTopic), "promoted")
		testkit.Check(t, w.Write(t.Context(), []catalog.Record{schemaRecord("local-value", 1, firstLocalSchemaID, "long")}))
		w.source.register(schemaRecord("orders-value", 1, 2, "string"), schemaRecord("gone", 1, 3, "null"),
			catalog.Record{Key: []byte(`{"keytype":"MODE","magic":0}`), Value: []byte(`{"mode":"READONLY"}`)})
		w.settle()
		w.source.register(schemaRecord("gone", 1, 3, ""), schemaRecord("local-value", 1, 0, ""))
		w.settle()
		w.want(w.schemaVersions(), "[local-value/1=1000000000 orders-value/1=2]")
		w.want(w.schemas.EffectiveMode(""), "READWRITE")
		w.wantStatus(true, "schemas ok")

		w.source.register(schemaRecord("local-value", 1, 4, "float"), schemaRecord("other", 1, 2, "bytes"))
		w.wantError(w.promote(Promote{}), "version 1 of local-value was registered both here and at the source",
			"version 1 of other has ID 2 at the source")
		w.want(w.schemaVersions(), "[local-value/1=1000000000 local-value.from-prod/1=4 orders-value/1=2]")
		testkit.Check(t, w.promote(Promote{AcceptLoss: true}))
		w.want(testkit.Must(before("orders-value")), "0")
	})
}

func TestSchemas_topic_that_is_promoted_first_shares_no_IDs(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.source.create(schemasTopic, 1)
		w.start(Start{})
		testkit.Check(t, w.promote(Promote{Topics: []string{schemasTopic}}))
		w.want(testkit.Must(w.service().BeforeSchemaChange(t.Context(), "local-value")), "1000000000")
		w.source.register(schemaRecord("orders-value", 1, 1, "int"))
		w.settle()
		w.wantStatus(true, "schemas ok")
		testkit.Check(t, w.promote(Promote{}))
		w.source.register(schemaRecord("orders-value", 2, 2, "long"))
		w.wantStatus(false, "_schemas promoted null 1 offsets are only at the source")
		testkit.Check(t, w.service().Recover(t.Context(), "prod"))
		w.want(w.schemaVersions(), "[orders-value/1=1 orders-value/2=2]")
	})
}

func TestSchemas_topic_that_appears_later_is_imported(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start(Start{})
		w.want(testkit.Must(w.service().BeforeSchemaChange(t.Context(), "local-value")), "1000000000")
		w.createLocal(schemasTopic)
		w.settle()
		w.wantStatus(true, "schemas ok")
		w.source.create(schemasTopic, 1)
		w.source.register(schemaRecord("orders-value", 1, 1, "int"))
		w.settle()
		w.wantStatus(true)
		w.want(w.schemaVersions(), "[orders-value/1=1]")
		testkit.Check(t, w.update(Update{Exclude: &[]string{schemasTopic}}))
		w.want(testkit.Must(w.service().BeforeSchemaChange(t.Context(), "orders-value")), "0")
	})
}

func TestSchemas_topic_stays_mirrored_when_the_link_gets_a_registry_URL(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.source.create(schemasTopic, 1)
		w.start(Start{})
		l := w.Image().Links()[0]
		l.Properties = map[string]string{registryURLProperty: "unused"}
		testkit.Must(w.Do(t.Context(), metadata.SetLink{Link: l}))
		w.settle()
		w.wantStatus(true, "schemas ok", "_schemas following")
	})
}

func TestSchemas_are_imported_from_a_registry_URL(t *testing.T) {
	var reads int
	responses := map[string]string{
		"/subjects":                           `[]`,
		"/subjects?deleted=true":              `["b","a"]`,
		"/subjects/a/versions?deleted=true":   `[1,2]`,
		"/subjects/a/versions":                `[2]`,
		"/subjects/a/versions/1?deleted=true": `{"subject":"a","version":1,"id":7,"schema":"\"int\""}`,
		"/subjects/a/versions/2?deleted=true": `{"subject":"a","version":2,"id":8,"schema":"\"long\""}`,
		"/subjects/b/versions?deleted=true":   `[1]`,
		"/subjects/b/versions":                `[1]`,
		"/subjects/b/versions/1?deleted=true": `{"subject":"b","version":1,"id":9,"schemaType":"JSON","schema":"{}"}`,
		"/config":                             `{"compatibilityLevel":"FULL"}`,
		"/config/a":                           `{"compatibilityLevel":"NONE"}`,
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, found := responses[r.URL.RequestURI()]
		if user, password, _ := r.BasicAuth(); user+password != "linkxyzzy" {
			http.Error(w, `{"error_code":401,"message":"Unauthorized"}`, http.StatusUnauthorized)
		} else if !found {
			http.Error(w, `{"error_code":40401,"message":"Not found"}`, http.StatusNotFound)
		} else if fmt.Fprint(w, body); strings.Contains(r.URL.Path, "/versions/") {
			reads++
		}
	}))
	defer server.Close()
	w := &world{t: t, schemas: catalog.New("")}
	w.image.Store(metadatatest.Image(t, 1))
	spec := metadata.Link{Name: "prod", Properties: map[string]string{registryURLProperty: server.URL}}
	w.wantError(checkRegistry(t.Context(), spec), "Unauthorized")
	spec.Properties[registryURLProperty] = strings.Replace(server.URL, "//", "//link:xyzzy@", 1)
	testkit.Check(t, checkRegistry(t.Context(), spec))
	l := &link{Link: spec, Service: New(Deps{Node: &fakeBroker{world: w}, Schemas: w})}
	sync := func(allSettings bool) { w.want(testkit.Must(l.syncSchemas(t.Context(), allSettings)), "[]") }
	levels := func() string {
		return fmt.Sprint(w.schemas.EffectiveSettings("a").Level, "/", w.schemas.EffectiveSettings("b").Level)
	}
	sync(false)
	w.want(w.schemaVersions(), "[a/1=7(deleted) a/2=8 b/1=9]")
	w.want(testkit.Must(w.schemas.ByID(9, "")).Type, "JSON")
	w.want(levels(), "NONE/FULL")
	responses["/config/b"] = `{"compatibilityLevel":"FORWARD"}`
	sync(false)
	sync(true)
	w.want(fmt.Sprint(reads, " ", levels()), "6 NONE/FORWARD")
	delete(responses, "/subjects/b/versions")
	sync(false)
	w.want(w.schemaVersions(), "[a/1=7(deleted) a/2=8 b/1=9(deleted)]")
}

func TestUnknown_schema_is_imported_without_waiting_for_the_next_sync(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.source.create(schemasTopic, 1)
		w.start(Start{Interval: "1h"})
		w.want(w.service().RefreshSchemas(t.Context()), "false") // the topic is mirrored
		testkit.Must(w.service().BeforeSchemaChange(t.Context(), "local-value"))
		w.source.register(schemaRecord("orders-value", 1, 1, "int"))
		w.want(w.service().RefreshSchemas(t.Context()), "true")
		w.want(w.schemaVersions(), "[orders-value/1=1]")

		w.source.register(schemaRecord("orders-value", 2, 2, "long"))
		began := time.Now()
		var lookups sync.WaitGroup
		for range 50 {
			lookups.Go(func() { w.service().RefreshSchemas(t.Context()) })
		}
		lookups.Wait()
		w.want(w.schemaVersions(), "[orders-value/1=1 orders-value/2=2]")
		w.want(int(time.Since(began)/minSchemaRefreshPause), "1") // they have shared one import
	})
}
