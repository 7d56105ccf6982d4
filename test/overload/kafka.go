package main

import (
	"bytes"
	"context"
	"fmt"
	"os/exec"
	"strconv"
	"syscall"

	"github.com/twmb/franz-go/pkg/kgo"
)

// recordBytes is the size of the value of a record in the topic.
const recordBytes = 512

var fillerBytes = []byte(filler)

// producer writes records to the topic with franz-go. It is not idempotent, so a retry of a batch
// that the server has written makes duplicates.
type producer struct {
	client *kgo.Client
	rows   int
}

func connectProducer(w *workload, _ *cluster, n *node) (client, error) {
	c, err := kgo.NewClient(kgo.SeedBrokers(n.Kafka), kgo.DefaultProduceTopic("backlog"), kgo.DisableIdempotentWrite(),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	return producer{c, w.rows}, err
}

func (p producer) send(ctx context.Context, first int64) error {
	defer context.AfterFunc(ctx, p.close)() // only that ends a request in progress
	records, all, keys := make([]*kgo.Record, p.rows), make([]kgo.Record, p.rows), make([]byte, 0, 12*p.rows)
	for i := range records {
		id, begin := first+int64(i), len(keys)
		keys = strconv.AppendInt(keys, id, 10)
		all[i] = kgo.Record{Key: keys[begin:], Value: fillerBytes[fillerOffset(id, recordBytes):][:recordBytes]}
		records[i] = &all[i]
	}
	return p.client.ProduceSync(ctx, records...).FirstErr()
}

func (p producer) close() { p.client.Close() }

// kcat sends each batch as the backlog of a new librdkafka producer, which by default is not
// idempotent. Its exit status tells whether all records were acknowledged.
type kcat struct {
	workload *workload
	broker   string
}

func connectKcat(w *workload, _ *cluster, n *node) (client, error) {
	_, err := exec.LookPath("kcat")
	return kcat{w, n.Kafka}, err
}

func (k kcat) send(ctx context.Context, first int64) error {
	const devices = 50_000
	rows := make([]byte, 0, 32*k.workload.rows)
	for id := first; id < first+int64(k.workload.rows); id++ {
		rows = strconv.AppendInt(append(rows, `{"d":`...), id%devices, 10)
		rows = append(strconv.AppendInt(append(rows, `,"id":`...), id, 10), "}\n"...)
	}
	// -E keeps kcat running while no broker is reachable, as an application would.
	cmd := exec.CommandContext(ctx, "kcat", "-P", "-E", "-b", k.broker, "-t", "default."+k.workload.table)
	cmd.Stdin, cmd.SysProcAttr = bytes.NewReader(rows), &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	out, err := cmd.CombinedOutput()
	if err != nil {
		line, _, _ := bytes.Cut(out, []byte("\n"))
		return fmt.Errorf("kcat: %w: %s", err, line)
	}
	return nil
}

func (kcat) close() {}
