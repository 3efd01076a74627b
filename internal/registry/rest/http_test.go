package rest_test

import (
	"encoding/base64"
	"fmt"
	"net"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

const versionedType = "application/vnd.schemaregistry.v1+json"

func TestHTTP_types_methods_and_bodies(t *testing.T) {
	url := urlOf(kbrokertest.Start(t, withHTTP()...))
	for accept, want := range map[string]string{
		"": versionedType, "*/*": versionedType, "application/json": "application/json",
		"application/json, text/plain, */*":                                "application/json",
		"application/vnd.schemaregistry+json":                              "application/vnd.schemaregistry+json",
		"application/json; q=0.5, " + versionedType:                        versionedType,
		"text/html, image/gif, image/jpeg, *; q=.2, */*; q=.2":             versionedType,
		versionedType + ";q=0, application/vnd.schemaregistry+json;q=0, *": "application/json",
	} {
		if r := send(t, "GET", url+"/subjects", "", "Accept", accept); r.header.Get("Content-Type") != want {
			t.Errorf("Accept %q: %d %v", accept, r.status, r.header)
		}
	}
	send(t, "GET", url+"/subjects", "", "Accept", "text/xml").expect(t, 406, `{"error_code":406}`)
	send(t, "GET", url+"/nothing", "").expect(t, 404, `{"error_code":404,"message":"HTTP 404 Not Found"}`)
	send(t, "PATCH", url+"/config", "").expect(t, 405, `{"error_code":405}`)
	send(t, "HEAD", url+"/subjects", "").expect(t, 200, "")
	if r := send(t, "OPTIONS", url+"/config", ""); r.header.Get("Allow") != "GET, HEAD, PUT, DELETE, OPTIONS" {
		t.Errorf("OPTIONS: %v", r)
	}
	if given, made := send(t, "GET", url, "", "X-Request-ID", "x7"), send(t, "GET", url, ""); given.header.Get(
		"X-Request-ID") != "x7" || len(made.header.Get("X-Request-ID")) != 36 {
		t.Errorf("X-Request-ID: %v, %v", given.header, made.header)
	}

	register := url + "/subjects/a/versions"
	for _, contentType := range []string{versionedType, "application/octet-stream", "Application/JSON; a=b", ""} {
		send(t, "POST", register, draft(v1), "Content-Type", contentType).expect(t, 200, `{"id":1}`)
	}
	send(t, "POST", register, draft(v1), "Content-Type", "application/x-www-form-urlencoded").expect(t, 415,
		`{"error_code":415}`)
	wide := []byte{0xff, 0xfe}
	for _, c := range utf16.Encode([]rune(draft(v1) + "\r\n")) {
		wide = append(wide, byte(c), byte(c>>8))
	}
	send(t, "POST", register, string(wide)).expect(t, 200, `{"id":1}`)
	send(t, "POST", register, "\ufeff"+draft(v1)).expect(t, 200, `{"id":1}`)
	send(t, "POST", register, "").expect(t, 422, `{"error_code":422}`)
	send(t, "POST", register, `{"schema":`+v1+`}`).expect(t, 400, `{"message":"The field schema must be a string..."}`)
	for _, broken := range []string{"{", "[]", draft(v1) + "x", `{"version":1.5}`, "{\"schema\":\"\xe4\"}",
		`{"references":{}}`, strings.Repeat("[", 100_000)} {
		send(t, "POST", register, broken).expect(t, 400, `{"error_code":400}`)
	}
	if r := send(t, "DELETE", register+"/1", ""); r.body != "1" {
		t.Errorf("a delete answers %q", r.body)
	}
}

func TestHTTP_rejects_what_is_too_large_until_the_topic_allows_it(t *testing.T) {
	testkit.SlowInRace(t)
	b := kbrokertest.Start(t, withHTTP()...)
	large := func(bytes int) response {
		return send(t, "POST", urlOf(b)+"/subjects/a/versions", draft(`{"type":"int","x":"`+strings.Repeat("x", bytes)+`"}`))
	}
	large(2<<20).expect(t, 422, `{"error_code":42209,"message":"...max.message.bytes..."}`)
	large(9<<20).expect(t, 422, `{"error_code":42209}`)
	send(t, "GET", urlOf(b)+"/subjects", "").expect(t, 200, `[]`)
	setLimit(t, b, 4<<20)
	large(2<<20).expect(t, 200, `{"id":1}`)
}

func setLimit(t *testing.T, b *kbrokertest.Broker, bytes int) {
	t.Helper()
	cl := testkit.ClientOf(t, b.Addr())
	limit := kadm.AlterConfig{Name: "max.message.bytes", Value: new(fmt.Sprint(bytes))}
	if done, err := kadm.NewClient(cl).AlterTopicConfigs(t.Context(), []kadm.AlterConfig{limit}, "_schemas"); err != nil ||
		done[0].Err != nil {
		t.Fatalf("setting max.message.bytes of _schemas: got %+v, %v, want no error", done, err)
	}
}

func TestDelete_of_more_versions_than_fit_into_a_batch(t *testing.T) {
	b := kbrokertest.Start(t, withHTTP()...)
	subject := urlOf(b) + "/subjects/a"
	for i := range 50 {
		send(t, "POST", subject+"/versions", draft(fmt.Sprintf(`{"type":"int","n":%d}`, i))).expect(t, 200, `{}`)
	}
	setLimit(t, b, 500)
	send(t, "DELETE", subject, "")
	if r := send(t, "DELETE", subject+"?permanent=true", ""); r.status != 200 || strings.Count(r.body, ",") != 49 {
		t.Errorf("the permanent deletion: got %v, want 200 and 50 versions", r)
	}
	send(t, "GET", urlOf(b)+"/subjects?deleted=true", "").expect(t, 200, `[]`)
}

func TestTopic_emptying_or_deleting_it_removes_the_schemas(t *testing.T) {
	b := kbrokertest.Start(t, withHTTP(kbrokertest.Flag("registry-topic", "contracts"),
		kbrokertest.Flag("registry-compatibility", "none"))...)
	register := urlOf(b) + "/subjects/a/versions"
	send(t, "POST", register, draft(v1)).expect(t, 200, `{"id":1}`)
	send(t, "POST", register, draft(other)).expect(t, 200, `{"id":2}`)
	b.EmptyTopic(t, "contracts")
	send(t, "POST", register, draft(v3)).expect(t, 200, `{"id":3,"version":1}`)
	b.DeleteTopic(t, "contracts")
	b.CreateTopics(t, kbrokertest.NewTopic{Name: "contracts"})
	send(t, "GET", urlOf(b)+"/schemas/ids/1", "").expect(t, 404, `{"error_code":40403}`)
	send(t, "POST", register, draft(v2)).expect(t, 200, `{"id":1}`)
	b.DeleteTopic(t, "contracts")
	send(t, "GET", urlOf(b)+"/subjects", "").expect(t, 200, `[]`)
}

func TestPorts(t *testing.T) {
	taken, own := testkit.HeldAddr(t), testkit.FreeAddr(t)
	b := kbrokertest.Start(t, withHTTP(kbrokertest.Flag("registry-listen", taken, "internal://"+own))...)
	send(t, "POST", "http://"+own+"/subjects/a/versions", draft(v1)).expect(t, 200, `{"id":1}`)
	send(t, "GET", urlOf(b)+"/subjects", "").expect(t, 200, `["a"]`)
	send(t, "POST", "http://"+own+"/v1/reset", "").expect(t, 404, `{"error_code":404}`)
	for _, url := range []string{"http://" + own, urlOf(b)} {
		send(t, "DELETE", url+"/subjects/a", "", "Origin", "https://other.example").expect(t, 403, `{"error_code":403}`)
	}
	metrics := send(t, "GET", "http://"+b.HTTPAddr()+"/metrics", "").body
	for _, line := range []string{"kbroker_registry_subjects 1", `kbroker_registry_schemas{type="AVRO"} 1`,
		`kbroker_registry_refusals_total{code="403"} 2`} {
		if !strings.Contains(metrics, "\n"+line+"\n") {
			t.Errorf("the metrics lack %s", line)
		}
	}
}

func TestOff_in_production_and_where_it_would_bypass_ACLs(t *testing.T) {
	for _, option := range []kbrokertest.Option{kbrokertest.Flag("profile", "production"), authorizer,
		kbrokertest.Flag("registry", "off")} {
		own := testkit.FreeAddr(t)
		b := kbrokertest.Start(t, withHTTP(option, kbrokertest.Flag("registry-listen", own))...)
		send(t, "GET", urlOf(b)+"/subjects", "").expect(t, 403, `{"message":"...--registry=on"}`)
		if conn, err := net.Dial("tcp", own); err == nil {
			conn.Close()
			t.Error("its port is open")
		}
	}
}

var authorizer = kbrokertest.Set("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")

func TestACLs(t *testing.T) {
	b := kbrokertest.Start(t, withHTTP(authorizer, kbrokertest.Set("super.users", "User:root"),
		kbrokertest.Flag("user", "root:secret", "shop:secret", "steward:secret", "reader:secret"))...)
	cl := testkit.ClientOf(t, b.Addr(), kgo.SASL(plain.Auth{User: "root", Pass: "secret"}.AsMechanism()))
	for user, topic := range map[string]string{"shop": "orders", "steward": "_schemas"} {
		acl := kadm.NewACLs().Allow("User:" + user).Topics(topic).Operations(kadm.OpWrite).
			ResourcePatternType(kadm.ACLPatternLiteral)
		if made, err := kadm.NewClient(cl).CreateACLs(t.Context(), acl); err != nil || made[0].Err != nil {
			t.Fatalf("creating the ACL: got %+v, %v, want no error", made, err)
		}
	}
	as := func(user, method, path, body string) response {
		login := base64.StdEncoding.EncodeToString([]byte(user + ":secret"))
		return send(t, method, urlOf(b)+path, body, "Authorization", "Basic "+login)
	}
	const forbidden = `{"error_code":40301}`
	as("nobody", "GET", "/subjects", "").expect(t, 401, `{"error_code":401}`)
	as("reader", "POST", "/subjects/orders-value/versions", draft(v1)).expect(t, 403, forbidden)
	as("shop", "POST", "/subjects/orders-value/versions", draft(v1)).expect(t, 200, `{"id":1}`)
	as("shop", "POST", "/subjects/orders-key/versions", draft(v1)).expect(t, 200, `{"id":1}`)
	as("reader", "POST", "/subjects/orders-value/versions", draft(v1)).expect(t, 200, `{"id":1}`)
	as("reader", "GET", "/schemas/ids/1", "").expect(t, 200, `{}`)
	as("shop", "POST", "/subjects/payments-value/versions", draft(v1)).expect(t, 403, forbidden)
	as("shop", "POST", "/subjects/:.other:orders-value/versions", draft(v1)).expect(t, 403, forbidden)
	as("shop", "PUT", "/config/orders-value", `{"compatibility":"NONE"}`).expect(t, 403, forbidden)
	as("shop", "PUT", "/mode", `{"mode":"READONLY"}`).expect(t, 403, forbidden)
	as("shop", "DELETE", "/subjects/orders-value", "").expect(t, 403, forbidden)
	as("steward", "PUT", "/config/orders-key", `{"alias":"payments-key"}`).expect(t, 200, `{}`)
	as("shop", "POST", "/subjects/orders-key/versions", draft(v2)).expect(t, 403, forbidden)
	as("steward", "DELETE", "/subjects/orders-value", "").expect(t, 200, `[1]`)
}
