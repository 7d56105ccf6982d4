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

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/cmd/kalam/apachekafka"
	"kalamlog.dev/kalam/cmd/kalam/process"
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

// broker is one of those that are compared.
type broker struct {
	name     string
	syncs    string            // what it has synced when it acknowledges a record
	server   *process.Server   // of Kalam; nil: an Apache Kafka is started for each turn
	address  string            // during a turn
	settings map[string]string // of its topics
}

// brokers returns Kalam, Kafka in two ways, and the build before if there is one.
func (ours builds) brokers() []broker {
	const together = "each batch, together with others that arrive meanwhile"
	all := []broker{
		{name: ourSystem, syncs: together, server: ours[ourSystem].server},
		{name: "Kafka", syncs: "nothing, which is its default"},
		{name: "Kafka, synced", syncs: "each batch (flush.messages=1)", settings: map[string]string{"flush.messages": "1"}},
	}
	if earlier := ours[earlierSystem]; earlier != nil {
		all = append(all, broker{name: earlierSystem, syncs: together, server: earlier.server})
	}
	return all
}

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
	brokers, figures := ours.brokers(), samples{}
	for _, broker := range brokers {
		fmt.Fprintf(b.out, "  %s syncs %s\n", broker.name, broker.syncs)
	}
	err = b.inTurns(ctx, brokers, func(at broker) error {
		if err := b.streams(ctx, at, figures); err != nil {
			return err
		}
		if at.name == ourSystem {
			if err := b.rawBatches(ctx, figures); err != nil {
				return err
			}
		}
		return b.tails(ctx, at, figures)
	})
	if err != nil {
		return err
	}
	b.kafkaTable(brokers, figures)
	return nil
}

// inTurns calls measure for each turn of each broker, in another order each time.
func (b *bench) inTurns(ctx context.Context, brokers []broker, measure func(broker) error) error {
	if err := b.needKafka(ctx); err != nil {
		return err
	}
	for turn := range b.turns {
		for i := range brokers {
			at := brokers[(i+turn)%len(brokers)]
			fmt.Fprintf(b.out, "  turn %d of %s\n", turn+1, at.name)
			if err := b.withBroker(ctx, at, measure); err != nil {
				return fmt.Errorf("%s: %w", at.name, err)
			}
		}
	}
	return nil
}

// withBroker calls use with a broker, which it starts unless it is a Kalam.
func (b *bench) withBroker(ctx context.Context, at broker, use func(broker) error) error {
	if at.server != nil {
		at.address = at.server.Kafka
		return use(at)
	}
	dir := filepath.Join(b.dir, "apache")
	defer os.RemoveAll(dir)
	startCtx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	server, err := apachekafka.Start(startCtx, apachekafka.Options{Jars: filepath.Join(b.judges, "java"), Dir: dir})
	if err != nil {
		return err
	}
	defer server.Kill()
	at.address = server.Address
	return use(at)
}

// needKafka installs Apache Kafka from Maven's registry if it is missing.
func (b *bench) needKafka(ctx context.Context) error {
	if _, err := os.Stat(b.judges); err == nil {
		return nil
	}
	fmt.Fprintln(b.out, "  installing Apache Kafka")
	return command(ctx, "", "make", b.judges)
}

// streams measures how many megabytes a second a client produces and fetches.
func (b *bench) streams(ctx context.Context, at broker, to samples) error {
	if _, _, err := b.throughput(ctx, at, warmUp); err != nil {
		return err
	}
	for _, kind := range recordKinds {
		produced, fetched, err := b.throughput(ctx, at, kind)
		if err != nil {
			return fmt.Errorf("%s: %w", kind, err)
		}
		fmt.Fprintf(b.out, "    %-16s produce %4.0f MB/s, fetch %4.0f MB/s\n", kind, produced, fetched)
		to.add(at.name+", produce "+kind.String(), produced)
		to.add(at.name+", fetch "+kind.String(), fetched)
	}
	return nil
}

// throughput produces records to a new topic and fetches them, in megabytes a second. The latter is the
// median of three consumers, one after the other, who begin when the records are on the disk.
func (b *bench) throughput(ctx context.Context, at broker, kind recordKind) (produced, fetched float64, err error) {
	topic, drop, err := at.create(ctx, kind)
	if err != nil {
		return 0, 0, err
	}
	produced, count, err := b.produce(ctx, at.address, topic, kind)
	if err != nil {
		return 0, 0, err
	}
	syscall.Sync()
	rates := make([]float64, 3)
	for i := range rates {
		if rates[i], err = fetch(ctx, at.address, topic, kind.size, min(count, fetchedMost/kind.size)); err != nil {
			return 0, 0, err
		}
	}
	slices.Sort(rates)
	return produced, rates[1], drop()
}

// create makes a topic for records of a kind. drop deletes it.
func (at *broker) create(ctx context.Context, kind recordKind) (topic string, drop func() error, err error) {
	if !kind.rows || at.server == nil {
		topic = fmt.Sprintf("bench-%s-%d", kind.content, kind.size)
		return topic, func() error { return dropTopic(ctx, at.address, topic) }, makeTopic(ctx, at.address, topic, at.settings)
	}
	sql := func(text string) error {
		_, err := at.server.SQL(ctx, text)
		return err
	}
	const columns = `("at" BIGINT, "user" BIGINT, total BIGINT, text TEXT) WITH (type = 'stream', partitions = 1)`
	return "bench.events", func() error { return sql("DROP TABLE bench.events") }, sql("CREATE SCHEMA IF NOT EXISTS bench; CREATE TABLE bench.events " + columns)
}

// kafkaPeers measures producing and fetching as one of the works on all systems.
func (b *bench) kafkaPeers(ctx context.Context, ours builds) (reports []peerReport, err error) {
	brokers, figures := ours.brokers(), samples{}
	err = b.inTurns(ctx, brokers, func(at broker) error { return b.streams(ctx, at, figures) })
	for _, broker := range brokers {
		reports = append(reports, peerReport{System: broker.name + " as a Kafka broker", Syncs: broker.syncs})
		for _, kind := range recordKinds {
			for _, work := range []string{"produce", "fetch"} {
				value := figures.median(fmt.Sprintf("%s, %s %s", broker.name, work, kind))
				reports = append(reports, peerReport{Work: work, Variant: kind.String(), System: broker.name, Value: value})
			}
		}
	}
	return reports, err
}

// tails measures how long a record takes from its producer to consumers at the end of a topic.
func (b *bench) tails(ctx context.Context, at broker, to samples) error {
	for _, n := range consumersAtTail {
		topic := fmt.Sprintf("bench-tail-%d", n)
		if err := makeTopic(ctx, at.address, topic, at.settings); err != nil {
			return err
		}
		if err := b.tail(ctx, at.name, at.address, topic, n, to); err != nil {
			return fmt.Errorf("%d consumers: %w", n, err)
		}
		if err := dropTopic(ctx, at.address, topic); err != nil {
			return err
		}
	}
	return nil
}

func makeTopic(ctx context.Context, address, topic string, settings map[string]string) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(address))
	if err != nil {
		return err
	}
	defer client.Close()
	one := kmsg.NewCreateTopicsRequestTopic()
	one.Topic, one.NumPartitions, one.ReplicationFactor = topic, 1, 1
	for name, value := range settings {
		config := kmsg.NewCreateTopicsRequestTopicConfig()
		config.Name, config.Value = name, &value
		one.Configs = append(one.Configs, config)
	}
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = append(req.Topics, one)
	res, err := req.RequestWith(ctx, client)
	if err == nil {
		err = kerr.ErrorForCode(res.Topics[0].ErrorCode)
	}
	if err != nil {
		return err
	}
	return awaitTopic(ctx, client, topic)
}

// awaitTopic returns once a topic that was made is known: Kafka's brokers learn of it a little later.
func awaitTopic(ctx context.Context, client *kgo.Client, topic string) error {
	one := kmsg.NewMetadataRequestTopic()
	one.Topic = &topic
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = append(req.Topics, one)
	for {
		res, err := req.RequestWith(ctx, client)
		if err != nil {
			return err
		}
		found := res.Topics[0]
		if err = kerr.ErrorForCode(found.ErrorCode); err == nil && len(found.Partitions) > 0 && found.Partitions[0].Leader >= 0 {
			return nil
		}
		if err != nil && !kerr.IsRetriable(err) {
			return err
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(10 * time.Millisecond):
		}
	}
}

func dropTopic(ctx context.Context, address, topic string) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(address))
	if err != nil {
		return err
	}
	defer client.Close()
	one := kmsg.NewDeleteTopicsRequestTopic()
	one.Topic = &topic
	req := kmsg.NewPtrDeleteTopicsRequest()
	req.TopicNames, req.Topics = []string{topic}, append(req.Topics, one)
	res, err := req.RequestWith(ctx, client)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(res.Topics[0].ErrorCode)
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
	for ; count < producedMost/kind.size && time.Since(began) < b.each && failure.Load() == nil; count++ {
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

// rawBatches measures plain Raft with entries of the size of the batches, as many at a time as a
// client has under way.
func (b *bench) rawBatches(ctx context.Context, to samples) error {
	dir := filepath.Join(b.dir, "raft-batches")
	defer os.RemoveAll(dir)
	g, err := startRaw(dir, 1)
	if err != nil {
		return err
	}
	defer g.close()
	leader, _, err := g.roles(ctx)
	if err != nil {
		return err
	}
	const underWay = 5
	batch := bytes.Join(events.values(1024)[:batchBytes/1024], nil)
	t, err := closedLoop(ctx, underWay, b.each, propose(ctx, leader, batch))
	if err != nil {
		return err
	}
	to.add(rawRaft, megabytes(t.count*batchBytes, t.took))
	return nil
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
	raw := figures.median(rawRaft)
	b.report(rawRaft, raw, "%.1f MB/s, in entries of %d KiB", raw, batchBytes>>10)
	for _, kind := range recordKinds {
		if kind.rows {
			continue
		}
		name := "Kalam, produce " + kind.String()
		b.figures[name] = figures.median(name)
		b.ratio(fmt.Sprintf("produce %s over %s", kind, rawRaft), name, rawRaft, "at least 0.6")
	}
}
