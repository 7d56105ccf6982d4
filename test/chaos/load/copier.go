package load

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kalamlog.dev/kalam/test/chaos/history"
)

// copier is a consumer group member that copies Source to Sink. Each transaction contains some
// records and the offsets that follow them. Some transactions are aborted deliberately, and some
// are left open by a client that disappears.
type copier struct {
	load *Load
	name string
	rnd  *rand.Rand
	node int
	seq  int
}

func (l *Load) newCopier(name string) *copier {
	return &copier{load: l, name: name, rnd: l.random(name)}
}

const (
	// transactionTime is the transaction timeout. It is shorter than many faults, so that the
	// coordinator aborts some transactions.
	transactionTime = 10 * time.Second
	// copyRecords is the maximum number of records in a transaction.
	copyRecords = 50
)

// run copies until ctx is done.
func (c *copier) run(ctx context.Context) {
	for ctx.Err() == nil {
		if err := c.session(ctx); err != nil {
			pause(ctx, 200*time.Millisecond)
		}
		c.node++
	}
}

// session copies records for the lifetime of one client.
func (c *copier) session(ctx context.Context) error {
	ns := c.load.options.Namespace
	s, err := kgo.NewGroupTransactSession(kgo.SeedBrokers(c.load.brokers(c.node)...), kgo.TransactionalID(ns+"-"+c.name), kgo.TransactionTimeout(transactionTime),
		kgo.ConsumerGroup(ns+"-copy"), kgo.ConsumeTopics(c.load.topic(history.Source)), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0),
		kgo.FetchMaxWait(300*time.Millisecond), kgo.SessionTimeout(6*time.Second), kgo.DialTimeout(time.Second), kgo.MetadataMinAge(200*time.Millisecond),
		kgo.ProduceRequestTimeout(callTime), kgo.RequestTimeoutOverhead(callTime),
		kgo.WithLogger(kgo.BasicLogger(c.load.options.Recorder.Log(c.name), kgo.LogLevelInfo, nil)))
	if err != nil {
		return err
	}
	defer s.Close()
	life := time.Now().Add(time.Duration(5000+c.rnd.IntN(10_000)) * time.Millisecond)
	for ctx.Err() == nil && (time.Now().Before(life) || c.load.isCalm()) {
		polling, cancel := context.WithTimeout(ctx, time.Second)
		records := s.PollRecords(polling, copyRecords).Records()
		cancel()
		if len(records) > 0 {
			if err := c.transact(ctx, s, records); err != nil {
				return err
			}
		}
	}
	return nil
}

// errVanished ends a session whose client disappears during a transaction.
var errVanished = errors.New("the client vanishes in a transaction")

// transact copies records in one transaction.
func (c *copier) transact(ctx context.Context, s *kgo.GroupTransactSession, records []*kgo.Record) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), flushTime)
	defer cancel()
	c.seq++
	op := &history.Op{Client: c.name, ID: c.seq, Kind: history.Copy, Table: history.Sink, Value: fmt.Sprintf("%s-%d", c.name, c.seq), Count: len(records), Attempts: 1}
	c.load.options.Recorder.Invoke(op)
	end := func(outcome history.Outcome, code string, err error) error {
		if op.Code = code; err != nil {
			op.Error = err.Error()
		}
		c.load.options.Recorder.Return(op, outcome)
		return err
	}
	if err := s.Begin(); err != nil {
		return end(history.Fail, "no transaction", err)
	}
	for _, r := range records {
		s.Produce(ctx, &kgo.Record{Topic: c.load.topic(op.Table), Partition: r.Partition, Key: r.Value, Value: []byte(op.Value)}, nil)
	}
	draw := c.rnd.IntN(20)
	if c.load.isCalm() {
		draw = 20
	}
	switch draw {
	case 0, 1:
		err := s.Client().Flush(ctx)
		return end(history.Fail, "vanished", errors.Join(errVanished, err))
	case 2, 3, 4:
		if err := s.Client().Flush(ctx); err != nil {
			return end(history.Fail, "aborted", err)
		}
		_, err := s.End(ctx, kgo.TryAbort)
		return end(history.Fail, "aborted", err)
	}
	switch committed, err := s.End(ctx, kgo.TryCommit); {
	case err != nil:
		return end(history.Info, "unknown end", err)
	case !committed:
		return end(history.Fail, "not committed", nil)
	}
	return end(history.OK, "", nil)
}
