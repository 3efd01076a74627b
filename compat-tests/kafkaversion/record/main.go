// Command record prints what a running broker tells clients about itself: its request versions, its feature levels and
// the defaults of its broker and topic settings. record.sh runs it against each release of Apache Kafka.
//
// Each line is one fact, so that two releases can be compared with diff:
//
//	api KEY MIN MAX NAME
//	feature NAME MIN MAX FINALIZED
//	broker NAME [DEFAULT]
//	topic NAME [DEFAULT]
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/kbroker/kbroker/compat-tests/kafkaversion"
	"github.com/twmb/franz-go/pkg/kgo"
)

// startTimeout is how long the broker may take to become ready.
const startTimeout = 2 * time.Minute

func main() {
	if err := run(os.Args[1:]); err != nil {
		log.Fatal(err)
	}
}

func run(args []string) error {
	if len(args) != 1 {
		return errors.New("usage: record HOST:PORT")
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(args[0]))
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), startTimeout)
	defer cancel()
	for {
		facts, err := kafkaversion.Describe(ctx, client)
		if err == nil {
			for _, fact := range facts {
				fmt.Println(fact)
			}
			return nil
		}
		if ctx.Err() != nil {
			return err
		}
		time.Sleep(time.Second)
	}
}
