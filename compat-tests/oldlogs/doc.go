// Package oldlogs runs eight clients and kcat on logs that have been compacted, trimmed or moved. Each consumer must
// read the expected records once and then idle, and each producer that wrote before must continue.
//
// histories_test.go has what happens to a log, and places_test.go where it is read. The expected records come from a
// model of the log (log_test.go). A proxy in front of each broker shows whether a consumer idles or spins
// (tap_test.go). With -short, franz-go, kcat and kafka-go run a sample. other_consumers_test.go has the consumers that
// read only some logs, regardless of KBROKER_CLIENTS: a share consumer, @platformatic/kafka, and Fetch v0 to v3.
//
//	KBROKER_CLIENTS=kafka-go,KafkaJS    runs only these clients
//	KBROKER_ORACLE=1                    runs Apache Kafka instead, to see which cases fail there
//	KBROKER_RELEASED_BIN=PATH           is the older build that writes the logs of TestUpgrade
//
// # Drivers
//
// Each client has a driver: a program that hosts any number of consumers and producers, all of partition 0. It reads
// commands from its standard input, and exits when that is closed. ID is also the client ID.
//
//	ID consume SERVER TOPIC OFFSET FETCH_BYTES ISOLATION
//	ID share SERVER TOPIC GROUP    (only librdkafka)
//	ID produce SERVER TOPIC MODE
//	ID send KEY
//	ID stop
//
// The OFFSET -2 means earliest. FETCH_BYTES is 0 for the client's defaults; other values also limit the wait of a fetch
// to a second. ISOLATION is default or read_committed. MODE is plain, idempotent or transactional. send writes one
// record, whose value is its key. A driver prints these events:
//
//	ID record OFFSET KEY VALUE
//	ID sent
//	ID error TEXT
package oldlogs
