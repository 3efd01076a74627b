package main

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/interbroker"
	"github.com/kbroker/kbroker/internal/base/progress"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/cli/spread"
	"github.com/kbroker/kbroker/internal/config"
)

const (
	spreadClient = "kbroker cluster spread" // its client id
	// spreadAskTime bounds how long kbroker cluster spread waits for an answer. A change has to wait for the
	// controller.
	spreadAskTime = 40 * time.Second
	// spreadTries is how often a request is sent before the command gives up. A broker may restart meanwhile.
	spreadTries = 10
	// spreadPause is the time between two attempts.
	spreadPause = time.Second
)

func (p program) clusterSpreadCommand() *cobra.Command {
	var topics, clientSettings string
	var throttle int64
	var dryRun bool
	cmd := &cobra.Command{
		Use: "spread [HOST:PORT]", Short: "Give older topics as many replicas as new ones get", Args: oneAddress,
		Long: "Shows which topics have fewer replicas than a new topic gets, adds the missing ones on brokers that have " +
			"none yet, and waits until they are in sync.\n" +
			"Their min.insync.replicas becomes a new topic's too, unless it was set for the topic. Nothing else changes, and " +
			"nothing moves away from where it is.\n" +
			"It can be interrupted, and run again at any time. It finds the cluster at HOST:PORT or --http, as kbroker " +
			"cluster status does.\n" +
			"Where clients have to log in, it does so as the first user of --user or --user-file, by SCRAM, or as the file " +
			"of --command-config says.\n\n" +
			"The exit code is 0 if all topics have their replicas in the end, else 1, and one line on standard error says " +
			"what is missing.",
		RunE: func(cmd *cobra.Command, args []string) error {
			cfg, err := config.Load(cmd.Flags())
			if err != nil {
				return err
			}
			o := spread.Options{Throttle: throttle, DryRun: dryRun}
			if topics != "" {
				expression, err := regexp.Compile("^(?:" + topics + ")$")
				if err != nil {
					return usageError{fmt.Errorf("topic: %w (allowed: a regular expression)", err)}
				}
				o.Topics = expression.MatchString
			}
			if throttle < 0 {
				return usageError{fmt.Errorf("throttle: %d (allowed: bytes a second, or 0 for none)", throttle)}
			}
			in, err := newAccess(cfg, clientSettings)
			if err != nil {
				return err
			}
			in.elsewhere = in.elsewhere || len(args) > 0 && isDefault(cfg, "listen")
			address, err := addressToAsk(cfg, args)
			if err != nil {
				return err
			}
			ctx, cancel := context.WithTimeout(cmd.Context(), 2*time.Second)
			defer cancel()
			status, _, err := askCluster(ctx, cfg, address)
			if err != nil {
				return err
			}
			endpoints, err := in.endpoints(status)
			if err != nil {
				return err
			}
			client := interbroker.New(interbroker.Config{Dial: in.dialer(endpoints), ClientID: spreadClient,
				Timeout: spreadAskTime})
			defer client.Close()
			o.Ask = func(ctx context.Context, r kmsg.Request) (kmsg.Response, error) { return askPatiently(ctx, client, r) }
			o.Meter = progress.Start(p.errOut, "partitions", progress.Count)
			defer o.Meter.Close()
			o.Out = o.Meter.Beside(p.out)
			return spread.Run(cmd.Context(), o)
		},
	}
	cmd.Flags().StringVar(&topics, "topic", "", "Only topics whose whole name this regular expression matches.")
	cmd.Flags().Int64Var(&throttle, "throttle", 0,
		"How many bytes a second each broker copies at most; 0: as many as it can.")
	cmd.Flags().StringVar(&clientSettings, "command-config", "",
		"A file with the settings of Kafka's clients, such as security.protocol and sasl.jaas.config, as Kafka's tools "+
			"take it.")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "Print what would be done, and change nothing.")
	return cmd
}

// askPatiently sends a request to any broker, and repeats it if it fails, unless the cluster lets nobody in. None of
// the command's requests does harm if it arrives twice.
func askPatiently(ctx context.Context, client *interbroker.Client, r kmsg.Request) (resp kmsg.Response, err error) {
	for range spreadTries {
		type answer struct {
			kmsg.Response
			error
		}
		answered := make(chan answer, 1)
		client.Request(0, r, func(resp kmsg.Response, err error) { answered <- answer{resp, err} })
		select {
		case a := <-answered:
			if resp, err = a.Response, a.error; err == nil {
				return resp, nil
			}
			if refused, ok := errors.AsType[refusal](err); ok {
				return nil, refused
			}
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		if !wake.Sleep(ctx, spreadPause) {
			return nil, ctx.Err()
		}
	}
	return nil, fmt.Errorf("no broker of the cluster answers: %w", err)
}
