package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/pflag"

	"github.com/kbroker/kbroker/cmd/kbroker/execrun"
	"github.com/kbroker/kbroker/internal/localcluster"
)

const brokersFlag = "brokers"

var brokersUsage = fmt.Sprintf("Start a cluster of `N` brokers, at most %d, on consecutive ports from --listen. The "+
	"control API can stop and kill each of them.", localcluster.MaxBrokers)

// checkBrokers validates --brokers.
func (o execOptions) checkBrokers() error {
	if o.brokers < 1 || o.brokers > localcluster.MaxBrokers {
		return fmt.Errorf("--brokers must be from 1 to %d, not %d", localcluster.MaxBrokers, o.brokers)
	}
	if o.brokers > 1 && o.testcontainers {
		return errors.New("--brokers can't be used with --testcontainers, because the tests then start their own " +
			"containers, and each is one broker. Remove one of the flags")
	}
	return nil
}

// testCluster is the temporary cluster of exec --brokers.
type testCluster struct {
	*localcluster.Cluster
	*testSetup
	http localcluster.HTTPAddresses
}

// startTestCluster starts n brokers and their HTTP ports, and returns when all are ready.
func (p program) startTestCluster(ctx context.Context, flags *pflag.FlagSet, at testAddresses, n int,
) (*testCluster, error) {
	s, err := p.newTestSetup(ctx, flags, at, n)
	if err != nil {
		return nil, err
	}

	c := &testCluster{testSetup: s}
	spec := localcluster.Spec{Configs: s.configs, Logger: s.log, Clusters: s.clusters, WrapAPI: s.usage.observe}
	if c.Cluster, err = localcluster.StartWithStore(ctx, spec, s.bucket); err != nil {
		return nil, errors.Join(err, s.security.Close())
	}
	// The ports stay open after a signal, while the command cleans up.
	if c.http, err = c.ServeHTTPPorts(context.WithoutCancel(ctx), s.fallbackHTTP); err != nil {
		return nil, errors.Join(err, c.close())
	}
	return c, nil
}

// addresses implements execBrokers.
func (c *testCluster) addresses() execAddresses {
	return c.execAddresses(c.Addrs(), c.http.HTTP, c.http.RegistryURL)
}

// forPackages implements execBrokers. A test package expects one broker, so it can't borrow a cluster.
func (c *testCluster) forPackages() execrun.Broker { return nil }

// close implements execBrokers. The brokers aren't stopped, because they have no data to save.
func (c *testCluster) close() error {
	c.removeFiles()
	return c.Failure()
}
