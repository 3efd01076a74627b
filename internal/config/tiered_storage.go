package config

import (
	"net/url"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

const (
	ownTieredStorage    = "tiered-storage"
	ownTieredEncryption = "tiered-storage-sse"
	ownTieredKMSKey     = "tiered-storage-sse-kms-key-id"

	tieringEnable = "remote.log.storage.system.enable"
	// TieredByDefault is the setting that enables tiered storage for new topics.
	TieredByDefault = "kbroker.log.remote.storage.enable"
	// RemoteCacheBytes is the setting that limits the memory for reads from tiered storage.
	RemoteCacheBytes = "kbroker.remote.log.cache.bytes"
	// RemoteVerifyDownload is the setting that makes brokers download an object before they delete its local records.
	RemoteVerifyDownload = "kbroker.remote.log.verify.download"
	// minRemoteCacheBytes is the minimum size of the read cache. It has room for the block of a remote segment that one
	// consumer is reading, and for the blocks that are read ahead.
	minRemoteCacheBytes = 16 << 20
)

// kbroker reads these properties of two remote storage plug-ins: Kafka's LocalTieredStorage and Aiven's plug-in.
const (
	rsmDir        = "rsm.config.dir"
	rsmBackend    = "rsm.config.storage.backend.class"
	rsmRoot       = "rsm.config.storage.root"
	rsmKeyPrefix  = "rsm.config.key.prefix"
	rsmEncryption = "rsm.config.encryption.enabled"
	rsmBucket     = "rsm.config.storage.s3.bucket.name"
	rsmRegion     = "rsm.config.storage.s3.region"
	rsmEndpoint   = "rsm.config.storage.s3.endpoint.url"
	rsmPathStyle  = "rsm.config.storage.s3.path.style.access.enabled"
	rsmAccessKey  = "rsm.config.storage.aws.access.key.id"
	rsmSecretKey  = "rsm.config.storage.aws.secret.access.key"
)

var tieredStorageSettings = []ownSetting{
	{name: ownTieredStorage, argument: "s3://BUCKET/PATH|DIR|memory:",
		doc: "Object store for the older records of topics with remote.storage.enable=true. All brokers of a cluster must " +
			"use the same store. S3 credentials, region and endpoint are resolved as in the AWS CLI."},
	{name: ownTieredEncryption, argument: "TYPE",
		doc: "Server-side encryption of the objects in the --tiered-storage bucket: AES256, aws:kms or aws:kms:dsse. The " +
			"default is the bucket's setting."},
	{name: ownTieredKMSKey, argument: "ID",
		doc: "Encrypt the objects in the --tiered-storage bucket with this KMS key."},
}

// TieredStorage is the object store of tiered topics.
type TieredStorage struct {
	// Location is s3://BUCKET/PATH, an absolute directory or MemoryDataDir; empty if there is no tiered storage.
	Location string
	// The remaining fields are for S3. Empty ones are resolved as in the AWS CLI.
	Endpoint, Region string
	// Addressing is "path", "virtual" or empty.
	Addressing                   string
	AccessKeyID, SecretAccessKey Secret
	// Encryption and KMSKeyID select the server-side encryption. They are validated when the bucket is opened.
	Encryption, KMSKeyID string
}

// IsS3 reports whether the store is a bucket.
func (t TieredStorage) IsS3() bool { return strings.HasPrefix(t.Location, "s3://") }

// tieredStorage reads --tiered-storage, or else the properties of a plug-in. It sets remote.log.storage.system.enable
// according to whether a store is configured, and removes the plug-in properties that it has used, so that their
// secrets are not exposed elsewhere.
func (b *builder) tieredStorage(c *Config) (err error) {
	enable, _ := b.get(tieringEnable)
	v := b.own[ownTieredStorage]
	switch {
	case trim(v.joined()) != "":
		if normalizeBool(enable.Value) == "false" {
			b.warn(enable.Origin, "%s=false is ignored: tiered storage is enabled by %s", tieringEnable, v.origin.place())
		}
	case normalizeBool(enable.Value) == "true":
		if v = b.pluginLocation(c, enable); v.joined() == "" {
			enable.Value = "false"
			b.kafka[tieringEnable] = enable
		}
	}
	if trim(v.joined()) == "" {
		if s, _ := b.get(TieredByDefault); normalizeBool(s.Value) == "true" {
			return propertyProblem(s)("tiered storage is not configured. Set --%s", ownTieredStorage)
		}
		return b.tieredEncryption(&c.TieredStorage)
	}
	if c.TieredStorage.Location, err = tieredLocation(c, v); err != nil {
		return err
	}
	b.own[ownTieredStorage] = ownValue{values: []string{c.TieredStorage.Location}, origin: v.origin}
	b.kafka[tieringEnable] = Setting{Name: tieringEnable, Value: "true", Origin: v.origin}
	if b.release < Kafka36 {
		b.warn(v.origin, "Kafka %s has no remote.storage.enable, so clients can't enable tiered storage for a topic. Use "+
			"--%s 3.6 or later", b.release, ownKafkaVersion)
	}
	b.fitRemoteCache(c)
	if err := b.tieredEncryption(&c.TieredStorage); err != nil {
		return err
	}
	if c.TieredStorage.IsS3() {
		return b.s3Properties(&c.TieredStorage)
	}
	return nil
}

// tieredEncryption reads the server-side encryption. It rejects that for any store but a bucket, so that users don't
// assume that a directory is encrypted.
func (b *builder) tieredEncryption(t *TieredStorage) error {
	for _, name := range []string{ownTieredEncryption, ownTieredKMSKey} {
		if v := b.own[name]; trim(v.joined()) != "" && !t.IsS3() {
			return v.problem(name, "applies only if --%s is s3://BUCKET/PATH", ownTieredStorage)
		}
	}
	t.Encryption = trim(b.own[ownTieredEncryption].joined())
	t.KMSKeyID = trim(b.own[ownTieredKMSKey].joined())
	return nil
}

// take removes a plug-in's property from the builder, and returns it.
func (b *builder) take(name string) Setting {
	s := b.kafka[name]
	delete(b.kafka, name)
	s.Value = trim(s.Value)
	return s
}

// pluginLocation returns the store that a plug-in's properties describe. If kbroker can't use that store, the broker
// starts without tiered storage, so that an existing Kafka server.properties doesn't prevent startup.
func (b *builder) pluginLocation(c *Config, enable Setting) ownValue {
	const consequence = "so tiered storage is disabled, and topics with remote.storage.enable=true are rejected"
	backend, hasBackend := b.get(rsmBackend)
	class := trim(backend.Value)
	class = class[strings.LastIndexByte(class, '.')+1:]
	if s, _ := b.get(rsmEncryption); normalizeBool(s.Value) == "true" {
		b.warn(s.Origin, "client-side encryption is not supported, %s. Use the bucket's encryption, and remove %s",
			consequence, rsmEncryption)
		return ownValue{}
	}

	for _, plugin := range []struct{ property, class, scheme string }{
		{rsmBucket, "S3Storage", "s3://"}, {rsmRoot, "FileSystemStorage", ""}, {rsmDir, "", ""},
	} {
		otherBackend := hasBackend && class != plugin.class
		if _, set := b.get(plugin.property); !set || otherBackend {
			continue
		}
		s := b.take(plugin.property)
		b.take(rsmBackend)
		location := plugin.scheme + s.Value
		if prefix := strings.Trim(b.take(rsmKeyPrefix).Value, "/"); prefix != "" {
			location += "/" + prefix
		}
		return ownValue{values: []string{location}, origin: s.Origin}
	}

	switch {
	case hasBackend && class != "S3Storage" && class != "FileSystemStorage":
		b.warn(backend.Origin, "the storage backend %.100s is not supported, %s. Use S3 or a directory", class, consequence)
	case c.InMemory() && !hasBackend:
		return ownValue{values: []string{MemoryDataDir}, origin: enable.Origin}
	default:
		b.warn(enable.Origin, "no object store is configured, %s. Set --%s, %s or %s", consequence, ownTieredStorage,
			rsmBucket, rsmDir)
	}
	return ownValue{}
}

// tieredLocation validates a store's location, and returns it in the format of TieredStorage.Location.
func tieredLocation(c *Config, v ownValue) (string, error) {
	location := trim(v.joined())
	scheme, rest, _ := strings.Cut(location, "://")
	bucket, _, _ := strings.Cut(rest, "/")
	switch {
	case isURL(location) && !strings.EqualFold(scheme, "s3"):
		return "", v.problem(ownTieredStorage, "%.20s:// is not supported. Use s3://BUCKET/PATH, with AWS_ENDPOINT_URL "+
			"for a server other than Amazon S3, or a directory", scheme)
	case isURL(location) && (!isName(bucket, 255, "._~-") || strings.ContainsAny(rest, "?#")):
		// The value isn't shown: it may contain credentials.
		return "", v.problem(ownTieredStorage, "invalid S3 location. Use s3://BUCKET/PATH, and set AWS_ENDPOINT_URL, "+
			"AWS_REGION and the credentials in the environment")
	case isURL(location):
		return "s3://" + rest, nil
	case location == MemoryDataDir && !c.InMemory():
		return "", v.problem(ownTieredStorage, "%s needs --%s %[1]s as well; otherwise a restart would lose the tiered "+
			"records. Use a directory or a bucket", MemoryDataDir, ownDataDir)
	case location == MemoryDataDir:
		return location, nil
	case location == "memory" || strings.HasPrefix(location, MemoryDataDir) || strings.HasPrefix(location, "s3:") ||
		slices.Contains([]string{"true", "false"}, normalizeBool(location)):
		return "", v.problem(ownTieredStorage, "invalid location %.100q: must be s3://BUCKET/PATH, a directory or %s",
			location, MemoryDataDir)
	}
	dir, err := Path(location)
	if err == nil {
		dir, err = filepath.Abs(dir)
	}
	if err != nil {
		return "", v.problem(ownTieredStorage, "%v", err)
	}
	for _, data := range c.DataDirs {
		if !c.InMemory() && isWithin(dir, data) {
			return "", v.problem(ownTieredStorage, "%s is in the data directory %s. Use a directory outside the data "+
				"directory", dir, data)
		}
	}
	return dir, nil
}

// isWithin reports whether an absolute path is the directory parent or lies below it.
func isWithin(path, parent string) bool {
	if abs, err := filepath.Abs(parent); err == nil {
		parent = abs
	}
	for !sameDirectory(path, parent) {
		if target, err := filepath.EvalSymlinks(path); err == nil && target != path && isWithin(target, parent) {
			return true
		}
		if filepath.Dir(path) == path {
			return false
		}
		path = filepath.Dir(path)
	}
	return true
}

// s3Properties reads the S3 settings of Aiven's plug-in. They also apply to the bucket of --tiered-storage.
func (b *builder) s3Properties(t *TieredStorage) error {
	endpoint, style := b.take(rsmEndpoint), b.take(rsmPathStyle)
	key, secret := b.take(rsmAccessKey), b.take(rsmSecretKey)
	t.Endpoint, t.Region = endpoint.Value, b.take(rsmRegion).Value
	t.AccessKeyID, t.SecretAccessKey = Secret(key.Value), Secret(secret.Value)
	t.Addressing = map[string]string{"true": "path", "false": "virtual"}[normalizeBool(style.Value)]

	u, err := url.Parse(t.Endpoint)
	isHTTP := err == nil && u.Host != "" && (u.Scheme == "http" || u.Scheme == "https")
	switch {
	case t.Endpoint != "" && !isHTTP:
		return propertyProblem(endpoint)("must be a URL such as https://s3.example.com:9000")
	case style.Value != "" && t.Addressing == "":
		return propertyProblem(style)("must be true or false, not %.100q", style.Value)
	case key.Value != "" && secret.Value == "":
		return propertyProblem(key)("%s is missing. Set both or neither", rsmSecretKey)
	case key.Value == "" && secret.Value != "":
		return propertyProblem(secret)("%s is missing. Set both or neither", rsmAccessKey)
	}
	return nil
}

// fitRemoteCache caps the default size of the read cache at a quarter of the memory budget.
func (b *builder) fitRemoteCache(c *Config) {
	if _, set := b.get(RemoteCacheBytes); set || c.MemoryBudget == 0 {
		return
	}
	if bytes := max(c.MemoryBudget/4, minRemoteCacheBytes); bytes < new(Static).Long(RemoteCacheBytes) {
		b.kafka[RemoteCacheBytes] = Setting{Name: RemoteCacheBytes, Value: strconv.FormatInt(bytes, 10),
			Origin: b.own[ownMemoryBudget].origin}
	}
}

// checkLocalRetention rejects a broker's local retention that exceeds its total retention.
func (s *Static) checkLocalRetention() error {
	if !s.Bool(tieringEnable) {
		return nil
	}
	l := Layers{Static: s}
	for _, unit := range []string{"bytes", "ms"} {
		name := "log.local.retention." + unit
		total, local := l.Long(Topic, "retention."+unit), s.Long(name)
		if total >= 0 && (local == -1 || local > total) {
			return s.invalid(name, "invalid value %d: must be -2, or from 0 to log.retention.%s (%d)", local, unit, total)
		}
	}
	return nil
}
