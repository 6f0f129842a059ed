// Registers, writes, evolves and reads each format with franz-go.
// Its arguments are the bootstrap servers and the URLs of three nodes' registries.
package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"
)

// franz-go frames records and leaves their encoding to its user, so each format has one by hand.
type format struct {
	kind            sr.SchemaType
	reference, home string
	user            string    // It has a place for the type of count.
	counts          [3]string // The first type, a wider one, and an incompatible one.
	index           []int
	record          string
}

var formats = []format{
	{sr.TypeAvro, "Home", `{"type":"record","name":"Home","fields":[]}`,
		`{"type":"record","name":"User","fields":[{"name":"count","type":"%s"},{"name":"home","type":"Home"}]}`,
		[3]string{"int", "long", "string"}, nil, "\x0e"},
	{sr.TypeProtobuf, "home.proto", `syntax = "proto3"; message Home {}`,
		`syntax = "proto3"; import "home.proto"; message User { %s count = 1; Home home = 2; }`,
		[3]string{"int32", "int64", "string"}, []int{0}, "\x08\x07"},
	{sr.TypeJSON, "home.json", `{"type":"object"}`,
		`{"type":"object","properties":{"count":{"type":"%s"},"home":{"$ref":"home.json"}}}`,
		[3]string{"integer", "number", "string"}, nil, `{"count":7}`},
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Panic(err)
	}
	return value
}

func check(ctx context.Context, nodes []*sr.Client, f format) {
	topic := f.kind.String()
	client := must(kgo.NewClient(kgo.SeedBrokers(strings.Split(os.Args[1], ",")...),
		kgo.AllowAutoTopicCreation(), kgo.DefaultProduceTopic(topic), kgo.ConsumeTopics(topic)))
	defer client.Close()
	must(nodes[0].CreateSchema(ctx, f.reference, sr.Schema{Type: f.kind, Schema: f.home}))
	register := func(at int) (sr.SubjectSchema, error) {
		return nodes[at].CreateSchema(ctx, topic+"-value", sr.Schema{
			Type: f.kind, Schema: fmt.Sprintf(f.user, f.counts[at]),
			References: []sr.SchemaReference{{Name: f.reference, Subject: f.reference, Version: 1}},
		})
	}
	var header sr.ConfluentHeader
	for at := range 2 {
		frame := must(header.AppendEncode(nil, must(register(at)).ID, f.index))
		must(client.ProduceSync(ctx, kgo.SliceRecord(append(frame, f.record...))).First())
	}
	var refusal *sr.ResponseError
	_, err := register(2)
	if !errors.As(err, &refusal) || refusal.ErrorCode != 409 || !strings.Contains(refusal.Message, "count") {
		log.Panicf("an incompatible change gives %v", err)
	}
	for at := range 2 {
		fetches := client.PollRecords(ctx, 1)
		id, rest, err := header.DecodeID(must(fetches.Records(), fetches.Err())[0].Value)
		schema := must(nodes[2].SchemaByID(ctx, must(id, err)))
		if schema.Type != f.kind || len(schema.References) != 1 ||
			!strings.Contains(schema.Schema, f.counts[at]) || !bytes.HasSuffix(rest, []byte(f.record)) {
			log.Panicf("record %d has %v", at, schema)
		}
	}
	fmt.Println(topic)
}

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	var nodes []*sr.Client
	for _, url := range os.Args[2:] {
		nodes = append(nodes, must(sr.NewClient(sr.URLs(url))))
	}
	for _, f := range formats {
		check(ctx, nodes, f)
	}
}
