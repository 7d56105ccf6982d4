package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	batchBytes   = 256 << 10 // of records, for every broker
	producedMost = 1 << 30   // bytes of a measurement
	fetchedMost  = 140e6     // bytes that a consumer reads
	tailRate     = 100       // records a second while consumers wait at the end
)

// warmUp are the records that come first and are not reported: Java compiles meanwhile.
var warmUp = recordKind{content: events, size: 500}

var consumersAtTail = []int{1, 10, 100}

// recordKind is what the records of a topic are like.
type recordKind struct {
	content content
	size    int  // of a value
	rows    bool // in Kalam the topic is a table with columns, whose rows become records when they are fetched
}

func (k recordKind) String() string {
	if k.rows {
		return fmt.Sprintf("%d B as rows", k.size)
	}
	return fmt.Sprintf("%d B of %s", k.size, k.content)
}

// recordKinds are those that are produced and fetched.
var recordKinds = []recordKind{{events, 100, false}, {events, 1024, false}, {noise, 1024, false}, {events, 140, true}}

// rawRaft names the figure of plain Raft.
const rawRaft = "raw Raft"

// samples has the figures of each turn, by what was measured.
type samples map[string][]float64

func (s samples) add(what string, value float64) { s[what] = append(s[what], value) }

// median returns 0 if nothing was measured.
func (s samples) median(what string) float64 {
	all := slices.Sorted(slices.Values(s[what]))
	if len(all) == 0 {
		return 0
	}
	return all[len(all)/2]
}

// kafka measures Kalam beside Apache Kafka with one client, one partition and batches of the same
// size, and plain Raft with entries of that size.
func (b *bench) kafka(ctx context.Context) error {
	ours, stop, err := b.builds(ctx)
	if err != nil {
		return err
	}
	defer stop()
	brokers, kill, err := b.brokers(ctx, ours)
	if err != nil {
		return err
	}
	defer kill()
	for _, at := range brokers {
		fmt.Fprintf(b.out, "  %s syncs %s\n", at.name, at.syncs)
	}
	figures := samples{}
	if err := b.streams(ctx, brokers, true, figures); err != nil {
		return err
	}
	if err := inTurns(b.turns, brokers, func(at *broker) error { return b.tails(ctx, at, figures) }); err != nil {
		return err
	}
	b.kafkaTable(brokers, figures)
	return nil
}

// kafkaPeers measures producing and fetching as one of the works on all systems.
func (b *bench) kafkaPeers(ctx context.Context, ours builds) (reports []peerReport, err error) {
	brokers, kill, err := b.brokers(ctx, ours)
	if err != nil {
		return nil, err
	}
	defer kill()
	figures := samples{}
	err = b.streams(ctx, brokers, false, figures)
	for _, at := range brokers {
		reports = append(reports, peerReport{System: at.name + " as a Kafka broker", Syncs: at.syncs})
		for _, kind := range recordKinds {
			for _, work := range []string{"produce", "fetch"} {
				value := figures.median(fmt.Sprintf("%s, %s %s", at.name, work, kind))
				reports = append(reports, peerReport{Work: work, Variant: kind.String(), System: at.name, Value: value})
			}
		}
	}
	return reports, err
}

// streams measures how many megabytes a second a client produces and fetches, and with raw how many
// plain Raft takes.
func (b *bench) streams(ctx context.Context, brokers []broker, raw bool, to samples) error {
	if err := b.throughput(ctx, brokers, warmUp, false, samples{}); err != nil {
		return err
	}
	for _, kind := range recordKinds {
		fmt.Fprintf(b.out, "  records of %s\n", kind)
		if err := b.throughput(ctx, brokers, kind, raw && !kind.rows, to); err != nil {
			return fmt.Errorf("%s: %w", kind, err)
		}
	}
	return nil
}

// throughput produces records of a kind to a new topic of each broker, and fetches them. The brokers
// take short turns: the machine's speed changes by more within a minute than they differ.
func (b *bench) throughput(ctx context.Context, brokers []broker, kind recordKind, raw bool, to samples) error {
	if err := inTurns(1, brokers, func(at *broker) error { return at.create(ctx, kind) }); err != nil {
		return err
	}
	counts := map[string]int{}
	err := inTurns(b.turns, brokers, func(at *broker) error {
		rate, count, err := b.produce(ctx, at.address, at.topic, kind)
		counts[at.name] += count
		to.add(at.name+", produce "+kind.String(), rate)
		syscall.Sync() // not in the turn of the next one
		if err == nil && raw && at.name == ourSystem {
			rate, err = b.rawBatches(ctx)
			to.add(rawRaft+" beside "+kind.String(), rate)
		}
		return err
	})
	if err != nil {
		return err
	}
	err = inTurns(2*b.turns+3, brokers, func(at *broker) error {
		rate, err := fetch(ctx, at.address, at.topic, kind.size, min(counts[at.name], fetchedMost/kind.size))
		to.add(at.name+", fetch "+kind.String(), rate)
		return err
	})
	if err != nil {
		return err
	}
	return inTurns(1, brokers, func(at *broker) error { return at.drop(ctx) })
}

// tails measures how long a record takes from its producer to consumers at the end of a topic.
func (b *bench) tails(ctx context.Context, at *broker, to samples) error {
	for _, n := range consumersAtTail {
		if err := at.create(ctx, recordKind{}); err != nil {
			return err
		}
		if err := b.tail(ctx, at.name, at.address, at.topic, n, to); err != nil {
			return fmt.Errorf("%d consumers: %w", n, err)
		}
		if err := at.drop(ctx); err != nil {
			return err
		}
	}
	return nil
}

// produce returns how many megabytes of records a second a client produces, and how many records it
// has produced.
func (b *bench) produce(ctx context.Context, address, topic string, kind recordKind) (rate float64, count int, err error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.DefaultProduceTopic(topic), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.ProducerBatchMaxBytes(batchBytes), kgo.MaxBufferedRecords(100_000))
	if err != nil {
		return 0, 0, err
	}
	defer client.Close()
	var failure atomic.Pointer[error]
	values := kind.content.values(kind.size)
	began := time.Now()
	for ; count < producedMost/kind.size && time.Since(began) < b.each/2 && failure.Load() == nil; count++ {
		client.Produce(ctx, &kgo.Record{Value: values[count%len(values)]}, func(_ *kgo.Record, err error) {
			if err != nil {
				failure.Store(&err)
			}
		})
	}
	if err := client.Flush(ctx); err != nil {
		return 0, 0, err
	}
	if err := failure.Load(); err != nil {
		return 0, 0, *err
	}
	return megabytes(kind.size*count, time.Since(began)), count, nil
}

func megabytes(size int, took time.Duration) float64 { return float64(size) / 1e6 / took.Seconds() }

// fetch returns how many megabytes of records a second a client reads from the beginning.
func fetch(ctx context.Context, address, topic string, size, count int) (rate float64, err error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		return 0, err
	}
	defer client.Close()
	began := time.Now()
	for left := count; left > 0; {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return 0, err
		}
		left -= fetches.NumRecords()
	}
	return megabytes(size*count, time.Since(began)), nil
}

// tail measures the time from the call that produces a record until each of n consumers has it, who
// wait at the end of the topic.
func (b *bench) tail(ctx context.Context, name, address, topic string, n int, to samples) error {
	ctx, cancel := context.WithTimeout(ctx, b.each+time.Minute)
	defer cancel()
	producer, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.DefaultProduceTopic(topic), kgo.ProducerLinger(0))
	if err != nil {
		return err
	}
	defer producer.Close()
	send := func() error {
		now := strconv.AppendInt(nil, time.Now().UnixNano(), 10)
		return producer.ProduceSync(ctx, &kgo.Record{Value: now}).FirstErr()
	}
	count := int(b.each.Seconds() * tailRate)
	var waiting, reading sync.WaitGroup
	lags := make([][]time.Duration, n)
	failures := make([]error, n)
	for i := range n {
		waiting.Add(1)
		reading.Go(func() { lags[i], failures[i] = follow(ctx, address, topic, count, sync.OnceFunc(waiting.Done)) })
	}
	if err := send(); err != nil { // shows that a consumer has begun
		return err
	}
	waiting.Wait()
	began := time.Now()
	for i := range count {
		time.Sleep(time.Until(began.Add(time.Duration(i) * time.Second / tailRate)))
		if err := send(); err != nil {
			return err
		}
	}
	reading.Wait()
	if err := errors.Join(failures...); err != nil {
		return err
	}
	t := summarise(slices.Concat(lags...), b.each)
	to.add(fmt.Sprintf("%s, to %d consumers p50 ms", name, n), t.at(.5))
	to.add(fmt.Sprintf("%s, to %d consumers p99 ms", name, n), t.at(.99))
	return nil
}

// follow reads the first record, which it reports, and then measures the lag of count more.
func follow(ctx context.Context, address, topic string, count int, ready func()) ([]time.Duration, error) {
	defer ready()
	client, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		return nil, err
	}
	defer client.Close()
	var lags []time.Duration
	for seen := 0; seen <= count; {
		fetches := client.PollFetches(ctx)
		now := time.Now()
		if err := fetches.Err(); err != nil {
			return nil, err
		}
		for _, r := range fetches.Records() {
			if seen++; seen == 1 {
				ready()
				continue
			}
			sent, err := strconv.ParseInt(string(r.Value), 10, 64)
			if err != nil {
				return nil, err
			}
			lags = append(lags, now.Sub(time.Unix(0, sent)))
		}
	}
	return lags, nil
}

// rawBatches returns how many megabytes a second plain Raft takes in entries of the size of the
// batches, as many at a time as a client has under way.
func (b *bench) rawBatches(ctx context.Context) (rate float64, err error) {
	dir := filepath.Join(b.dir, "raft-batches")
	defer os.RemoveAll(dir)
	g, err := startRaw(dir, 1)
	if err != nil {
		return 0, err
	}
	defer g.close()
	leader, _, err := g.roles(ctx)
	if err != nil {
		return 0, err
	}
	const underWay = 5
	batch := bytes.Join(events.values(1024)[:batchBytes/1024], nil)
	t, err := closedLoop(ctx, underWay, b.each/2, propose(ctx, leader, batch))
	if err != nil {
		return 0, err
	}
	return megabytes(t.count*batchBytes, t.took), nil
}

// kafkaTable prints the medians side by side, as Markdown.
func (b *bench) kafkaTable(brokers []broker, figures samples) {
	fmt.Fprint(b.out, "\n  | MB/s, ms |")
	for _, broker := range brokers {
		fmt.Fprintf(b.out, " %s |", broker.name)
	}
	fmt.Fprint(b.out, " Kalam to Kafka | Kalam to Kafka, synced |\n  |", strings.Repeat("---|", len(brokers)+3), "\n")
	var rows []string
	for _, kind := range recordKinds {
		rows = append(rows, "produce "+kind.String(), "fetch "+kind.String())
	}
	for _, n := range consumersAtTail {
		rows = append(rows, fmt.Sprintf("to %d consumers p50 ms", n), fmt.Sprintf("to %d consumers p99 ms", n))
	}
	for _, row := range rows {
		fmt.Fprintf(b.out, "  | %s |", row)
		var all []float64
		for _, broker := range brokers {
			all = append(all, figures.median(broker.name+", "+row))
			fmt.Fprintf(b.out, " %.2f |", all[len(all)-1])
		}
		fmt.Fprintf(b.out, " %.2f | %.2f |\n", all[0]/all[1], all[0]/all[2])
	}
	for _, kind := range recordKinds {
		if kind.rows {
			continue
		}
		name, raw := "Kalam, produce "+kind.String(), rawRaft+" beside "+kind.String()
		b.report(raw, figures.median(raw), "%.1f MB/s, in entries of %d KiB", figures.median(raw), batchBytes>>10)
		b.figures[name] = figures.median(name)
		b.ratio(fmt.Sprintf("produce %s over %s", kind, rawRaft), name, raw, "at least 0.6")
	}
}
