package main

import (
	"errors"
	"testing"

	"github.com/spf13/pflag"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestExec_allows_containers_with_one_broker(t *testing.T) {
	var o execOptions
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	o.addFlags(flags)
	testkit.Check(t, flags.Parse([]string{"--testcontainers"}))
	want := checkContainerFlags(flags) // Windows has no containers

	testkit.Check(t, flags.Parse([]string{"--brokers=1"}))
	got := errors.Join(o.checkBrokers(), checkContainerFlags(flags))
	expect.Equal(t, "whether --brokers 1 is rejected", got != nil, want != nil)
}
