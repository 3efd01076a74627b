package main

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/kbroker/kbroker/cmd/kbroker/execrun"
	"github.com/kbroker/kbroker/internal/control"
)

// testBrokerInfo is the one line that "kbroker for-tests" prints. The packages in sdk/ read it, so its field names must
// not change.
type testBrokerInfo struct {
	Bootstrap string `json:"bootstrap,omitempty"`
	// URL is the base URL of the HTTP listener. It includes the first user's credentials, if there are users.
	URL      string            `json:"url,omitempty"`
	Security *control.Security `json:"security,omitempty"`
	Error    string            `json:"error,omitempty"`

	// Topics and Used are only set for the broker of an exec run. It didn't start with the topics, so the caller must
	// name them in each reset. If it was used before, it may have other data than its initial data.
	Topics []control.NewTopic `json:"topics,omitempty"`
	Used   bool               `json:"used,omitempty"`
}

// forTestsCommand returns the command that runs a broker as a child process of a test run. The broker exits at EOF on
// the reader, which is normally a pipe on standard input. Every operating system closes a pipe when its writer dies, so
// the broker can't outlive its parent process.
func (p program) forTestsCommand(in io.Reader) *cobra.Command {
	cmd := &cobra.Command{
		Use: "for-tests", Short: "Run a temporary broker for tests until standard input closes",
		Long: "Run an in-memory broker on free ports until standard input closes. If a program starts the broker with a " +
			"pipe as standard input, the broker exits together with that program, even if the program is killed.\n\nThe " +
			`command prints one line of JSON: {"bootstrap": ..., "url": ...} when it is ready, or {"error": ...}. With TLS ` +
			`or SASL, the "security" field contains the CA certificate, the path of its file, and the SASL credentials.` +
			"\n\nAll broker flags are accepted. Five defaults differ from those of a normal broker: --listen and --http " +
			"use free ports on 127.0.0.1, data is kept in memory, --control is on, and --log-level is warn. KAFKA_ and " +
			"KBROKER_ environment variables other than KBROKER_KAFKA_VERSION are ignored, because they are usually " +
			"intended for the application under test or for a broker with real data.",
		Example: "  kbroker for-tests --topic orders:3 --security-protocol SASL_SSL",
	}
	addSecurityFlag(cmd.Flags())
	cmd.Flags().Bool(joinExecFlag, false, "Inside 'kbroker exec', print the addresses of the run's broker if it is free "+
		"and has the given flags. Otherwise, start a broker with the run's topics, setup file, properties and Kafka "+
		"version. The test packages pass this flag.")
	reject := func(err error) error {
		if err != nil {
			// The error is also returned, so it is printed to standard error too.
			_ = json.NewEncoder(p.out).Encode(testBrokerInfo{Error: oneLine(err)})
		}
		return err
	}
	cmd.Args = func(cmd *cobra.Command, args []string) error { return reject(noArguments(cmd, args)) }
	cmd.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error { return reject(flagError(cmd, err)) })
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		ctx, stop := cancelAtEOF(cmd.Context(), in)
		defer stop()
		return p.serveTests(ctx, cmd.Flags(), reject)
	}
	return cmd
}

// serveTests provides a broker until ctx is done. It passes an error that prevents the start through reject.
func (p program) serveTests(ctx context.Context, flags *pflag.FlagSet, reject func(error) error) error {
	member, err := p.joinExec(ctx, flags)
	if err != nil {
		return reject(err)
	}
	if member != nil && member.Broker != nil {
		defer member.Leave(execrun.Findings{}) // the run observes its own broker
		if err := json.NewEncoder(p.out).Encode(member.Broker); err != nil {
			return err
		}
		<-ctx.Done()
		return nil
	}

	b, err := p.startTestBroker(ctx, flags, testAddresses{kafka: freeAddress, http: freeAddress})
	if err != nil {
		return reject(err) // the run notices that this process has exited
	}
	if member != nil {
		defer func() { member.Leave(b.Findings(ctx)) }()
	}
	if err := json.NewEncoder(p.out).Encode(b.info()); err != nil {
		return errors.Join(err, b.close())
	}

	select {
	case <-ctx.Done():
	case <-b.Failed():
	}
	return b.close()
}

// cancelAtEOF returns a context that is canceled when the reader reaches EOF.
//
// Ctrl-C is delivered to a terminal's whole process group. If the reader is a pipe, the broker ignores the signal and
// runs until the parent process exits. The parent's tests still need the broker while they clean up or pause in a
// debugger.
func cancelAtEOF(ctx context.Context, in io.Reader) (context.Context, context.CancelFunc) {
	if file, ok := in.(*os.File); ok {
		if info, err := file.Stat(); err == nil && info.Mode()&os.ModeCharDevice == 0 {
			ignoreInterrupts()
		}
	}
	ctx, stop := context.WithCancel(ctx)
	go func() {
		defer stop()
		_, _ = io.Copy(io.Discard, in) // a read error counts as EOF
	}()
	return ctx, stop
}
