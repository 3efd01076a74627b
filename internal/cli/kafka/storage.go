package kafka

import (
	"cmp"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"os"

	"github.com/spf13/pflag"

	"github.com/kbroker/kbroker/internal/auth/firstusers"
	"github.com/kbroker/kbroker/internal/auth/sasl"
	"github.com/kbroker/kbroker/internal/cli/machine"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/config/sources"
)

// storageTool returns kafka-storage, which generates cluster IDs and prepares a node's first startup. kbroker formats
// its directories itself, so the format command stores only what the broker configuration doesn't contain: the cluster
// ID, the initial SCRAM users and the initial quorum options.
func storageTool() tool {
	const same = "Short form of the previous option."
	return tool{"The Kafka storage tool.", []option{{"random-uuid", "", "Print a new cluster ID."},
		{"format", "", "Save the cluster ID, initial users and quorum options for the node's first startup."},
		{"info", "", "Has no effect."},
		{"config", "<FILE>", "The node's configuration file."}, {"c", "<FILE>", same},
		{"add-scram", "<USER>", "A user to create, as SCRAM-SHA-512=[name=alice,password=secret]."}, {"S", "<USER>", same},
		{"cluster-id", "<ID>", "The ID of a new cluster. Existing data keeps its ID."}, {"t", "<ID>", same},
		{"standalone", "", "This node bootstraps the cluster as its only voter."}, {"s", "", same},
		{"initial-controllers", "<LIST>", "The nodes that bootstrap the cluster, as ID@HOST:PORT:DIRECTORY-ID,..."},
		{"I", "<LIST>", same},
		{"no-initial-controllers", "", "This node joins an existing cluster."}, {"N", "", same},
		{"ignore-formatted", "", "Succeed without changes if the directory is already formatted."}, {"g", "", same},
		{"release-version", "<VERSION>", ignored}, {"r", "<VERSION>", ignored},
		{"feature", "<NAME=LEVEL>", ignored}, {"f", "<NAME=LEVEL>", ignored},
	}, func(c *call) error {
		action, err := c.oneAction("random-uuid", "format", "info")
		switch action {
		case "random-uuid":
			c.printf("%s\n", newID())
		case "format":
			return c.format()
		}
		return err
	}}
}

func (c *call) format() error {
	f := config.QuorumFormat{ClusterID: cmp.Or(c.text("cluster-id"), c.text("t")),
		Standalone:           c.has("standalone") || c.has("s"),
		InitialControllers:   cmp.Or(c.text("initial-controllers"), c.text("I")),
		NoInitialControllers: c.has("no-initial-controllers") || c.has("N")}
	modes := 0
	for _, given := range []bool{f.Standalone, f.InitialControllers != "", f.NoInitialControllers} {
		if given {
			modes++
		}
	}
	if modes > 1 {
		return usageErrorf("Only one of --standalone, --initial-controllers and --no-initial-controllers may be given")
	}

	users := append(c.arguments["add-scram"], c.arguments["S"]...)
	file := cmp.Or(c.text("config"), c.text("c"))
	if file == "" && len(users) > 0 {
		return usageErrorf("--add-scram needs --config")
	}

	if !machine.IsHost(c.machine) { // its broker is standalone and in memory, so there is nothing to format
		if len(users) > 0 {
			return unsupportedf("--add-scram isn't supported in a container that kbroker serves")
		}
		return nil
	}

	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	config.AddFlags(flags)
	// A missing config file is an error only if there are users to add. Scripts written for Kafka's container images pass
	// the path of a file that only those images generate.
	if _, err := os.Stat(file); err == nil || len(users) > 0 {
		if err := flags.Set("config", file); err != nil {
			return err
		}
	} else if file != "" {
		fmt.Fprintf(c.Err, "warning: %v. The data directory is taken from the environment, or is the default one\n", err)
	}
	err := config.SaveQuorumFormat(sources.NewMerger(), flags, f)
	if errors.Is(err, config.ErrClusterIDNotSaved) {
		fmt.Fprintf(c.Err, "warning: %v\n", err)
		err = nil
	}
	if err != nil || len(users) == 0 {
		return err
	}
	return c.addUsers(flags, users)
}

// addUsers stores SCRAM users, which the broker creates at its first startup. The broker's data directory is determined
// from the flags and the environment.
func (c *call) addUsers(flags *pflag.FlagSet, texts []string) error {
	cfg, err := sources.Load(flags)
	if err != nil {
		return err
	}
	dir := cfg.MetadataDir
	if dir == "" {
		dir = cfg.DataDirs[0]
	}
	if cfg.InMemory() {
		return errors.New("cannot store users for a broker that keeps its data in memory. Instead, start the broker with " +
			"--user NAME:PASSWORD")
	}
	if _, err := os.Stat(dir + "/meta.properties"); err == nil {
		if c.has("ignore-formatted") || c.has("g") {
			return nil
		}
		return fmt.Errorf("%s has already been used by a broker. Add users with kafka-configs once the broker is "+
			"running, or pass --ignore-formatted to skip adding them", dir)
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

// newID returns a random cluster ID that does not start with a hyphen, which would look like an option.
func newID() string {
	for {
		var id [16]byte
		_, _ = rand.Read(id[:])
		id[6], id[8] = id[6]&0x0f|0x40, id[8]&0x3f|0x80 // a version 4 UUID
		if s := base64.RawURLEncoding.EncodeToString(id[:]); s[0] != '-' {
			return s
		}
	}
}
