// Command franz-go is franz-go as a client: JOB produce|consume|share DUMP.
package main

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace.invalid/clients/harness"
)

var codecs = map[string]kgo.CompressionCodec{
	"none":   kgo.NoCompression(),
	"gzip":   kgo.GzipCompression(),
	"snappy": kgo.SnappyCompression(),
	"lz4":    kgo.Lz4Compression(),
	"zstd":   kgo.ZstdCompression(),
}

var acks = map[string]kgo.Acks{"0": kgo.NoAck(), "1": kgo.LeaderAck(), "all": kgo.AllISRAcks()}

func main() {
	harness.Main("franz-go", harness.Client{ProduceRun: produceRun, Consume: consume, Share: share})
}

func toKgo(topic string, record *harness.Record) *kgo.Record {
	converted := &kgo.Record{
		Topic: topic, Partition: record.Partition, Timestamp: record.Timestamp,
		Key: record.Key, Value: record.Value,
	}
	for _, header := range record.Headers {
		converted.Headers = append(converted.Headers,
			kgo.RecordHeader{Key: string(header.Key), Value: header.Value})
	}
	return converted
}

func fromKgo(record *kgo.Record) *harness.Record {
	converted := &harness.Record{
		Partition: record.Partition, Timestamp: record.Timestamp,
		Key: record.Key, Value: record.Value,
	}
	for _, header := range record.Headers {
		converted.Headers = append(converted.Headers,
			harness.Header{Key: []byte(header.Key), Value: header.Value})
	}
	return converted
}

func produceRun(job *harness.Job, run harness.Run, corpus *harness.Corpus, out *harness.Dump) error {
	options := []kgo.Opt{
		kgo.SeedBrokers(job.Bootstrap),
		kgo.RequiredAcks(acks[run.Acks]),
		kgo.ProducerBatchCompression(codecs[run.Codec]),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerLinger(5 * time.Millisecond),
	}
	if !run.Idempotent {
		options = append(options, kgo.DisableIdempotentWrite())
	}
	client, err := kgo.NewClient(options...)
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), harness.Timeout)
	defer cancel()
	var lock sync.Mutex
	var failure error
	reports := 0
	for index := run.First; index < run.First+run.Count; index++ {
		record, err := corpus.Next()
		if err != nil {
			return err
		}
		client.Produce(ctx, toKgo(job.Topics[run.Topic], record), func(record *kgo.Record, err error) {
			lock.Lock()
			defer lock.Unlock()
			reports++
			if err != nil {
				failure = fmt.Errorf("record %d: %w", index, err)
			} else if run.Acks != "0" {
				out.Acked(index, record.Partition, record.Offset)
			}
		})
	}
	if err := client.Flush(ctx); err != nil {
		return err
	}
	lock.Lock()
	defer lock.Unlock()
	if failure == nil && reports != run.Count {
		failure = fmt.Errorf("%d of %d delivery reports", reports, run.Count)
	}
	return failure
}

func consume(job *harness.Job, out *harness.Dump) error {
	places := map[string]map[int32]kgo.Offset{}
	for lane := range job.Lanes {
		name := job.Topics[lane.Topic]
		if places[name] == nil {
			places[name] = map[int32]kgo.Offset{}
		}
		places[name][lane.Partition] = kgo.NewOffset().AtStart()
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(job.Bootstrap), kgo.ConsumePartitions(places))
	if err != nil {
		return err
	}
	defer client.Close()
	if err := read(client, job, out, 'b', job.Lanes); err != nil {
		return err
	}
	for _, phase := range []byte{'t', 'm'} {
		offsets, wanted := map[int32]kgo.EpochOffset{}, map[harness.Lane]int{}
		for lane, count := range job.Lanes {
			if lane.Topic != harness.AckedTopic {
				continue
			}
			start, records := job.Seek(phase, count)
			offsets[lane.Partition] = kgo.EpochOffset{Epoch: -1, Offset: start}
			wanted[lane] = records
		}
		client.SetOffsets(map[string]map[int32]kgo.EpochOffset{job.Topics[harness.AckedTopic]: offsets})
		if err := read(client, job, out, phase, wanted); err != nil {
			return err
		}
	}
	return ends(client, job, out)
}

// read dumps records until each lane of wanted gave its number. What comes on top is dumped too,
// for the comparison to see, except after a seek to the middle, which ends before the end.
func read(client *kgo.Client, job *harness.Job, out *harness.Dump, phase byte, wanted map[harness.Lane]int) error {
	missing, left := 0, map[harness.Lane]int{}
	for lane, count := range wanted {
		left[lane] = count
		missing += count
	}
	for missing > 0 {
		ctx, cancel := context.WithTimeout(context.Background(), harness.Timeout)
		fetches := client.PollFetches(ctx)
		cancel()
		if err := fetches.Err(); err != nil {
			return fmt.Errorf("%c: %d records did not come: %w", phase, missing, err)
		}
		fetches.EachRecord(func(record *kgo.Record) {
			lane := harness.Lane{Topic: job.Index[record.Topic], Partition: record.Partition}
			if left[lane] > 0 {
				left[lane]--
				missing--
			} else if phase == 'm' {
				return
			}
			out.Read(phase, lane.Topic, record.Offset, fromKgo(record))
		})
	}
	return nil
}

// ends asks ListOffsets for the first and the next offset of the acknowledged topic.
func ends(client *kgo.Client, job *harness.Job, out *harness.Dump) error {
	low, err := listOffsets(client, job, -2)
	if err != nil {
		return err
	}
	high, err := listOffsets(client, job, -1)
	if err != nil {
		return err
	}
	for partition, offset := range high {
		out.Ends(harness.AckedTopic, partition, low[partition], offset)
	}
	return nil
}

func listOffsets(client *kgo.Client, job *harness.Job, timestamp int64) (map[int32]int64, error) {
	topic := kmsg.NewListOffsetsRequestTopic()
	topic.Topic = job.Topics[harness.AckedTopic]
	for lane := range job.Lanes {
		if lane.Topic == harness.AckedTopic {
			partition := kmsg.NewListOffsetsRequestTopicPartition()
			partition.Partition = lane.Partition
			partition.Timestamp = timestamp
			topic.Partitions = append(topic.Partitions, partition)
		}
	}
	request := kmsg.NewPtrListOffsetsRequest()
	request.ReplicaID = -1
	request.Topics = append(request.Topics, topic)
	offsets := map[int32]int64{}
	ctx, cancel := context.WithTimeout(context.Background(), harness.Timeout)
	defer cancel()
	for _, shard := range client.RequestSharded(ctx, request) {
		if shard.Err != nil {
			return nil, shard.Err
		}
		for _, topic := range shard.Resp.(*kmsg.ListOffsetsResponse).Topics {
			for _, partition := range topic.Partitions {
				if partition.ErrorCode != 0 {
					return nil, fmt.Errorf("ListOffsets: error %d", partition.ErrorCode)
				}
				offsets[partition.Partition] = partition.Offset
			}
		}
	}
	return offsets, nil
}
