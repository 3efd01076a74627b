package kafka

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func versionsTool() tool {
	return tool{"This tool helps to retrieve broker version information.", connection, func(c *call) error {
		if err := c.connectAdmin(); err != nil {
			return err
		}
		brokers, err := c.admin.ListBrokers(c.ctx)
		if err != nil {
			return err
		}
		for _, b := range brokers {
			request := kmsg.NewPtrApiVersionsRequest()
			request.ClientSoftwareName, request.ClientSoftwareVersion = "kbroker", "tools"
			response, err := request.RequestWith(c.ctx, c.client.Broker(int(b.NodeID)))
			if err == nil {
				err = exception(response.ErrorCode, nil)
			}
			if err != nil {
				return err
			}
			rack := "null"
			if b.Rack != nil {
				rack = *b.Rack
			}
			c.printf("%s:%d (id: %d rack: %s isFenced: false) -> (\n", b.Host, b.Port, b.NodeID, rack)
			var lines []string
			for _, k := range withUnsupported(response.ApiKeys) {
				lines = append(lines, "\t"+versionLine(k))
			}
			c.printf("%s\n)\n", strings.Join(lines, ",\n"))
		}
		return nil
	}}
}

// telemetryAPIs lists the APIs that brokers advertise only if a client metrics receiver is configured. Kafka's tool
// prints them as unsupported.
var telemetryAPIs = []kmsg.Key{kmsg.GetTelemetrySubscriptions, kmsg.PushTelemetry}

// withUnsupported adds the APIs that the broker doesn't advertise, with MaxVersion -1. The result is sorted by API key.
func withUnsupported(keys []kmsg.ApiVersionsResponseApiKey) []kmsg.ApiVersionsResponseApiKey {
	for _, k := range telemetryAPIs {
		if !slices.ContainsFunc(keys, func(there kmsg.ApiVersionsResponseApiKey) bool { return there.ApiKey == int16(k) }) {
			keys = append(keys, kmsg.ApiVersionsResponseApiKey{ApiKey: int16(k), MaxVersion: -1})
		}
	}
	slices.SortFunc(keys, func(a, b kmsg.ApiVersionsResponseApiKey) int { return cmp.Compare(a.ApiKey, b.ApiKey) })
	return keys
}

// apiNameSpellings converts kmsg's API names to Kafka's spelling.
var apiNameSpellings = strings.NewReplacer("SASL", "Sasl", "ACLs", "Acls", "SCRAM", "Scram", "ProducerID", "ProducerId",
	"PartitionAssignments", "PartitionReassignments")

func versionLine(k kmsg.ApiVersionsResponseApiKey) string {
	versions := fmt.Sprint(k.MinVersion)
	if k.MaxVersion > k.MinVersion {
		versions = fmt.Sprintf("%d to %d", k.MinVersion, k.MaxVersion)
	}
	if k.MaxVersion < 0 {
		return fmt.Sprintf("%s(%d): UNSUPPORTED", kmsg.NameForKey(k.ApiKey), k.ApiKey)
	}
	ours := kmsg.RequestForKey(k.ApiKey)
	if ours == nil {
		return fmt.Sprintf("UNKNOWN(%d): %s", k.ApiKey, versions)
	}
	return fmt.Sprintf("%s(%d): %s [usable: %d]", apiNameSpellings.Replace(kmsg.NameForKey(k.ApiKey)), k.ApiKey, versions,
		min(ours.MaxVersion(), k.MaxVersion))
}

// clusterTool returns kafka-cluster, whose subcommand precedes its options.
func clusterTool() tool {
	return tool{"This tool is used to get the ID of a cluster and unregister a broker from it.",
		slices.Concat([]option{{"cluster-id", "", "Print the cluster ID."},
			{"list-endpoints", "", "List the brokers' addresses."},
			{"unregister", "", "Unregister a broker that was removed permanently."},
			{"include-fenced-brokers", "", "Include fenced brokers."},
			{"id", "<ID>", "The broker to unregister."}, {"config", "<FILE>", "Alias of --command-config."},
			{"b", "<HOST:PORT,...>", "Alias of --bootstrap-server."}, {"c", "<FILE>", "Alias of --command-config."},
			{"i", "<ID>", "Alias of --id."}}, connection),
		func(c *call) error {
			for short, long := range map[string]string{"b": "bootstrap-server", "c": "command-config", "i": "id"} {
				if c.has(short) {
					c.arguments[long] = c.arguments[short]
				}
			}
			action, err := c.oneAction("cluster-id", "list-endpoints", "unregister")
			if err != nil {
				return err
			}
			props, err := c.clientProperties([]string{"config", "command-config"}, nil)
			if err != nil {
				return err
			}
			if err := c.connect(props); err != nil {
				return err
			}
			switch action {
			case "unregister":
				return c.unregister()
			case "list-endpoints":
				return c.listEndpoints()
			}
			m, err := c.admin.BrokerMetadata(c.ctx)
			if err == nil {
				c.printf("Cluster ID: %s\n", m.Cluster)
			}
			return err
		}}
}

func (c *call) listEndpoints() error {
	request := kmsg.NewPtrDescribeClusterRequest()
	request.EndpointType, request.IncludeFencedBrokers = 1, c.has("include-fenced-brokers")
	response, err := request.RequestWith(c.ctx, c.client)
	if err == nil {
		err = exception(response.ErrorCode, response.ErrorMessage)
	}
	if err != nil {
		return err
	}
	width := 9
	for _, b := range response.Brokers {
		width = max(width, len(b.Host))
	}
	c.printf("%-10s %-*s %-10s %-10s %-10s %-15s\n", "ID", width, "HOST", "PORT", "RACK", "STATE", "ENDPOINT_TYPE")
	for _, b := range response.Brokers {
		state := "unfenced"
		if b.IsFenced {
			state = "fenced"
		}
		c.printf("%-10d %-*s %-10d %-10s %-10s %-15s\n", b.NodeID, width, b.Host, b.Port, orNull(b.Rack), state, "broker")
	}
	return nil
}

func (c *call) unregister() error {
	if err := c.need("id"); err != nil {
		return err
	}
	id, err := c.int32("id", 0)
	if err != nil {
		return err
	}
	request := kmsg.NewPtrUnregisterBrokerRequest()
	request.BrokerID = id
	response, err := request.RequestWith(c.ctx, c.client)
	if err == nil {
		err = exception(response.ErrorCode, response.ErrorMessage)
	}
	if errors.Is(err, kerr.UnsupportedVersion) {
		c.printf("The target cluster does not support the broker unregistration API.\n")
		return nil
	}
	if err == nil {
		c.printf("Broker %d is no longer registered.\n", id)
	}
	return err
}
