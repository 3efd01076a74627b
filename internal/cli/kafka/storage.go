package kafka

import (
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"os"

	"github.com/spf13/pflag"

	"github.com/kbroker/kbroker/internal/auth/firstusers"
	"github.com/kbroker/kbroker/internal/auth/sasl"
	"github.com/kbroker/kbroker/internal/config"
)

// storageTool makes ids, and users for a broker's first start. kbroker formats its directories itself, so nothing else
// of format has an effect.
func storageTool() tool {
	return tool{"The Kafka storage tool.", []option{{"random-uuid", "", "Print a new cluster id."},
		{"format", "", "Keep the users of --add-scram. kbroker formats a directory when it starts."},
		{"info", "", "Has no effect."},
		{"config", "<FILE>", "The broker's settings."}, {"c", "<FILE>", "The same."},
		{"add-scram", "<USER>", "A user for the first start, as SCRAM-SHA-512=[name=alice,password=secret]."},
		{"S", "<USER>", "The same."},
		{"cluster-id", "<ID>", ignored}, {"t", "<ID>", ignored},
		{"ignore-formatted", "", ignored}, {"g", "", ignored}, {"standalone", "", ignored}, {"s", "", ignored},
		{"no-initial-controllers", "", ignored}, {"N", "", ignored}, {"initial-controllers", "<LIST>", ignored},
		{"I", "<LIST>", ignored}, {"release-version", "<VERSION>", ignored}, {"r", "<VERSION>", ignored},
		{"feature", "<NAME=LEVEL>", ignored}, {"f", "<NAME=LEVEL>", ignored},
	}, func(c *call) error {
		action, err := c.one("random-uuid", "format", "info")
		if err != nil {
			return err
		}
		users := append(c.arguments["add-scram"], c.arguments["S"]...)
		switch {
		case action == "random-uuid":
			c.printf("%s\n", newID())
		case action == "format" && len(users) > 0:
			return c.addUsers(users)
		}
		return nil
	}}
}

// addUsers leaves users for the first start of the broker that has the settings of --config and the environment.
func (c *call) addUsers(texts []string) error {
	file := c.text("config") + c.text("c")
	if file == "" {
		return wrong("--add-scram needs --config")
	}
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	config.AddFlags(flags)
	if err := flags.Set("config", file); err != nil {
		return err
	}
	cfg, err := config.Load(flags)
	if err != nil {
		return err
	}
	dir := cfg.MetadataDir
	if dir == "" {
		dir = cfg.DataDirs[0]
	}
	if cfg.InMemory() {
		return errors.New("a broker that keeps its data in memory has no place for users (allowed: kbroker --user " +
			"NAME:PASSWORD)")
	}
	if _, err := os.Stat(dir + "/meta.properties"); err == nil {
		if c.has("ignore-formatted") || c.has("g") {
			return nil
		}
		return fmt.Errorf("%s has been used by a broker already (allowed: --ignore-formatted, which adds no users; "+
			"kafka-configs once the broker runs)", dir)
	}
	var users []firstusers.User
	for _, text := range texts {
		key := make([]byte, 16)
		_, _ = rand.Read(key)
		u, err := firstusers.Parse(text, func() []byte { return sasl.NewSalt(key, "") })
		if err != nil {
			return err
		}
		users = append(users, u)
	}
	return firstusers.Save(dir, users)
}

// newID makes a random cluster id that doesn't begin with a hyphen, which would look like an option.
func newID() string {
	for {
		var id [16]byte
		_, _ = rand.Read(id[:])
		id[6], id[8] = id[6]&0x0f|0x40, id[8]&0x3f|0x80 // a UUID of version 4
		if s := base64.RawURLEncoding.EncodeToString(id[:]); s[0] != '-' {
			return s
		}
	}
}
