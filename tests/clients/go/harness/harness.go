// Package harness holds what the Go clients share: the command line, the task sheet, the corpus and
// the dump. It knows no Kafka library.
//
// The formats are those of tests/programs/src/bin/clients/{job,corpus,dump}.rs.
package harness

import (
	"fmt"
	"os"
	"time"
)

// Timeout limits each wait for the broker.
const Timeout = 60 * time.Second

// Client holds the tasks of one Kafka library.
type Client struct {
	// ProduceRun sends the next run of the corpus through a new producer.
	ProduceRun func(job *Job, run Run, corpus *Corpus, out *Dump) error
	// Consume reads all records by assign and seek.
	Consume func(job *Job, out *Dump) error
	// Share reads as a member of a group until the file named end exists.
	Share func(job *Job, out *Dump, end string) error
}

// Main runs the task on the command line, JOB produce|consume|share DUMP, and exits on an error.
func Main(name string, client Client) {
	if len(os.Args) != 4 {
		fmt.Fprintln(os.Stderr, "usage:", name, "JOB produce|consume|share DUMP")
		os.Exit(2)
	}
	if err := client.run(os.Args[1], os.Args[2], os.Args[3]); err != nil {
		fmt.Fprintf(os.Stderr, "%s: %v\n", name, err)
		os.Exit(1)
	}
}

func (c Client) run(jobPath, task, dumpPath string) error {
	job, err := readJob(jobPath)
	if err != nil {
		return err
	}
	out, err := createDump(dumpPath)
	if err != nil {
		return err
	}
	switch task {
	case "produce":
		err = c.produce(job, out)
	case "consume":
		err = c.Consume(job, out)
	case "share":
		err = c.Share(job, out, dumpPath+".end")
	default:
		err = fmt.Errorf("unknown task %q", task)
	}
	if err != nil {
		return err
	}
	return out.close()
}

func (c Client) produce(job *Job, out *Dump) error {
	corpus, err := openCorpus(job.corpus)
	if err != nil {
		return err
	}
	for _, run := range job.runs {
		if err := c.ProduceRun(job, run, corpus, out); err != nil {
			return err
		}
	}
	return nil
}
