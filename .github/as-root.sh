#!/usr/bin/env bash
# Runs a job's command as root, with the tools and caches of the runner's user. Only root can mount the small disks and
# the FUSE file system of some tests. No test may then be skipped for a missing prerequisite.
exec sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" REQUIRE_PREREQUISITES=all "$@"
