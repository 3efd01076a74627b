// Package config holds the table of all settings and the program's configuration.
//
// The table (table_*.go) lists every public setting of Kafka 4.4, by scope: topic, broker, group or client metrics.
// Each entry is a Key, with the setting's type, default, valid values and update mode. The Key of a topic or group
// setting also names the broker settings that provide its default. DescribeConfigs, the validation of dynamic changes,
// the validation at startup and the reference page all read this table. No other package hard-codes a setting's
// default. A key with Effect set changes kbroker's behavior; effect_test.go checks these marks against the source code.
// Keys without Effect are accepted, stored and returned by DescribeConfigs, so that tools can copy settings from one
// cluster to another. Settings that Kafka doesn't have are in the same table, marked as Own.
//
// Static holds the Kafka properties that the program was started with. Layers applies a cluster's dynamic configs on
// top of them, as Kafka does (KIP-226). In this package, the "own" settings of ownSetting are kbroker's flags, such as
// --data-dir, as opposed to Kafka properties. Load reads the flags, the environment and the file into a Config, which
// is everything that the broker needs to start.
//
// The tables, Static and Config are immutable, so they are safe for concurrent use. The package imports no other
// package of kbroker except internal/base/text.
//
// # Source files
//
//	the table        key.go, table_*.go, listener_keys.go, kafka_version.go, release_settings.go, reference.go
//	values           value.go, check.go, cross_validation.go, lenient_values.go, units.go, iso_duration.go, path.go
//	layers           static.go, layers.go, effective_dynamic.go
//	loading          load.go, build.go, program.go, file.go, providers.go, test_defaults.go
//	flags            own.go, flag_*.go
//	the environment  environment.go, variable_files.go, shared_variables.go, bitnami.go, java_options.go
//	diagnostics      problems.go, warnings.go, unknown_properties.go
//	listeners        listeners.go, protocol.go, advertised*.go, tool_addresses.go
//	security         tls.go, users.go, authorizer.go, container_jaas.go
//	clusters         cluster.go, roles.go, quorum*.go, voters.go, zookeeper.go
//	storage          data_location.go, memory*.go, tiered_storage.go, scrub.go
//	initial data     topics.go, restore.go, follow.go
//	HTTP             http.go, console.go, registry.go
package config
