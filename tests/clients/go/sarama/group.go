package main

import (
	"context"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/IBM/sarama"

	"millrace.invalid/clients/harness"
)

// member is a member of a group. sarama reads each of its partitions in a goroutine of its own.
type member struct {
	job *harness.Job
	// lock guards out.
	lock sync.Mutex
	out  *harness.Dump
}

// share reads as a member of a group until the file named end exists, and commits what it has read.
func share(job *harness.Job, out *harness.Dump, end string) error {
	config := newConfig()
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.Consumer.Offsets.AutoCommit.Interval = 100 * time.Millisecond
	config.Consumer.Group.Session.Timeout = time.Duration(job.Group.SessionTimeoutMs) * time.Millisecond
	config.Consumer.Group.Heartbeat.Interval = time.Second
	if job.Group.Isolation == "read_committed" {
		config.Consumer.IsolationLevel = sarama.ReadCommitted
	}
	group, err := sarama.NewConsumerGroup([]string{job.Bootstrap}, job.Group.ID, config)
	if err != nil {
		return err
	}
	// A rebalance makes commits fail. The runner checks the offsets that are committed in the end.
	go func() {
		for err := range group.Errors() {
			fmt.Fprintln(os.Stderr, "sarama:", err)
		}
	}()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go func() {
		awaitFile(end)
		cancel()
	}()
	member := &member{job: job, out: out}
	// Consume returns at each rebalance.
	for ctx.Err() == nil {
		if err := group.Consume(ctx, job.Topics, member); err != nil && ctx.Err() == nil {
			return err
		}
	}
	return group.Close()
}

func awaitFile(path string) {
	for {
		if _, err := os.Stat(path); err == nil {
			return
		}
		time.Sleep(50 * time.Millisecond)
	}
}

// Setup reports the partitions that were assigned to this member.
func (m *member) Setup(session sarama.ConsumerGroupSession) error {
	owned := map[harness.Lane]bool{}
	for topic, partitions := range session.Claims() {
		for _, partition := range partitions {
			owned[harness.Lane{Topic: m.job.Index[topic], Partition: partition}] = true
		}
	}
	return m.report(func() { m.out.Owns(owned) })
}

// Cleanup reports that this member has no partitions any more.
func (m *member) Cleanup(sarama.ConsumerGroupSession) error {
	return m.report(func() { m.out.Owns(nil) })
}

// ConsumeClaim dumps the records of one partition and marks them for the next commit.
func (m *member) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	lane := harness.Lane{Topic: m.job.Index[claim.Topic()], Partition: claim.Partition()}
	for message := range claim.Messages() {
		err := m.report(func() { m.out.Read('b', lane.Topic, message.Offset, fromMessage(message)) })
		if err != nil {
			return err
		}
		next := m.job.Group.Committable(lane, message.Offset+1)
		session.MarkOffset(claim.Topic(), claim.Partition(), next, "")
	}
	return nil
}

// report calls write under the lock and flushes the dump.
func (m *member) report(write func()) error {
	m.lock.Lock()
	defer m.lock.Unlock()
	write()
	return m.out.Flush()
}
