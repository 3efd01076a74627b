// Package cases holds kdiff's cases, one file per area. A case has no expected results: Kafka's responses are the
// reference.
//
// # Source files
//
//	the list        cases.go
//	the protocol    connections.go, api_versions.go, removed_versions.go, odd_requests.go
//	topics          metadata.go, topics*.go
//	producing       produce*.go, idempotence.go, transaction*.go
//	consuming       fetch*.go, offsets_of_logs.go
//	groups          groups_*.go, migration.go, offsets_committed.go, share*.go
//	administration  admin*.go, configs*.go, log_dirs.go
//	security        security.go, sasl.go, acls.go, authorization*.go, quotas_throttled.go
//	clusters        cluster*.go
//	tiered storage  tiered*.go
package cases
