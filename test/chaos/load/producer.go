package load

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kalamlog.dev/kalam/test/chaos/check"
	"kalamlog.dev/kalam/test/chaos/history"
)

// producer writes records to the topic Source, or rows to a table, with an idempotent client. It
// does not wait for a response before sending the next record.
type producer struct {
	load *Load
	name string
	rnd  *rand.Rand
	node int
	seq  int

	// patient makes the producer use a single client. Otherwise clients are replaced periodically,
	// sometimes with records in flight.
	patient bool

	rows bool // write rows to the table Events instead of Source
}

func (l *Load) newProducer(name string) *producer {
	return &producer{load: l, name: name, rnd: l.random(name)}
}

// flushTime is how long a closing client waits for its outstanding responses.
const flushTime = time.Minute

// run produces about rate records per second until ctx is done.
func (p *producer) run(ctx context.Context, rate int) {
	for ctx.Err() == nil {
		if err := p.client(ctx, rate); err != nil {
			pause(ctx, 200*time.Millisecond)
		}
		p.node++
	}
}

// client produces records for the lifetime of one client.
func (p *producer) client(ctx context.Context, rate int) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(p.load.brokers(p.node)...), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0),
		kgo.StopProducerOnDataLossDetected(), kgo.DialTimeout(time.Second), kgo.MetadataMinAge(200*time.Millisecond),
		kgo.ProduceRequestTimeout(callTime), kgo.RequestTimeoutOverhead(callTime),
		kgo.AlwaysRetryEOF(), // otherwise a crash during a handshake is taken for a TLS mismatch
		kgo.WithLogger(kgo.BasicLogger(p.load.options.Recorder.Log(p.name), kgo.LogLevelInfo, nil)))
	if err != nil {
		return err
	}
	var answers sync.WaitGroup
	defer answers.Wait()
	defer client.Close() // fails all outstanding records
	life, done := context.WithCancel(ctx)
	if !p.patient {
		life, done = context.WithTimeout(ctx, time.Duration(2000+p.rnd.IntN(5000))*time.Millisecond)
	}
	defer done()
	tick := time.NewTicker(time.Second / time.Duration(max(1, rate)))
	defer tick.Stop()
	for life.Err() == nil {
		select {
		case <-life.Done():
		case <-tick.C:
			p.produce(client, &answers)
		}
	}
	if ctx.Err() != nil || p.rnd.IntN(2) == 0 {
		flushing, cancel := context.WithTimeout(context.WithoutCancel(ctx), flushTime)
		defer cancel()
		return client.Flush(flushing)
	}
	return nil
}

// produce sends a record.
func (p *producer) produce(client *kgo.Client, answers *sync.WaitGroup) {
	p.seq++
	op := &history.Op{
		Client: p.name, ID: p.seq, Kind: history.Produce, Table: history.Source, Key: p.name, Value: fmt.Sprintf("%s-%d", p.name, p.seq),
		Partition: int32(p.rnd.IntN(partitions)), Attempts: 1,
	}
	record := &kgo.Record{Topic: p.load.topic(op.Table), Partition: op.Partition, Key: []byte(op.Key), Value: []byte(op.Value)}
	if p.rows {
		op.Table, op.Key, op.Partition = history.Events, op.Value, 0 // one topic partition keeps the rows in order
		record = &kgo.Record{Topic: p.load.table(op.Table), Value: marshal(row{op.Key, op.Value})}
	}
	p.load.options.Recorder.Invoke(op)
	answers.Add(1)
	client.Produce(context.Background(), record, func(r *kgo.Record, err error) {
		defer answers.Done()
		if err == nil {
			op.Offset = r.Offset
			if p.rows { // the table chooses the partition, so the client's offsets are meaningless
				op.Offset = -1
			}
			p.load.options.Recorder.Return(op, history.OK)
			return
		}
		op.Code, op.Error = check.Refused, err.Error()
		if errors.Is(err, kgo.ErrClientClosed) {
			op.Code = "client closed"
		}
		p.load.options.Recorder.Return(op, history.Info)
	})
}

// brokers returns the addresses of all nodes, starting at the index first.
func (l *Load) brokers(first int) []string {
	var all []string
	for i := range l.targets {
		all = append(all, l.targets[(first+i)%len(l.targets)].Kafka)
	}
	return all
}
