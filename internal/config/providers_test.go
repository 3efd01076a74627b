package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// withProviders returns a configuration with all three providers and a directory of secrets, which replaces {dir}.
func withProviders(t *testing.T, lines ...string) given {
	t.Helper()
	dir := t.TempDir()
	for name, content := range map[string]string{"password": "xyzzy\r\n", "large": strings.Repeat("x", 1<<20),
		"secrets": "\ufeff# secrets\r\nkey = xyzzy\r\nnested=${env:KAFKA_SECRET}\r\ncount=7\r\n"} {
		testkit.Check(t, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600))
	}
	// As in Kafka, a colon ends the path of a reference, so on Windows the path must be on the current drive.
	t.Chdir(dir)
	dir = strings.ReplaceAll(dir[len(filepath.VolumeName(dir)):], `\`, `\\`)
	g := serverProperties("config.providers=file, dir,env,vault,classless", "config.providers.file.class="+fileProvider,
		"config.providers.dir.class="+directoryProvider, "config.providers.env.class="+environmentProvider,
		"config.providers.vault.class=org.example.Vault", "confluent.license=${vault:a:b}",
		strings.ReplaceAll(strings.Join(lines, "\n"), "{dir}", dir))
	g.env = map[string]string{"KAFKA_SECRET": "xyzzy"}
	return g
}

func TestProviders_resolve_references_to_files_directories_and_variables(t *testing.T) {
	for value, want := range map[string]string{
		"${file:{dir}/secrets:key}": "xyzzy", "${dir:{dir}:password}": "xyzzy", "${env:KAFKA_SECRET}": "xyzzy",
		"a ${env:KAFKA_SECRET} b ${file:{dir}/secrets:count} ${c}":                "a xyzzy b 7 ${c}",
		"${file:{dir}/secrets:nested}":                                            "${env:KAFKA_SECRET}",
		"${dir:{dir}:password}\nconfig.providers.dir.param.allowed.paths=/,{dir}": "xyzzy",
	} {
		c := mustLoad(t, withProviders(t, "ssl.key.password="+value))
		if got := c.Static.String("ssl.key.password"); got != want {
			t.Errorf("%s is %q, want %q", value, got, want)
		}
	}
	c := mustLoad(t, withProviders(t, "num.partitions=${file:{dir}/secrets:count}", "log.dirs=/${env:KAFKA_SECRET}"))
	if c.Static.Int("num.partitions") != 7 || c.DataDirs[0] != "/xyzzy" || len(c.Warnings) > 0 ||
		strings.Join(c.Ignored, " ") != "confluent.license" {
		t.Errorf("got %d partitions, data in %v, warnings %v, ignored %v; want 7, /xyzzy, none, confluent.license",
			c.Static.Int("num.partitions"), c.DataDirs, c.Warnings, c.Ignored)
	}
}

func TestProviders_reject_unresolvable_references(t *testing.T) {
	for value, want := range map[string]string{
		"${file:{dir}/secrets:other}":           "no such key",
		"${file:{dir}/nowhere:key}":             testkit.NoSuchFile(),
		"${file:key}":                           "the path is missing",
		"${dir:{dir}:nothing}":                  testkit.NoSuchFile(),
		"${dir:{dir}/sub:../password}":          "not the name of a file",
		"${env:NOTHING}":                        "variable is not set",
		"${env:a:KAFKA_SECRET}":                 "takes no path",
		"${vault:a:b}":                          "Java classes",
		"${classless:a:b}":                      "config.providers.classless.class isn't set",
		"${fiel:a:b}":                           `"fiel" isn't in config.providers`,
		"${file:a:b}\nconfig.providers=":        `"file" isn't in config.providers`,
		strings.Repeat("${dir:{dir}:large}", 5): "larger than 4 MiB",
		"${env:KAFKA_SECRET}\nconfig.providers.env.param.allowlist.pattern=KAFKA":           "the environment variable doesn't match",
		"${file:{dir}/a/../secrets:key}\nconfig.providers.file.param.allowed.paths={dir}/a": "the path is outside the directories in",
		"${file:{dir}/secrets:key}\nconfig.providers.file.param.allowed.paths={dir}/secret": "the path is outside the directories in",
	} {
		_, err := load(t, withProviders(t, "ssl.key.password="+value))
		if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "line 8: ssl.key.password") ||
			strings.Contains(err.Error(), "xyzzy") {
			t.Errorf("%s: got error %v, want %q with the line and the property, and without the secret", value, err, want)
		}
	}
}

func TestResolveProviders_replaces_references_in_client_properties(t *testing.T) {
	t.Setenv("SECRET", "xyzzy")
	p := map[string]string{"config.providers": "e", "config.providers.e.class": environmentProvider, "a": `"${e:SECRET}"`}
	if err := ResolveProviders(p); err != nil || p["a"] != `"xyzzy"` {
		t.Errorf("resolved properties: got %v, %v, want the variable's value in a", p, err)
	}
}
