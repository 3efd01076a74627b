package java

import (
	"context"
	"strings"
)

// subject is a tool with the command lines on which it is compared. {bootstrap}, {dir} and the variables of the fixture
// are replaced in lines and files.
type subject struct {
	tool string
	// part distinguishes several subjects of one tool.
	part string
	setting
	// frame is the command line around "...", which isn't varied. The default names the broker.
	frame string
	// valid are the lines that are varied. With Kafka's tool, each must change something.
	valid []string
	// more are the options that are added to the valid lines, one at a time.
	more string
	// single are lines that aren't varied.
	single []string
	files  map[string]string
	input  string
	// alone is set for a tool that needs a JVM of its own, because it calls System.exit.
	alone bool
}

func (s subject) name() string {
	return strings.TrimSuffix(strings.TrimPrefix(s.tool, "kafka-")+"-"+s.part, "-")
}

func (s subject) arguments(options lineOptions) (args []string) {
	frame := s.frame
	if frame == "" {
		frame = "--bootstrap-server {bootstrap} ..."
	}
	for word := range strings.FieldsSeq(frame) {
		if word == "..." {
			args = append(args, options.words()...)
		} else {
			args = append(args, word)
		}
	}
	return args
}

// with returns a setting with one broker and the given content.
func with(content ...func(*fixture, context.Context) error) setting { return setting{content: content} }

func (s setting) authenticated() setting { s.sasl = true; return s }
func (s setting) threeBrokers() setting  { s.brokers = 3; return s }

var (
	someTopics = with((*fixture).addTopics)
	someGroups = with((*fixture).addTopics, (*fixture).addGroups)
	replicated = with((*fixture).addReplicatedTopics).threeBrokers()
)

const (
	adminFrame = "--bootstrap-server {bootstrap} --command-config {dir}/admin ..."
	// adminLogin is the file of adminFrame for clusters with authentication.
	adminLogin = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config=" +
		`org.apache.kafka.common.security.plain.PlainLoginModule required username="admin" password="secret";`
	// impatient is the file of adminFrame for tools that retry for a minute if a partition doesn't exist.
	impatient = "default.api.timeout.ms=10000\nrequest.timeout.ms=10000\n"
)

var offsetFiles = map[string]string{"admin": impatient, "one.csv": "orders,0,3\norders,1,0\n",
	"named.csv": "billing,orders,0,2\napp,orders,1,0\n", "empty.csv": "", "far.csv": "orders,0,99\norders,1,-5\n"}

var subjects = []subject{{
	tool: "kafka-topics", setting: someTopics,
	valid: []string{
		"--create --topic new --partitions 2 --replication-factor 1 --config retention.ms=1000",
		"--alter --topic orders --partitions 3",
		"--delete --topic orders",
		"--delete --topic app-.* --if-exists",
	},
	more: `--topic payments --partitions 4 --replication-factor 2 --replica-assignment 1,1,1
		--config cleanup.policy=compact --config retention.ms=5 --delete-config retention.ms --if-exists --if-not-exists
		--exclude-internal --topic-id {id-of-payments} --topics-with-overrides --unavailable-partitions --list --delete`,
	single: []string{"--create --topic new --partitions 4294967297", "--alter --topic orders --partitions 4294967299",
		"--create --topic new --config cleanup.policy=compact,delete", "--create --topic orders --if-not-exists",
		"--delete --topic ,", `--delete --topic '""'`, "--delete --topic orders,", "--alter --topic .* --partitions 2"},
}, {
	tool: "kafka-configs", setting: with((*fixture).addTopics, (*fixture).addConfigs),
	valid: []string{
		"--alter --entity-type topics --entity-name orders --add-config segment.ms=7000",
		"--alter --topic orders --delete-config retention.ms",
		"--alter --broker 1 --add-config log.cleaner.threads=3",
		"--alter --entity-type brokers --entity-default --delete-config log.cleaner.threads",
		"--alter --user alice --client shop --add-config consumer_byte_rate=2000",
		"--alter --entity-type users --entity-name alice --delete-config producer_byte_rate",
	},
	more: `--entity-type clients --entity-name payments --entity-default --topic payments --user bob --client-defaults
		--broker-defaults --add-config retention.ms=5 --add-config-file {dir}/configs --delete-config segment.ms --all
		--force --describe`,
	single: []string{"--alter --topic orders --add-config cleanup.policy=[compact,delete]",
		"--alter --topic orders --add-config-file {dir}/configs", "--alter --topic orders --add-config segment.ms=7000,",
		"--alter --group billing --add-config consumer.session.timeout.ms=50000", "--alter --group '' --add-config a=b",
		"--alter --client-metrics all --add-config interval.ms=1000",
		"--alter --ip 127.0.0.2 --add-config connection_creation_rate=5",
		"--alter --ip '' --add-config connection_creation_rate=5",
		"--alter --entity-type clients --entity-default --entity-type users --entity-name bob " +
			"--add-config request_percentage=5",
		"--alter --user-defaults --client shop --add-config request_percentage=5"},
	files: map[string]string{"configs": "segment.ms=8000\n"},
}, {
	tool: "kafka-configs", part: "users", setting: with((*fixture).addUsers).authenticated(), frame: adminFrame,
	valid: []string{
		"--alter --user alice --add-config SCRAM-SHA-256=[iterations=5000,password=new]",
		"--alter --user alice --delete-config SCRAM-SHA-256",
	},
	more: `--user bob --client shop --user-defaults --add-config SCRAM-SHA-512=[password=new]
		--add-config SCRAM-SHA-512=[iterations=100,password=new] --add-config SCRAM-SHA-256=[iterations=99999,password=new]
		--add-config producer_byte_rate=5 --delete-config SCRAM-SHA-512`,
	single: []string{"--alter --user alice --add-config SCRAM-SHA-256=[password=]",
		"--alter --user alice --add-config SCRAM-SHA-256=[iterations=0,password=new]"},
	files: map[string]string{"admin": adminLogin},
}, {
	tool: "kafka-acls", part: "add",
	valid: []string{
		"--add --allow-principal User:carol --operation Read --topic orders",
		"--add --allow-principal User:carol --producer --topic orders",
		"--add --allow-principal User:carol --consumer --topic orders --group billing",
		"--add --deny-principal User:carol --deny-host 10.0.0.1 --transactional-id shop --resource-pattern-type prefixed",
	},
	more: `--topic payments --group * --cluster --transactional-id bank --delegation-token t --user-principal User:bob
		--producer --consumer --idempotent --operation Write --allow-principal User:dave --deny-principal User:dave
		--allow-host 10.0.0.2 --deny-host 10.0.0.2 --principal User:dave --resource-pattern-type match --force`,
	single: []string{"--add --allow-principal User:carol --producer --cluster",
		"--add --allow-principal User:carol --producer --consumer --idempotent --topic orders --group g " +
			"--transactional-id t"},
}, {
	tool: "kafka-acls", part: "remove", setting: with((*fixture).addACLs),
	valid: []string{
		"--remove --force --allow-principal User:alice --operation Read --topic orders",
		"--remove --force --allow-principal User:alice --producer --topic orders",
		"--remove --force --consumer --topic orders --group billing",
		"--remove --force --topic orders --resource-pattern-type match",
	},
	more: `--topic payments --group * --cluster --transactional-id shop --producer --consumer --idempotent
		--operation Write --operation Any --allow-principal User:bob --deny-principal User:bob --allow-host 10.0.0.2
		--principal User:bob --resource-pattern-type any`,
	single: []string{"--remove --force --producer --group billing", "--remove --force --consumer --cluster"},
}, {
	tool: "kafka-consumer-groups", part: "reset", setting: someGroups, frame: adminFrame,
	valid: []string{
		"--reset-offsets --execute --group billing --topic orders --shift-by 1",
		"--reset-offsets --execute --group audit --topic orders:1 --to-offset 2",
		"--reset-offsets --execute --all-groups --all-topics --to-datetime 2026-03-01T12:30:00.000+02:00",
		"--reset-offsets --execute --group billing --from-file {dir}/one.csv",
	},
	more: `--group app --group audit --all-groups --topic payments --all-topics --dry-run --export --to-earliest
		--shift-by 2 --to-offset 3 --from-file {dir}/named.csv --state Dead --type consumer --members --timeout 9000`,
	single: []string{
		"--reset-offsets --execute --group audit --topic orders --shift-by 1",
		"--reset-offsets --execute --group new --topic orders --shift-by -1",
		"--reset-offsets --execute --group audit --topic orders --topic payments --to-current",
		"--reset-offsets --execute --group new --topic orders --to-earliest",
		"--reset-offsets --execute --group audit --topic orders --to-latest",
		"--reset-offsets --execute --group audit --topic orders --by-duration P9000D",
		"--reset-offsets --execute --group audit --topic orders --by-duration -PT1H",
		"--reset-offsets --execute --group audit --topic orders:0,7 --to-earliest",
		"--reset-offsets --execute --group audit --topic orders: --to-earliest",
		"--reset-offsets --execute --group app --topic orders --to-datetime 2026-03-01T12:30:00.000+02",
		"--reset-offsets --execute --group app --topic orders --to-datetime 2026-03-01T08:30:00.000-0200",
		"--reset-offsets --execute --group app --topic orders --to-datetime 2026-03-01T10:30:00.000",
		"--reset-offsets --execute --group app --topic orders --to-datetime 2026-03-01T10:30:00",
		"--reset-offsets --execute --all-groups --from-file {dir}/one.csv",
		"--reset-offsets --execute --all-groups --from-file {dir}/named.csv",
		"--reset-offsets --execute --group app --from-file {dir}/named.csv",
		"--reset-offsets --execute --group app --from-file {dir}/far.csv",
		"--reset-offsets --execute --group app --from-file {dir}/empty.csv"},
	files: offsetFiles,
}, {
	tool: "kafka-consumer-groups", part: "delete", setting: someGroups, frame: adminFrame,
	valid: []string{"--delete --group billing", "--delete --all-groups",
		"--delete-offsets --group billing --topic orders:0"},
	more: `--group app --all-groups --topic payments --all-topics --dry-run --execute --state Dead --type consumer
		--verbose --to-earliest`,
	files: offsetFiles,
}, {
	tool: "kafka-streams-application-reset", setting: someGroups,
	valid: []string{"--application-id app --input-topics orders",
		"--application-id app --input-topics orders --shift-by 1 --internal-topics app-store-changelog"},
	more: `--application-id other --input-topics payments --input-topics app-key-repartition --input-topics missing
		--intermediate-topics payments --internal-topics app-key-repartition --internal-topics other-store-changelog
		--to-latest --to-offset 1 --shift-by -1 --to-datetime 2026-03-01T12:30:00.000+02 --by-duration P9000D
		--from-file {dir}/one.csv --from-file {dir}/named.csv --dry-run --force`,
	single: []string{"--application-id audit --input-topics orders --shift-by -1"},
	files:  offsetFiles,
}, {
	tool: "kafka-delete-records", setting: someTopics, frame: adminFrame,
	valid: []string{"--offset-json-file {dir}/valid"},
	more:  "--offset-json-file {dir}/all",
	single: []string{"--offset-json-file {dir}/all", "--offset-json-file {dir}/no-partitions",
		"--offset-json-file {dir}/empty", "--offset-json-file {dir}/version-2", "--offset-json-file {dir}/no-offset",
		"--offset-json-file {dir}/twice", "--offset-json-file {dir}/too-far", "--offset-json-file {dir}/text"},
	files: map[string]string{"admin": impatient, "no-partitions": `{"version": 1}`, "empty": `{"partitions": []}`,
		"valid":     `{"version": 1, "partitions": [{"topic": "orders", "partition": 0, "offset": 2}]}`,
		"all":       `{"partitions": [{"topic": "payments", "partition": 0, "offset": -1}]}`,
		"version-2": `{"version": 2, "partitions": [{"topic": "orders", "partition": 0, "offset": 2}]}`,
		"no-offset": `{"partitions": [{"topic": "orders", "partition": 0}]}`,
		"text":      `{"partitions": [{"topic": "orders", "partition": 0, "offset": "2"}]}`,
		"twice": `{"partitions": [{"topic": "orders", "partition": 0, "offset": 1}, ` +
			`{"topic": "orders", "partition": 0, "offset": 2}]}`,
		"too-far": `{"partitions": [{"topic": "orders", "partition": 0, "offset": 9}, ` +
			`{"topic": "orders", "partition": 1, "offset": 2}]}`},
}, {
	tool: "kafka-delegation-tokens", setting: with((*fixture).addToken).authenticated(), frame: adminFrame,
	valid: []string{"--create --max-life-time-period 7200000 --owner-principal User:bob --renewer-principal User:carol",
		"--renew --hmac {hmac} --renew-time-period 7200000", "--expire --hmac {hmac} --expiry-time-period -1"},
	more: `--owner-principal User:alice --renewer-principal User:alice --max-life-time-period 3600000
		--renew-time-period 3600000 --expiry-time-period 3600000`,
	files: map[string]string{"admin": adminLogin},
}, {
	tool: "kafka-transactions", setting: with((*fixture).addTopics, (*fixture).addTransactions), frame: adminFrame,
	valid: []string{"abort --topic orders --partition 0 --start-offset 4",
		"forceTerminateTransaction --transactionalId shop"},
	more:  "--topic payments --partition 1 --start-offset 3 --producer-id 7 --producer-epoch 0 --transactionalId bank",
	files: map[string]string{"admin": impatient},
}, {
	tool:  "kafka-features",
	valid: []string{"downgrade --feature transaction.version=1", "disable --feature group.version"},
	more:  "--feature share.version=0 --feature share.version --release-version 4.0 --metadata 4.0 --unsafe --dry-run",
}, {
	tool: "kafka-leader-election", setting: replicated,
	valid: []string{"--election-type preferred --topic orders --partition 0"},
	more:  "--election-type unclean --topic payments --partition 1 --all-topic-partitions --path-to-json-file {dir}/some",
	single: []string{"--election-type preferred --all-topic-partitions", "--election-type preferred --topic orders",
		"--election-type preferred --path-to-json-file {dir}/some",
		"--election-type preferred --path-to-json-file {dir}/none"},
	files: map[string]string{"some": `{"partitions": [{"topic": "payments", "partition": 1}]}`,
		"none": `{"partitions": []}`},
}, {
	tool: "kafka-reassign-partitions", setting: replicated,
	valid: []string{"--execute --reassignment-json-file {dir}/shrink --throttle 5000000",
		"--verify --reassignment-json-file {dir}/shrink"},
	more: `--throttle 7000000 --replica-alter-log-dirs-throttle 5 --disallow-replication-factor-change --additional
		--preserve-throttles --reassignment-json-file {dir}/stalled`,
	single: []string{"--execute --reassignment-json-file {dir}/nothing",
		"--verify --reassignment-json-file {dir}/nothing"},
	files: planFiles,
}, {
	tool: "kafka-reassign-partitions", part: "running",
	setting: with((*fixture).addReplicatedTopics, (*fixture).stopBroker3, (*fixture).addStalledMove).threeBrokers(),
	single: []string{"--cancel --reassignment-json-file {dir}/stalled --preserve-throttles",
		"--cancel --reassignment-json-file {dir}/shrink", "--verify --reassignment-json-file {dir}/shrink",
		"--execute --reassignment-json-file {dir}/shrink", "--execute --reassignment-json-file {dir}/shrink --additional"},
	files: planFiles,
}, {
	tool: "kafka-cluster", setting: with((*fixture).stopBroker3).threeBrokers(),
	frame: "... --bootstrap-server {bootstrap}",
	alone: true, valid: []string{"unregister --id 3"}, more: "--id 7", single: []string{"unregister --id 4294967299"},
}, {
	tool: "kafka-metadata-quorum", alone: true, setting: with((*fixture).stopBroker3).threeBrokers(),
	valid: []string{"remove-controller --controller-id 3 --controller-directory-id {directory}"},
	more:  "--controller-id 7 --dry-run",
}, {
	tool: "kafka-console-producer", setting: someTopics, input: "a:1\nb:2\nh=x|i=y;c:3\n",
	valid: []string{"--topic payments --command-property compression.type=gzip",
		"--topic payments --reader-property parse.key=true --reader-property key.separator=:"},
	more: `--topic new --sync --compression-codec lz4 --request-required-acks 1 --batch-size 1 --line-reader Missing
		--reader-property null.marker=1 --reader-property parse.headers=true --property ignore.error=true
		--command-property client.id=shop --command-property max.request.size=10 --command-property acks=2
		--command-property transactional.id=shop --command-property key.serializer=Missing`,
	// Records without a key go to a random partition, so only this line has a topic with two.
	single: []string{"--topic orders --property parse.key=true --property key.separator=:",
		"--topic payments --property parse.key",
		"--topic payments --property parse.headers=true --property headers.delimiter=; " +
			"--property headers.key.separator== --property ignore.error=true --property headers.separator=\\|"},
}, {
	tool: "kafka-console-consumer", setting: someGroups,
	frame: "--bootstrap-server {bootstrap} --timeout-ms 10000 ...",
	valid: []string{"--topic payments --group billing --max-messages 2",
		"--include payments --command-property group.id=new --command-property auto.offset.reset=earliest --max-messages 4"},
	more: `--from-beginning --partition 0 --group app --include app-store-changelog --isolation-level read_committed
		--command-property enable.auto.commit=false --command-property auto.offset.reset=none
		--command-property auto.offset.reset=by_duration:P9000D --command-property group.protocol=consumer
		--command-config {dir}/no-commits`,
	files: map[string]string{"no-commits": "enable.auto.commit=false\n"},
}, {
	tool: "kafka-producer-perf-test", setting: setting{content: someTopics.content, randomValues: true},
	valid: []string{"--topic payments --num-records 3 --record-size 10 --throughput -1"},
	more: `--topic new --num-records 2 --payload-monotonic --payload-file {dir}/payloads --transactional-id shop
		--transaction-duration-ms 60000 --warmup-records 1 --command-property max.request.size=10
		--command-property transactional.id=shop --producer-props acks=1`,
	files: map[string]string{"payloads": "one\n"},
}, {
	tool: "kafka-consumer-perf-test", setting: someGroups, frame: "--bootstrap-server {bootstrap} --timeout 10000 ...",
	valid: []string{"--topic payments --group new --num-records 4"},
	more:  "--group billing --from-latest --include app-store-changelog --command-property enable.auto.commit=false",
}, {
	tool: "kafka-verifiable-producer", setting: someTopics, alone: true,
	frame: "--bootstrap-server {bootstrap} --max-messages 3 ...",
	valid: []string{"--topic payments --value-prefix 7"},
	more:  "--repeating-keys 2 --acks 1 --message-create-time 1800000000000",
}, {
	// Without records, it runs until it is stopped, so its lines aren't varied.
	tool: "kafka-verifiable-consumer", setting: someGroups, alone: true,
	single: []string{"--topic payments --group-id new --max-messages 4",
		"--topic payments --group-id billing --max-messages 2",
		"--topic payments --group-id new --max-messages 4 --enable-autocommit",
		"--topic payments --group-id new --max-messages 4 --reset-policy none"},
}}

var planFiles = map[string]string{"nothing": `{"version": 1}`,
	"shrink":  `{"version": 1, "partitions": [{"topic": "orders", "partition": 0, "replicas": [2]}]}`,
	"stalled": `{"version": 1, "partitions": [{"topic": "payments", "partition": 0, "replicas": [2, 3]}]}`}
