// Command kbroker runs the broker. Its subcommands are clients and tools for operators.
//
// Exit codes: 0 on success or after a clean shutdown, 1 on failure (with a one-line message on standard error), 2 for
// an invalid command line. "kbroker exec" exits with the code of its command.
//
// # Source files
//
//	the program       main.go, commands.go, command_flags.go, aws_credentials.go
//	help and docs     help.go, hints.go, manual.go, pages.go
//	running a broker  ready.go, signals.go, ballast.go, idle_memory_*.go, controller_probes.go, image_http.go
//	finding a broker  queried_config.go, service.go, zookeeper_tools.go
//	connecting        access.go, admin_client.go, exchange.go, tls.go
//	inspecting        status.go, health.go, running_config.go
//	clusters          cluster*.go, scrub*.go
//	backups           backup*.go, restore*.go
//	tiered storage    tiered_storage*.go
//	log files         log*.go
//	migration         adopt.go, follow.go
//	test brokers      exec*.go, for_tests.go, test_broker*.go, testcontainers.go
package main
