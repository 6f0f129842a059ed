// Tries each login of a file with franz-go. ../../README.md has the format.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

const topic = "logins"

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func main() {
	for line := range strings.Lines(string(must(os.ReadFile(os.Args[1])))) {
		fields := strings.Split(strings.TrimSuffix(line, "\n"), "\t")
		if value, err := roundTrip(fields[0], options(fields)); err != nil {
			fmt.Printf("%s\t%q\n", fields[0], err)
		} else {
			fmt.Printf("%s\tread %s\n", fields[0], value)
		}
	}
}

func options(fields []string) []kgo.Opt {
	protocol, ca, identity, mechanism, secret := fields[2], fields[3], fields[4], fields[5], fields[6]
	all := []kgo.Opt{kgo.SeedBrokers(fields[1])}
	if strings.HasSuffix(protocol, "SSL") {
		config := &tls.Config{RootCAs: x509.NewCertPool()}
		config.RootCAs.AppendCertsFromPEM(must(os.ReadFile(ca)))
		if identity != "" {
			// Sent even if the broker does not name its issuer.
			pair := must(tls.LoadX509KeyPair(identity, identity))
			config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
				return &pair, nil
			}
		}
		all = append(all, kgo.DialTLSConfig(config))
	}
	if mechanism == "" {
		return all
	}
	return append(all, kgo.SASL(map[string]sasl.Mechanism{
		"PLAIN":         plain.Auth{User: "alice", Pass: secret}.AsMechanism(),
		"SCRAM-SHA-256": scram.Auth{User: "alice", Pass: secret}.AsSha256Mechanism(),
		"SCRAM-SHA-512": scram.Auth{User: "alice", Pass: secret}.AsSha512Mechanism(),
		"OAUTHBEARER":   oauth.Auth{Token: secret}.AsMechanism(),
	}[mechanism]))
}

func roundTrip(name string, options []kgo.Opt) ([]byte, error) {
	limited, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	producer := must(kgo.NewClient(options...))
	defer producer.Close()
	if err := producer.Ping(limited); err != nil {
		return nil, err
	}
	sent, err := producer.ProduceSync(limited, &kgo.Record{Topic: topic, Value: []byte(name)}).First()
	if err != nil {
		return nil, err
	}
	start := map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().At(sent.Offset)}}
	consumer := must(kgo.NewClient(append(options, kgo.ConsumePartitions(start))...))
	defer consumer.Close()
	fetches := consumer.PollFetches(limited)
	if err := fetches.Err(); err != nil {
		return nil, err
	}
	return fetches.Records()[0].Value, nil
}
