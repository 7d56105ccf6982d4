package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sys/unix"

	"kalamlog.dev/kalam/test/compat/apachekafka"
	"kalamlog.dev/kalam/test/process"
)

// broker is one of those that are compared.
type broker struct {
	name     string
	syncs    string // what it has synced when it acknowledges a record
	address  string
	files    string            // the directory with its records
	server   *process.Server   // nil if it is no Kalam
	settings map[string]string // of its topics

	topic  string // that it has made last
	before int64  // bytes that it had stored then
}

// compressingSystem is Kalam with topics whose batches it compresses.
const compressingSystem = ourSystem + ", lz4"

func isCompressing(at broker) bool { return at.name == compressingSystem }

// deletingAtOnce keeps Kafka from removing the files of a topic a minute later, in somebody's turn.
var deletingAtOnce = []string{"log.segment.delete.delay.ms=0"}

// brokers starts an Apache Kafka, which kill ends. It returns Kalam and Kafka, each with two kinds of
// topics, and the build before if there is one.
func (b *bench) brokers(ctx context.Context, ours builds) (all []broker, kill func(), err error) {
	if err := b.needKafka(ctx); err != nil {
		return nil, nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	dir := filepath.Join(b.dir, "apache")
	apache, err := apachekafka.Start(ctx, apachekafka.Options{Jars: filepath.Join(b.judges, "java"), Dir: dir, Settings: deletingAtOnce})
	if err != nil {
		return nil, nil, fmt.Errorf("start Apache Kafka: %w", err)
	}
	kalam := func(name string) broker {
		one := ours[name]
		return broker{
			name: name, syncs: "each batch, together with others that arrive meanwhile",
			address: one.server.Kafka, files: filepath.Join(one.dir, "data", "segments"), server: one.server,
		}
	}
	compressing := kalam(ourSystem)
	compressing.name, compressing.settings = compressingSystem, map[string]string{"compression.type": "lz4"}
	all = []broker{
		kalam(ourSystem),
		{name: "Kafka", syncs: "nothing, which is its default", address: apache.Address, files: dir},
		{name: "Kafka, synced", syncs: "each batch (flush.messages=1)", address: apache.Address, files: dir, settings: map[string]string{"flush.messages": "1"}},
		compressing,
	}
	if ours[earlierSystem] != nil {
		all = append(all, kalam(earlierSystem))
	}
	return all, func() {
		apache.Kill()
		_ = os.RemoveAll(dir) // it goes with the run at the latest
	}, nil
}

// needKafka installs Apache Kafka from Maven's registry if it is missing.
func (b *bench) needKafka(ctx context.Context) error {
	if _, err := os.Stat(b.judges); err == nil {
		return nil
	}
	fmt.Fprintln(b.out, "  installing Apache Kafka")
	return command(ctx, "", "make", b.judges)
}

// inTurns calls do so many times for each broker, in another order each time.
func inTurns(turns int, brokers []broker, do func(*broker) error) error {
	for turn := range turns {
		for i := range brokers {
			at := &brokers[(i+turn)%len(brokers)]
			if err := do(at); err != nil {
				return fmt.Errorf("%s: %w", at.name, err)
			}
		}
	}
	return nil
}

// eventsTable is the table whose rows are records of JSON.
const eventsTable = "bench.events"

// create makes a topic for records of a kind.
func (at *broker) create(ctx context.Context, kind recordKind) (err error) {
	if at.before, err = at.stored(); err != nil {
		return err
	}
	if !kind.rows || at.server == nil {
		at.topic = fmt.Sprintf("bench-%d", time.Now().UnixNano())
		return makeTopic(ctx, at.address, at.topic, 1, at.settings)
	}
	at.topic = eventsTable
	_, err = at.server.SQL(ctx, `CREATE SCHEMA IF NOT EXISTS bench;
		CREATE TABLE `+eventsTable+` ("at" BIGINT, "user" BIGINT, total BIGINT, text TEXT) WITH (type = 'stream', partitions = 1)`)
	return err
}

// eachSegment calls do for the files with the broker's records. They may vanish meanwhile.
func (at *broker) eachSegment(do func(path string) error) error {
	return filepath.WalkDir(at.files, func(path string, _ fs.DirEntry, err error) error {
		if err == nil && filepath.Ext(path) == ".log" {
			err = do(path)
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	})
}

// evict takes the broker's records, which are on the disk, out of the kernel's cache.
func (at *broker) evict() error { return at.eachSegment(evictFile) }

// stored returns the size of the files with the broker's records.
func (at *broker) stored() (size int64, err error) {
	err = at.eachSegment(func(path string) error {
		info, err := os.Stat(path)
		if err == nil {
			size += info.Size()
		}
		return err
	})
	return size, err
}

// awaitRemoval returns when the broker has removed the files of the topic that it has dropped, which
// keeps the disk busy for seconds.
func (at *broker) awaitRemoval(ctx context.Context) error {
	const notes = 32 << 20 // what a broker writes for itself meanwhile is less
	ctx, cancel := context.WithTimeout(ctx, 3*time.Minute)
	defer cancel()
	for {
		size, err := at.stored()
		if err != nil || size < at.before+notes {
			return err
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%d bytes of a dropped topic are left: %w", size-at.before, context.Cause(ctx))
		case <-time.After(100 * time.Millisecond):
		}
	}
}

func evictFile(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	return unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED)
}

// drop deletes what create has made.
func (at *broker) drop(ctx context.Context) error {
	if at.topic != eventsTable {
		return dropTopic(ctx, at.address, at.topic)
	}
	if _, err := at.server.SQL(ctx, "DROP TABLE "+eventsTable); err != nil {
		return err
	}
	_, err := at.server.SQL(ctx, "CLEAR DROPPED TABLES")
	if refused, ok := errors.AsType[*process.RefusedError](err); ok && refused.Reply.Code == "syntax_error" {
		return nil // a build without UNDROP
	}
	return err
}

func makeTopic(ctx context.Context, address, topic string, partitions int32, settings map[string]string) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(address))
	if err != nil {
		return err
	}
	defer client.Close()
	one := kmsg.NewCreateTopicsRequestTopic()
	one.Topic, one.NumPartitions, one.ReplicationFactor = topic, partitions, 1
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
