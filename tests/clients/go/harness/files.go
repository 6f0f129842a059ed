package harness

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"os"
	"strings"
	"time"
)

// AckedTopic is the index of the topic that all acknowledged runs write to.
const AckedTopic = 0

// Job is the task sheet of a client.
type Job struct {
	Bootstrap, corpus string
	// Middle and Tail are the numbers of records to read after the two seeks.
	Middle, Tail int
	Topics       []string
	// Index maps the name of a topic to its index in Topics.
	Index map[string]int
	// Lanes holds the number of records in each partition.
	Lanes map[Lane]int
	runs  []Run
	Group Group
}

// Group holds the settings of a group member.
type Group struct {
	ID, Protocol     string
	SessionTimeoutMs int
	Isolation        string
	// Limits holds the highest offset to commit, for partitions that have such a limit.
	Limits map[Lane]int64
}

// Lane is a topic, by index, and a partition.
type Lane struct {
	Topic     int
	Partition int32
}

// Run is a part of the corpus that goes out through one producer.
type Run struct {
	Codec, Acks         string
	Idempotent          bool
	Topic, First, Count int
}

// Record is a record of the corpus or one that was read. A nil slice is Kafka's null.
type Record struct {
	Partition  int32
	Timestamp  time.Time
	Key, Value []byte
	Headers    []Header
}

// Header is a header of a record.
type Header struct{ Key, Value []byte }

// Seek returns the offset at which a phase ('t' for tail, 'm' for middle) starts in a partition of
// count records, and the number of records to read from there.
func (j *Job) Seek(phase byte, count int) (int64, int) {
	if phase == 'm' {
		return int64(count / 2), min(count-count/2, j.Middle)
	}
	return int64(max(0, count-j.Tail)), min(count, j.Tail)
}

// Committable returns the offset that a member may commit after it has read up to next.
func (g *Group) Committable(lane Lane, next int64) int64 {
	if limit, isLimited := g.Limits[lane]; isLimited {
		return min(next, limit)
	}
	return next
}

func readJob(path string) (*Job, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	job := &Job{Index: map[string]int{}, Lanes: map[Lane]int{}}
	job.Group.Limits = map[Lane]int64{}
	for _, line := range strings.Split(strings.TrimSpace(string(text)), "\n") {
		word, words, _ := strings.Cut(line, " ")
		switch word {
		case "bootstrap":
			job.Bootstrap = words
		case "corpus":
			job.corpus = words
		case "middle":
			_, err = fmt.Sscan(words, &job.Middle)
		case "tail":
			_, err = fmt.Sscan(words, &job.Tail)
		case "topic":
			var index int
			var name string
			_, err = fmt.Sscan(words, &index, &name)
			job.Topics = append(job.Topics, name)
			job.Index[name] = index
		case "lane":
			var lane Lane
			var count int
			_, err = fmt.Sscan(words, &lane.Topic, &lane.Partition, &count)
			job.Lanes[lane] = count
		case "run":
			var run Run
			_, err = fmt.Sscan(words, &run.Codec, &run.Acks, &run.Idempotent, &run.Topic,
				&run.First, &run.Count)
			job.runs = append(job.runs, run)
		case "group":
			group := &job.Group
			_, err = fmt.Sscan(words, &group.ID, &group.Protocol, &group.SessionTimeoutMs,
				&group.Isolation)
		case "limit":
			var lane Lane
			var offset int64
			_, err = fmt.Sscan(words, &lane.Topic, &lane.Partition, &offset)
			job.Group.Limits[lane] = offset
		default:
			err = fmt.Errorf("job sheet: %s", line)
		}
		if err != nil {
			return nil, err
		}
	}
	return job, nil
}

// Corpus reads the records to produce.
type Corpus struct{ in *bufio.Reader }

func openCorpus(path string) (*Corpus, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	return &Corpus{bufio.NewReaderSize(file, 1<<20)}, nil
}

// Next reads the next record.
func (c *Corpus) Next() (*Record, error) {
	var head struct {
		Partition   int32
		TimestampMs int64
	}
	if err := binary.Read(c.in, binary.BigEndian, &head); err != nil {
		return nil, err
	}
	record := &Record{Partition: head.Partition, Timestamp: time.UnixMilli(head.TimestampMs)}
	var err error
	if record.Key, err = c.field(); err != nil {
		return nil, err
	}
	if record.Value, err = c.field(); err != nil {
		return nil, err
	}
	var headers int32
	if err := binary.Read(c.in, binary.BigEndian, &headers); err != nil {
		return nil, err
	}
	for ; headers > 0; headers-- {
		key, err := c.field()
		if err != nil {
			return nil, err
		}
		value, err := c.field()
		if err != nil {
			return nil, err
		}
		record.Headers = append(record.Headers, Header{Key: key, Value: value})
	}
	return record, nil
}

func (c *Corpus) field() ([]byte, error) {
	var length int32
	if err := binary.Read(c.in, binary.BigEndian, &length); err != nil || length < 0 {
		return nil, err
	}
	field := make([]byte, length)
	_, err := io.ReadFull(c.in, field)
	return field, err
}

// Dump is the report of a client. Flush and close return the first write error.
type Dump struct {
	file  *os.File
	out   *bufio.Writer
	entry []byte
}

func createDump(path string) (*Dump, error) {
	file, err := os.Create(path)
	if err != nil {
		return nil, err
	}
	return &Dump{file: file, out: bufio.NewWriterSize(file, 1<<20)}, nil
}

// Acked reports the acknowledgement of the record with this index in the corpus.
func (d *Dump) Acked(index int, partition int32, offset int64) {
	d.entry = append(d.entry[:0], 'A')
	d.int32(int32(index))
	d.int32(partition)
	d.int64(offset)
	d.out.Write(d.entry)
}

// Ends reports the log start offset and the log end offset of a partition.
func (d *Dump) Ends(topic int, partition int32, low, high int64) {
	d.entry = append(d.entry[:0], 'E', byte(topic))
	d.int32(partition)
	d.int64(low)
	d.int64(high)
	d.out.Write(d.entry)
}

// Read reports a record that was read.
func (d *Dump) Read(phase byte, topic int, offset int64, record *Record) {
	d.entry = append(d.entry[:0], 'R', phase, byte(topic))
	d.int32(record.Partition)
	d.int64(offset)
	d.int64(record.Timestamp.UnixMilli())
	d.field(record.Key)
	d.field(record.Value)
	d.int32(int32(len(record.Headers)))
	for _, header := range record.Headers {
		d.field(header.Key)
		d.field(header.Value)
	}
	d.out.Write(d.entry)
}

// Owns reports the partitions that a member of a group has from now on.
func (d *Dump) Owns(lanes map[Lane]bool) {
	d.entry = append(d.entry[:0], 'O')
	d.int32(int32(len(lanes)))
	for lane := range lanes {
		d.entry = append(d.entry, byte(lane.Topic))
		d.int32(lane.Partition)
	}
	d.out.Write(d.entry)
}

// Flush writes the buffered entries, so that the runner sees them while the client runs.
func (d *Dump) Flush() error { return d.out.Flush() }

func (d *Dump) int32(number int32) {
	d.entry = binary.BigEndian.AppendUint32(d.entry, uint32(number))
}

func (d *Dump) int64(number int64) {
	d.entry = binary.BigEndian.AppendUint64(d.entry, uint64(number))
}

func (d *Dump) field(field []byte) {
	if field == nil {
		d.int32(-1)
		return
	}
	d.int32(int32(len(field)))
	d.entry = append(d.entry, field...)
}

func (d *Dump) close() error {
	if err := d.out.Flush(); err != nil {
		return err
	}
	return d.file.Close()
}
