// Package testcontainers serves the part of the Docker Engine API that Testcontainers' Kafka and Redpanda modules use.
// A Kafka container becomes an in-memory broker in this process. All other requests go to a real engine, if there is
// one.
//
// Nothing that a client sends runs on the host, names one of the host's files, or reaches another broker: commands and
// start scripts run in package shell, copied files stay in memory, and tools run for a machine.Container. Whatever is
// beyond that is passed to the engine or rejected with a reason. It is never ignored.
//
// images.go recognizes images, and programs.go has their scripts and programs. decision.go says whether a container is
// served, with spec.go and settings.go. A run executes the container's command, which starts the broker.
// secrets.go and scram_users.go give it the container's keys and users. leftovers.go deals with the containers of
// processes and runs that have ended.
//
// Server.mu guards the tables of containers, execs and networks. Each container has a mutex of its own, which is held
// while its state changes, and is taken before Server.mu. No script runs under a mutex, and nothing writes to a
// script's streams under one: they may be pipes that nobody reads.
//
// There is no support for Compose, builds, volumes, events or attaching to a container.
package testcontainers
