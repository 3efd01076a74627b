package kafka

import (
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/config"
)

// addController adds a voter to the metadata quorum. The node's configuration is read from --command-config.
func (c *call) addController() error {
	if !c.has("command-config") {
		return usageErrorf("You must supply the configuration file of the controller you are adding when using add-controller.")
	}
	node, err := c.machine.ReadProperties(c.text("command-config"))
	if err != nil {
		return err
	}
	request := kmsg.NewPtrAddRaftVoterRequest()
	request.TimeoutMillis = int32(adminTimeout.Milliseconds())
	id, err := strconv.ParseInt(strings.TrimSpace(node["node.id"]), 10, 32)
	if err != nil {
		return errors.New("node.id not found in configuration file. Is this a valid controller configuration file?")
	}
	request.VoterID = int32(id)
	dirs := config.SplitList(cmp.Or(node["metadata.log.dir"], node["log.dirs"], node["log.dir"]))
	if len(dirs) == 0 {
		return errors.New("Neither metadata.log.dir nor log.dirs were found. Is this a valid controller configuration file?")
	}
	meta, err := c.machine.ReadProperties(filepath.Join(dirs[0], "meta.properties"))
	if err != nil {
		return fmt.Errorf("%w. Start the controller before you add it", err)
	}
	if request.VoterDirectoryID, err = directoryID(meta["directory.id"]); err != nil {
		return err
	}
	var endpoints []string
	request.Listeners, endpoints = controllerEndpoints(node)
	if len(endpoints) == 0 {
		return errors.New("No listener is named in controller.listener.names. Is this a valid controller configuration file?")
	}
	verb := "DRY RUN of adding"
	if !c.has("dry-run") {
		if err := c.connectAdmin(); err != nil {
			return err
		}
		response, err := request.RequestWith(c.ctx, c.client)
		if err != nil {
			return err
		}
		if err := exception(response.ErrorCode, response.ErrorMessage); err != nil {
			return err
		}
		verb = "Added"
	}
	c.printf("%s controller %d with directory id %s and endpoints: %s\n", verb, id, meta["directory.id"],
		strings.Join(endpoints, ", "))
	return nil
}

// controllerEndpoints returns a node's controller listeners, both as request fields and as text for the output.
func controllerEndpoints(node map[string]string) (listeners []kmsg.AddRaftVoterRequestListener, shown []string) {
	entries := slices.Concat(config.SplitList(node["advertised.listeners"]), config.SplitList(node["listeners"]))
	for _, name := range config.SplitList(strings.ToUpper(node["controller.listener.names"])) {
		for _, entry := range entries {
			listener, address, _ := strings.Cut(entry, "://")
			host, port, _ := net.SplitHostPort(address)
			number, err := strconv.ParseUint(port, 10, 16)
			if err != nil || !strings.EqualFold(listener, name) {
				continue
			}
			host = cmp.Or(host, "localhost")
			listeners = append(listeners, kmsg.AddRaftVoterRequestListener{Name: name, Host: host, Port: uint16(number)})
			shown = append(shown, name+"://"+net.JoinHostPort(host, port))
			break
		}
	}
	return listeners, shown
}

func (c *call) removeController() error {
	number := cmp.Or(c.text("controller-id"), c.text("i"))
	directory := cmp.Or(c.text("controller-directory-id"), c.text("d"))
	id, err := strconv.ParseInt(number, 10, 32)
	if err != nil || id < 0 || directory == "" {
		return usageErrorf("remove-controller needs --controller-id and --controller-directory-id")
	}
	request := kmsg.NewPtrRemoveRaftVoterRequest()
	request.VoterID = int32(id)
	if request.VoterDirectoryID, err = directoryID(directory); err != nil {
		return err
	}
	verb := "DRY RUN of removing "
	if !c.has("dry-run") {
		if err := c.connectAdmin(); err != nil {
			return err
		}
		response, err := request.RequestWith(c.ctx, c.client)
		if err != nil {
			return err
		}
		if err := exception(response.ErrorCode, response.ErrorMessage); err != nil {
			return err
		}
		verb = "Removed "
	}
	c.printf("%s KRaft controller %d with directory id %s\n", verb, id, directory) // prints two spaces, like Kafka
	return nil
}

func directoryID(text string) ([16]byte, error) {
	id, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || len(id) != 16 {
		return [16]byte{}, fmt.Errorf("%q is not a directory ID. Run 'kafka-metadata-quorum describe --replication' to "+
			"list the directory IDs", text)
	}
	return [16]byte(id), nil
}
