package native_test

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

func clientConfig(t *testing.T, lines ...string) string {
	file := filepath.Join(t.TempDir(), "client.conf")
	testkit.Check(t, os.WriteFile(file, []byte(strings.Join(lines, "\n")), 0o600))
	return "--client-config=" + file
}

func TestClientConfig_gives_the_address_unless_a_flag_or_variable_does(t *testing.T) {
	ofFile := kbrokertest.Start(t, kbrokertest.Topic("of-file", 1)).Addr()
	other := kbrokertest.Start(t, kbrokertest.Topic("other", 1)).Addr()
	for _, c := range []struct{ property, variable, flag, want string }{
		{"bootstrap.servers", "", "", "of-file"}, {"metadata.broker.list", "", "", "of-file"},
		{"bootstrap.servers", other, "", "other"}, {"bootstrap.servers", ofFile, other, "other"},
	} {
		t.Setenv("KBROKER_BROKER", c.variable)
		out, err := shell{t: t}.execute("", "topic", clientConfig(t, c.property+"="+ofFile), "--broker="+c.flag)
		if err != nil || !strings.Contains(out, c.want) {
			t.Errorf("kbroker topic with %+v: got %q, %v, want %q", c, out, err, c.want)
		}
	}
}

func TestClientConfig_accepts_the_names_of_librdkafka(t *testing.T) {
	dir := t.TempDir()
	s := shell{t, kbrokertest.Start(t, kbrokertest.Dir(dir), kbrokertest.Flag("tls", "true"),
		kbrokertest.Flag("user", `alice:se"cret`)).Addr()}
	const common = "security.protocol=sasl_ssl\nsasl.mechanisms=SCRAM-SHA-512\nsasl.username=alice"
	ca := "ssl.ca.location=" + filepath.ToSlash(filepath.Join(dir, "tls-authority.pem"))
	s.want("", "topic "+clientConfig(t, common, ca, `sasl.password=se"cret`), "No topics.")
	s.rejected("topic "+clientConfig(t, common, ca, "sasl.password=wrong"), "SASL_AUTHENTICATION_FAILED")
	s.rejected("topic "+clientConfig(t, common, `sasl.password=se"cret`), "certificate")
	s.rejected("topic "+clientConfig(t, common, ca+".missing"), "ssl.ca.location must name a PEM file")
}

func TestCommands_point_out_what_may_not_have_been_meant(t *testing.T) {
	s := shell{t, kbrokertest.Start(t).Addr()}
	for _, c := range [][2]string{
		{"topic create orders 3", "kbroker topic alter orders --partitions 3"},
		{"topic create 2025 2026", ""},
		{"produce ordrs x", "Created topic ordrs, which didn't exist. Did you mean orders?"},
		{"produce ordrs x", ""},
		{"consume ordrs -g billing", ""},
		{"group delete billing", "the cluster at " + s.broker},
		{"topic delete 3 --json", "the cluster at " + s.broker},
		{"topic delete 3 --if-exists", ""},
	} {
		if got, want := s.notices(c[0]), c[1]; !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("%s: %q, want %q", c[0], got, want)
		}
	}
}

func TestConfigs_accept_durations_and_sizes(t *testing.T) {
	s := shell{t, kbrokertest.Start(t, kbrokertest.Set("log.retention.hours", "2d")).Addr()}
	s.want("", "topic create orders -s segment.ms=1h")
	s.want("", "config describe topic orders --all --json", `"retention.ms":"172800000"`)
	s.want("", "config set topic orders retention.ms=7d retention.bytes=1GiB")
	s.rejected("config set topic orders retention.ms=6M", "minutes or months")
	s.rejected("config set topic orders retention.ms=1us", "not a multiple of 1ms")
	s.rejected("config set topic orders retention.ms=1GiB", "not a duration")
	s.want("", "config describe topic orders --json",
		`{"retention.bytes":"1073741824","retention.ms":"604800000","segment.ms":"3600000"}`)
}

func TestCommands_recognize_an_HTTP_port(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	shell{t, server.URL}.rejected("topic", "this is an HTTP port")
}

func TestProduce_names_the_invalid_record_and_the_reason(t *testing.T) {
	s := shell{t, kbrokertest.Start(t).Addr()}
	s.want("", "topic create prices -s cleanup.policy=compact")
	_, err := s.run(`{"key":"a"}`+"\n"+`{"value":"no key"}`, "produce", "prices", "--json")
	if err == nil || !strings.Contains(err.Error(), " 2: INVALID_RECORD: Compacted topic cannot accept") {
		t.Errorf("error %v", err)
	}
}
