package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace.invalid/clients/harness"
)

// member is a member of a group. Its partitions change in goroutines of the library.
type member struct {
	job  *harness.Job
	lock sync.Mutex
	out  *harness.Dump
	// owned are its partitions, next the offsets behind what it has read and not committed.
	owned map[harness.Lane]bool
	next  map[harness.Lane]int64
}

// share reads as a member of a group until there is a file named end, and commits what it has read.
func share(job *harness.Job, out *harness.Dump, end string) error {
	member := &member{job: job, out: out, owned: map[harness.Lane]bool{}, next: map[harness.Lane]int64{}}
	client, err := kgo.NewClient(member.options()...)
	if err != nil {
		return err
	}
	defer client.CloseAllowingRebalance()
	for {
		ctx, cancel := context.WithTimeout(context.Background(), 100*time.Millisecond)
		fetches := client.PollFetches(ctx)
		cancel()
		if err := fetches.Err(); err != nil && !errors.Is(err, context.DeadlineExceeded) {
			return err
		}
		if err := member.take(fetches); err != nil {
			return err
		}
		isDone := member.commit(client)
		client.AllowRebalance()
		if _, err := os.Stat(end); err == nil && isDone {
			return nil
		}
	}
}

func (m *member) options() []kgo.Opt {
	group := m.job.Group
	isolation := kgo.ReadUncommitted()
	if group.Isolation == "read_committed" {
		isolation = kgo.ReadCommitted()
	}
	options := []kgo.Opt{
		kgo.SeedBrokers(m.job.Bootstrap),
		kgo.ConsumerGroup(group.ID),
		kgo.ConsumeTopics(m.job.Topics...),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchIsolationLevel(isolation),
		kgo.DisableAutoCommit(),
		// What was read is committed before partitions go to others.
		kgo.BlockRebalanceOnPoll(),
		kgo.OnPartitionsAssigned(m.change(true)),
		kgo.OnPartitionsRevoked(m.change(false)),
		kgo.OnPartitionsLost(m.change(false)),
	}
	if group.Protocol == "consumer" {
		// The times of this protocol are the broker's.
		return append(options, kgo.ServerSideBalancer(), kgo.Balancers(kgo.StickyBalancer()))
	}
	timeout := time.Duration(group.SessionTimeoutMs) * time.Millisecond
	return append(options, kgo.SessionTimeout(timeout), kgo.HeartbeatInterval(time.Second))
}

// change is called with partitions that are this member's from now on, or are not any more.
func (m *member) change(isOwned bool) func(context.Context, *kgo.Client, map[string][]int32) {
	return func(_ context.Context, _ *kgo.Client, changed map[string][]int32) {
		m.lock.Lock()
		defer m.lock.Unlock()
		for topic, partitions := range changed {
			for _, partition := range partitions {
				lane := harness.Lane{Topic: m.job.Index[topic], Partition: partition}
				if isOwned {
					m.owned[lane] = true
				} else {
					delete(m.owned, lane)
					delete(m.next, lane)
				}
			}
		}
		m.out.Owns(m.owned)
		// The next flush tells of an error.
		_ = m.out.Flush()
	}
}

// take dumps what has come.
func (m *member) take(fetches kgo.Fetches) error {
	m.lock.Lock()
	defer m.lock.Unlock()
	fetches.EachRecord(func(record *kgo.Record) {
		lane := harness.Lane{Topic: m.job.Index[record.Topic], Partition: record.Partition}
		m.out.Read('b', lane.Topic, record.Offset, fromKgo(record))
		m.next[lane] = record.Offset + 1
	})
	return m.out.Flush()
}

// commit reports whether nothing is left to commit. What a rebalance overtakes is tried again, where
// the partition is still this member's.
func (m *member) commit(client *kgo.Client) bool {
	m.lock.Lock()
	offsets := map[string]map[int32]kgo.EpochOffset{}
	for lane, offset := range m.next {
		offset = m.job.Group.Committable(lane, offset)
		topic := m.job.Topics[lane.Topic]
		if offsets[topic] == nil {
			offsets[topic] = map[int32]kgo.EpochOffset{}
		}
		offsets[topic][lane.Partition] = kgo.EpochOffset{Epoch: -1, Offset: offset}
	}
	m.lock.Unlock()
	var failure error
	ctx, cancel := context.WithTimeout(context.Background(), harness.Timeout)
	defer cancel()
	client.CommitOffsetsSync(ctx, offsets, func(
		_ *kgo.Client, _ *kmsg.OffsetCommitRequest, response *kmsg.OffsetCommitResponse, err error,
	) {
		if failure = err; err != nil {
			return
		}
		for _, topic := range response.Topics {
			for _, partition := range topic.Partitions {
				if partition.ErrorCode != 0 {
					failure = fmt.Errorf("OffsetCommit: error %d", partition.ErrorCode)
				}
			}
		}
	})
	if failure != nil {
		fmt.Fprintln(os.Stderr, "franz-go:", failure)
		return false
	}
	m.lock.Lock()
	defer m.lock.Unlock()
	clear(m.next)
	return true
}
