// Package clientsuites runs Sarama's functional tests and kafka-go's tests, unchanged, on the built broker. Each suite
// is compiled in its own Go module, with the dependencies that it declares. The suites use fixed ports, so each run has
// its own network namespace, which needs Linux.
//
// testdata lists each run's expected failures. A run fails if another test fails, or if a listed test passes. A test
// with an unexpected result is retried alone, and the log names it.
//
//	go test ./compat-tests/clientsuites -v -timeout 1h                        # all runs
//	go test ./compat-tests/clientsuites -v -run Sarama -only TestFuncTxn      # some tests of one suite
//	go test ./compat-tests/clientsuites -v -timeout 1h -run Sarama -on-kafka  # on Apache Kafka, to check the list
package clientsuites
