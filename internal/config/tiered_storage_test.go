package config

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

// aiven is a server.properties for Aiven's plug-in.
const aiven = `remote.log.storage.system.enable=true
remote.log.storage.manager.class.name=io.aiven.kafka.tieredstorage.RemoteStorageManager
remote.log.metadata.manager.listener.name=PLAINTEXT
rsm.config.chunk.size=4194304
rsm.config.key.prefix=shop/
rsm.config.storage.backend.class=io.aiven.kafka.tieredstorage.storage.s3.S3Storage
rsm.config.storage.s3.bucket.name=history
rsm.config.storage.s3.region=eu-west-1
rsm.config.storage.s3.endpoint.url=http://127.0.0.1:1
rsm.config.storage.s3.path.style.access.enabled=true
rsm.config.storage.aws.access.key.id=xyzzy-id
rsm.config.storage.aws.secret.access.key=xyzzy
`

func propertiesFile(lines ...string) given {
	return given{file: map[string]string{"server.properties": strings.Join(lines, "\n")}}
}

func TestTieredStorage_location_comes_from_the_flag_or_from_plugin_properties(t *testing.T) {
	dir := t.TempDir()
	const enable = "remote.log.storage.system.enable=true"
	for name, c := range map[string]struct {
		given
		location, warning string
	}{
		"none":           {given{}, "", ""},
		"flag":           {arguments("--tiered-storage", "S3://b/p"), "s3://b/p", ""},
		"variable":       {variables(`KBROKER_TIERED_STORAGE="` + dir + `"`), dir, ""},
		"YAML":           {given{file: map[string]string{"a.yaml": "tiered-storage: s3://b"}}, "s3://b", ""},
		"memory":         {arguments("--tiered-storage=memory:", "--data-dir=memory:"), "memory:", ""},
		"Aiven":          {propertiesFile(aiven), "s3://history/shop", ""},
		"Kafka's plugin": {propertiesFile(enable, "rsm.config.dir="+filepath.ToSlash(dir)), dir, ""},
		"Aiven's directory": {propertiesFile(enable, "rsm.config.storage.root="+filepath.ToSlash(dir),
			"rsm.config.storage.backend.class=a.FileSystemStorage"), dir, ""},
		"only the property, in memory": {arguments("--set", enable, "--data-dir=memory:"), "memory:", ""},
		"only the property, on disk":   {arguments("--set", enable), "", "no object store is configured"},
		"not enabled":                  {propertiesFile(aiven, "remote.log.storage.system.enable=false"), "", ""},
		"another cloud": {propertiesFile(aiven, "rsm.config.storage.backend.class=a.GcsStorage"), "",
			"GcsStorage is not supported"},
		"encryption": {propertiesFile(aiven, "rsm.config.encryption.enabled=true"), "", "encryption is not supported"},
		"the flag wins": {arguments("--tiered-storage=s3://b", "--set=remote.log.storage.system.enable=false"), "s3://b",
			"is ignored"},
		"old release": {arguments("--tiered-storage=s3://b", "--kafka-version=3.5"), "s3://b", "3.6 or later"},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := mustLoad(t, c.given)
			if cfg.TieredStorage.Location != c.location || cfg.Static.Bool(tieringEnable) != (c.location != "") {
				t.Errorf("got the location %q, enabled=%t, want %q, enabled=%t",
					cfg.TieredStorage.Location, cfg.Static.Bool(tieringEnable), c.location, c.location != "")
			}
			if got := fmt.Sprint(cfg.Warnings); !strings.Contains(got, c.warning) || c.warning == "" && got != "[]" {
				t.Errorf("the warnings: got %s, want %q", got, c.warning)
			}
		})
	}
}

func TestAivensS3SettingsAreUsedAndTheirSecretsAreNeverShown(t *testing.T) {
	c := mustLoad(t, propertiesFile(aiven))
	want := TieredStorage{Location: "s3://history/shop", Endpoint: "http://127.0.0.1:1", Region: "eu-west-1",
		Addressing: "path", AccessKeyID: "xyzzy-id", SecretAccessKey: "xyzzy"}
	expect.Equal(t, "tiered storage", c.TieredStorage, want)
	if !slices.Equal(c.Ignored, []string{"remote.log.metadata.manager.listener.name",
		"remote.log.storage.manager.class.name", "rsm.config.chunk.size"}) {
		t.Errorf("ignored settings: got %v, want the listener name, the class name and the chunk size", c.Ignored)
	}
	if shown := fmt.Sprintf("%+v %+v %+v", c.TieredStorage, c.Effective(true), c.Static.Settings()); strings.Contains(
		shown, "xyzzy") {
		t.Errorf("the printed settings: want no secret, got %s", shown)
	}
}

func TestInvalidTieredStorageIsRejected(t *testing.T) {
	dir := t.TempDir()
	for want, g := range map[string]given{
		"gs:// is not supported":         arguments("--tiered-storage=gs://bucket"),
		"invalid S3 location":            arguments("--tiered-storage=s3://key:xyzzy@bucket/path"),
		"AWS_REGION":                     arguments("--tiered-storage=s3://bucket/path?secret=xyzzy"),
		`invalid location "s3:/b"`:       arguments("--tiered-storage=s3:/b"),
		`invalid location "true"`:        variables("KBROKER_TIERED_STORAGE=true"),
		`invalid location "memory"`:      arguments("--tiered-storage=memory"),
		"a restart would lose":           arguments("--tiered-storage=memory:"),
		"is in the data directory":       arguments("--tiered-storage", filepath.Join(dir, "a", "b"), "--data-dir", dir),
		"applies only if":                arguments("--tiered-storage", dir, "--tiered-storage-sse=AES256"),
		"must be a URL":                  propertiesFile(aiven, "rsm.config.storage.s3.endpoint.url=minio:9000"),
		"must be true or false":          propertiesFile(aiven, "rsm.config.storage.s3.path.style.access.enabled=path"),
		"access.key.id is missing":       propertiesFile(aiven, "rsm.config.storage.aws.access.key.id="),
		"secret.access.key is miss":      propertiesFile(aiven, "rsm.config.storage.aws.secret.access.key="),
		"log.retention.ms (3600000":      propertiesFile(aiven, "log.retention.hours=1", "log.local.retention.ms=3600001"),
		"tiered storage is not configur": arguments("--set", TieredByDefault+"=true"),
	} {
		t.Run(want, func(t *testing.T) {
			if _, err := load(t, g); err == nil || !strings.Contains(err.Error(), want) ||
				strings.Contains(err.Error(), "xyzzy") {
				t.Errorf("loading: got error %v, want one with %q and without the secret", err, want)
			}
		})
	}
}

func TestRemoteCacheFitsTheMemoryBudget(t *testing.T) {
	for flag, want := range map[string]int64{"--memory-budget=4GiB": 128 << 20, "--memory-budget=256MiB": 64 << 20,
		"--memory-budget=16MiB": 16 << 20, "--set=" + RemoteCacheBytes + "=1073741824": 1 << 30} {
		if got := mustLoad(t, arguments("--tiered-storage=s3://b", flag)).Static.Long(RemoteCacheBytes); got != want {
			t.Errorf("the cache with %s: got %d bytes, want %d", flag, got, want)
		}
	}
}
