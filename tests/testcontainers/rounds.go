// Go's part of packaging/check-testcontainers.
package main

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"time"

	"github.com/testcontainers/testcontainers-go"
	"github.com/testcontainers/testcontainers-go/modules/kafka"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func main() {
	for round := range must(strconv.Atoi(os.Getenv("ROUNDS"))) {
		ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
		container := must(kafka.Run(ctx, os.Getenv("IMAGE")))
		use(ctx, kgo.SeedBrokers(must(container.Brokers(ctx))...))
		check(container.Terminate(ctx, testcontainers.StopTimeout(0)))
		cancel()
		fmt.Println("round", round+1, "passed")
	}
}

func use(ctx context.Context, brokers kgo.Opt) {
	producer := must(kgo.NewClient(brokers, kgo.TransactionalID("shop"), kgo.DefaultProduceTopic("orders")))
	defer producer.Close()
	create := kmsg.NewPtrCreateTopicsRequest()
	create.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: "orders", NumPartitions: 1, ReplicationFactor: 1}}
	check(kerr.ErrorForCode(must(create.RequestWith(ctx, producer)).Topics[0].ErrorCode))
	for _, value := range []string{"aborted", "committed"} {
		check(producer.BeginTransaction())
		check(producer.ProduceSync(ctx, kgo.StringRecord(value)).FirstErr())
		check(producer.EndTransaction(ctx, value == "committed"))
	}

	consumer := must(kgo.NewClient(brokers, kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"),
		kgo.FetchIsolationLevel(kgo.ReadCommitted())))
	defer consumer.Close()
	fetches := consumer.PollFetches(ctx)
	check(fetches.Err())
	if value := string(fetches.Records()[0].Value); value != "committed" {
		panic("read " + value)
	}
	check(consumer.CommitUncommittedOffsets(ctx))
}
