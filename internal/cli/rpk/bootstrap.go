package rpk

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/redpanda"
)

// maxConfigFile is the maximum size of redpanda.yaml or .bootstrap.yaml.
const maxConfigFile = 1 << 20

// bootstrapCommand returns the command that translates Redpanda's cluster properties to KAFKA_* environment variables,
// one per line. The container image's start script calls it. A property that can't be translated causes a warning,
// unless it restricts access.
func (c *call) bootstrapCommand() *cobra.Command {
	return &cobra.Command{Use: "bootstrap-variables DIRECTORY [PROPERTY=VALUE]...", Hidden: true,
		Args: cobra.MinimumNArgs(1), RunE: func(_ *cobra.Command, args []string) error {
			properties := redpanda.Startup{}
			err := errors.Join(c.readConfig(filepath.Join(args[0], "redpanda.yaml"), properties.AddNodeConfig),
				c.readConfig(filepath.Join(args[0], ".bootstrap.yaml"), properties.AddBootstrapConfig))
			if err != nil {
				return err
			}
			for _, option := range args[1:] {
				properties.AddOption(option)
			}

			env := c.machine.Getenv
			user, _, _ := strings.Cut(env("RP_BOOTSTRAP_USER"), ":")
			access, err := properties.TakeAccess(redpanda.Protection{User: user,
				Authorizer: env("KAFKA_AUTHORIZER_CLASS_NAME") != ""})
			if err != nil {
				return err
			}

			variables, invalid, unsupported := properties.Variables()
			for _, variable := range append(access, variables...) {
				fmt.Fprintln(c.out, variable)
			}
			for _, property := range invalid {
				value, _ := redpanda.Format(properties[property])
				c.warn("ignoring %s: %q is not a valid value", property, value)
			}
			if len(unsupported) > 0 {
				c.warn("these properties are not supported and have no effect: %s", strings.Join(unsupported, ", "))
			}
			return nil
		}}
}

// readConfig passes a file's content to add, if the file exists. A file that can't be used is an error, as in
// Redpanda, because it may restrict access.
func (c *call) readConfig(path string, add func(content string) error) error {
	content, err := c.machine.ReadText(path, maxConfigFile)
	if err == nil {
		err = add(content)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s can't be used: %w. Correct or remove the file", path, err)
	}
	return nil
}

func (c *call) warn(format string, args ...any) {
	fmt.Fprintln(c.errs, "rpk: warning:", text.Printable(fmt.Sprintf(format, args...)))
}
