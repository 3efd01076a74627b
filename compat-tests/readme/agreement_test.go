package readme

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
)

const (
	offsetsTopic = "__consumer_offsets"
	// unknownCount is the console's record count for a topic with an offline partition.
	unknownCount = -1
)

// emergency is what a Kafka client experiences.
type emergency struct {
	name string
	// applies keeps a check from passing before the emergency has reached the client.
	applies func(clientView) bool
	// triesWrite makes the client produce a record, which would change what a procedure counts if it were accepted.
	triesWrite bool
}

var (
	brokerDown = emergency{name: "a broker is down", applies: func(v clientView) bool {
		return v.brokers == 2 && v.underReplicated > 0 && v.offline == 0
	}}
	majorityLost = emergency{name: "all partitions are offline", applies: func(v clientView) bool {
		return v.brokers == 1 && v.offline == v.partitions
	}}
	partitionOffline = emergency{name: "one partition is offline", applies: func(v clientView) bool {
		return v.offline == 1
	}}
	recordsDamaged = emergency{name: "records can't be read", applies: func(v clientView) bool {
		return len(v.damaged) > 0
	}}
	topicDeleted = emergency{name: "the topic is gone", applies: func(v clientView) bool {
		_, exists := v.records["orders"]
		return !exists && v.healthy()
	}}
	diskFull = emergency{name: "writes are rejected", triesWrite: true, applies: func(v clientView) bool {
		return v.rejectsWrites
	}}
)

// expectAgreement waits until a client of the broker experiences the emergency, and kbroker status, /metrics and the
// console's API all report what that client sees.
func (o *operator) expectAgreement(b *proc.Broker, e emergency) {
	o.t.Helper()
	testkit.Eventually(o.t, time.Minute, func() error {
		seen, err := viewOfClient(b, e)
		if err != nil {
			return fmt.Errorf("the client: %w", err)
		}
		if !e.applies(seen) {
			return fmt.Errorf("the client sees %+v, want that %s", seen, e.name)
		}

		output, failure := o.command(b, "kbroker status").CombinedOutput()
		status := string(output)
		err = errors.Join(statusAgrees(seen, status, failure == nil), o.metricsAgree(b, seen),
			o.consoleHealthAgrees(b, seen, status), o.consoleListsAgree(b, seen))
		if err != nil {
			return fmt.Errorf("the client sees %+v, but\n%w", seen, err)
		}
		return nil
	})
}

// clientView is what a client finds that starts from one broker, and uses only the Kafka protocol.
type clientView struct {
	brokers                              int // that respond
	partitions, offline, underReplicated int
	// led counts the partitions that the first broker serves.
	led int
	// records counts the offsets of each topic, without the internal ones.
	records map[string]int64
	// damaged has the topics with records that a consumer doesn't get. In those of blocked, it stops there.
	damaged, blocked []string
	groupsOffline    bool // a partition of __consumer_offsets is offline
	rejectsWrites    bool
}

func (v clientView) healthy() bool {
	return v.offline == 0 && v.underReplicated == 0 && len(v.damaged) == 0 && !v.rejectsWrites
}

func viewOfClient(b *proc.Broker, e emergency) (clientView, error) {
	v := clientView{records: map[string]int64{}}
	cluster, err := request[*kmsg.MetadataResponse](b.Addr, &kmsg.MetadataRequest{Version: 9})
	if err != nil {
		return v, err
	}

	addresses := map[int32]string{}
	for _, broker := range cluster.Brokers {
		address := net.JoinHostPort(broker.Host, strconv.Itoa(int(broker.Port)))
		if _, err := request[*kmsg.ApiVersionsResponse](address, &kmsg.ApiVersionsRequest{}); err == nil {
			addresses[broker.NodeID] = address
		}
	}
	v.brokers = len(addresses)

	for _, topic := range cluster.Topics {
		for _, p := range topic.Partitions {
			// A broker names itself as the controller.
			v.addPartition(*topic.Topic, p, addresses[p.Leader], p.Leader == cluster.ControllerID)
		}
	}
	maps.DeleteFunc(v.records, func(topic string, _ int64) bool { return strings.HasPrefix(topic, "_") })

	if e.triesWrite {
		records := batch.NewBuilder()
		records.Append(time.Now().UnixMilli(), nil, make([]byte, 900_000))
		resp, err := request[*kmsg.ProduceResponse](b.Addr, testkit.ProduceRequest("orders", 0, -1, records.Build()))
		if err != nil {
			return v, err
		}
		v.rejectsWrites = resp.Topics[0].Partitions[0].ErrorCode == kerr.KafkaStorageError.Code
	}
	return v, nil
}

// addPartition asks a partition's leader for its offsets and records. leader is "" if it doesn't respond.
func (v *clientView) addPartition(topic string, p kmsg.MetadataResponseTopicPartition, leader string, isLocal bool) {
	v.partitions++
	if len(p.ISR) < len(p.Replicas) {
		v.underReplicated++
	}

	start, startErr := listOffset(leader, topic, p.Partition, -2)
	end, endErr := listOffset(leader, topic, p.Partition, -1)
	if startErr != nil || endErr != nil {
		v.offline++
		v.records[topic] = unknownCount
		v.groupsOffline = v.groupsOffline || topic == offsetsTopic
		return
	}

	if isLocal {
		v.led++
	}
	if v.records[topic] != unknownCount {
		v.records[topic] += end - start
	}
	if strings.HasPrefix(topic, "_") { // compacted
		return
	}

	read, err := countRecords(leader, topic, p.Partition, start, end)
	if read < end-start {
		v.damaged = append(v.damaged, topic)
	}
	if err != nil {
		v.blocked = append(v.blocked, topic)
	}
}

func listOffset(leader, topic string, partition int32, timestamp int64) (int64, error) {
	if leader == "" {
		return 0, kerr.LeaderNotAvailable
	}
	resp, err := request[*kmsg.ListOffsetsResponse](leader, testkit.ListOffsetsRequest(topic, partition, timestamp))
	if err != nil {
		return 0, err
	}
	found := resp.Topics[0].Partitions[0]
	return found.Offset, kerr.ErrorForCode(found.ErrorCode)
}

// countRecords returns how many offsets of a range a consumer gets, including transaction markers.
func countRecords(leader, topic string, partition int32, offset, end int64) (count int64, _ error) {
	for offset < end {
		req := testkit.FetchRequest(topic, offset)
		req.Topics[0].Partitions[0].Partition = partition
		resp, err := request[*kmsg.FetchResponse](leader, req)
		if err != nil {
			return count, err
		}

		options := kgo.ProcessFetchPartitionOpts{Offset: offset, KeepControlRecords: true}
		fetched, next := kgo.ProcessFetchPartition(options, &resp.Topics[0].Partitions[0], kgo.DefaultDecompressor(), nil)
		count += int64(len(fetched.Records))
		if fetched.Err != nil {
			return count, fetched.Err
		}
		if next <= offset {
			return count, fmt.Errorf("no records at offset %d", offset)
		}
		offset = next
	}
	return count, nil
}

// request sends one request without retries, which would hide what the broker responds.
func request[R kmsg.Response](address string, req kmsg.Request) (none R, _ error) {
	const timeout = 20 * time.Second
	conn, err := net.DialTimeout("tcp", address, timeout)
	if err != nil {
		return none, err
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(timeout)); err != nil {
		return none, err
	}
	resp, err := testkit.Exchange(conn, req)
	if err != nil {
		return none, err
	}
	return resp.(R), nil
}

// differs returns an error if got isn't want.
func differs(what string, got, want any) error {
	if fmt.Sprint(got) == fmt.Sprint(want) {
		return nil
	}
	return fmt.Errorf("%s: got %v, want %v", what, got, want)
}

// submatch returns the pattern's group in the text, or "nothing".
func submatch(pattern, text string) string {
	if match := regexp.MustCompile("(?m)" + pattern).FindStringSubmatch(text); match != nil {
		return match[1]
	}
	return "nothing"
}

func statusAgrees(seen clientView, status string, succeeded bool) error {
	reportsDamage := strings.Contains(status, " is damaged ") || strings.Contains(status, " lost records ")
	err := errors.Join(
		differs("kbroker status succeeds", succeeded, seen.healthy()),
		differs("offline partitions in kbroker status", submatch(`^partitions .* offline (\d+)`, status), seen.offline),
		differs("kbroker status reports damage", reportsDamage, len(seen.damaged) > 0),
		differs("kbroker status reports a full disk", strings.Contains(status, " is full: "), seen.rejectsWrites),
	)
	if err != nil {
		return fmt.Errorf("%w\n%s", err, status)
	}
	return nil
}

// metric returns the value of a metric without labels, or "nothing".
func (o *operator) metric(b *proc.Broker, name string) string {
	_, metrics := testkit.HTTP(o.t, http.MethodGet, "http://"+b.HTTP+"/metrics", "")
	return submatch("^"+name+` (\S+)$`, metrics)
}

func (o *operator) metricsAgree(b *proc.Broker, seen clientView) error {
	_, metrics := testkit.HTTP(o.t, http.MethodGet, "http://"+b.HTTP+"/metrics", "")
	want := map[string]int{
		"kafka_brokers":                seen.brokers,
		"kbroker_active_brokers":       seen.brokers,
		"kbroker_offline_partitions":   seen.offline,
		"kbroker_partition_leaders":    seen.led,
		"kbroker_log_damaged_replicas": len(seen.damaged),
		"kbroker_disk_full":            0,
	}
	if seen.rejectsWrites {
		want["kbroker_disk_full"] = 1
	}

	var errs []error
	for name, value := range want {
		errs = append(errs, differs(name, submatch("^"+name+` (\S+)$`, metrics), value))
	}
	withLeader := regexp.MustCompile(`(?m)^kafka_topic_partition_leader{.*} \d+$`).FindAllString(metrics, -1)
	_, hasOrders := seen.records["orders"]
	return errors.Join(append(errs,
		differs("partitions with a leader in kafka_topic_partition_leader", len(withLeader), seen.led),
		differs("the metrics have the topic orders", strings.Contains(metrics, `topic="orders"`), hasOrders))...)
}

// console calls the console's API, with a request such as "GET topics".
func (o *operator) console(b *proc.Broker, call string, response any) error {
	method, path, _ := strings.Cut(call, " ")
	code, body := testkit.HTTP(o.t, method, "http://"+b.HTTP+"/ui/api/"+path, "{}")
	if code != http.StatusOK {
		return fmt.Errorf("the console's %s: HTTP %d: %s", call, code, body)
	}
	return json.Unmarshal([]byte(body), response)
}

// consoleHealthAgrees checks that the console's first problem is that of kbroker status, with the same remedy.
func (o *operator) consoleHealthAgrees(b *proc.Broker, seen clientView, status string) error {
	var health struct{ Problems, Damaged []string }
	if err := o.console(b, "GET health", &health); err != nil {
		return err
	}
	err := errors.Join(
		differs("the console shows no problem", len(health.Problems) == 0, seen.healthy()),
		differs("damaged topics in the console", health.Damaged, seen.damaged),
	)
	if len(health.Problems) == 0 {
		return err
	}

	first := strings.Replace(health.Problems[0], ". To resolve this: ", ": ", 1)
	inStatus := submatch(`^! (.*)`, status)
	if first == health.Problems[0] || !strings.Contains(inStatus, first) {
		err = errors.Join(err, fmt.Errorf("the console's first problem: got %q, want %q", health.Problems[0], inStatus))
	}
	return err
}

// consoleListsAgree checks that the console has the client's topics, and says so if it can't load records or groups.
func (o *operator) consoleListsAgree(b *proc.Broker, seen clientView) error {
	type topic struct {
		Name     string
		Records  int64
		Troubled int
	}
	var topics struct{ Rows []topic }
	var groups struct{ Problems []string }
	errs := []error{o.console(b, "GET topics", &topics), o.console(b, "GET groups", &groups)}
	if seen.groupsOffline && len(groups.Problems) == 0 {
		errs = append(errs, errors.New("the console doesn't report that groups are missing"))
	}

	records := map[string]int64{}
	for _, t := range topics.Rows {
		records[t.Name] = t.Records
		if t.Records == unknownCount && t.Troubled == 0 {
			errs = append(errs, fmt.Errorf("the console shows no unhealthy partition in the offline topic %s", t.Name))
		}

		var found struct{ Problems []string }
		err := o.console(b, "POST records/search?from=start&q=no-such-text&topic="+t.Name, &found)
		failed := err != nil || len(found.Problems) > 0
		wantFailed := seen.records[t.Name] == unknownCount || slices.Contains(seen.blocked, t.Name)
		errs = append(errs, differs("the console reports that it can't read "+t.Name, failed, wantFailed))
	}
	return errors.Join(append(errs, differs("records in the console", records, seen.records))...)
}
