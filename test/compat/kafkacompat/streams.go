package main

import (
	"context"
	"fmt"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// streams checks that a Kafka Streams program counts words exactly once, even if it is killed
// during processing.
func streams(ctx context.Context, s *site) error {
	const words, each, partitions = 10, 60, 3
	in, out := s.prefix+"-words", s.prefix+"-counts"
	for _, topic := range []string{in, out} {
		if err := s.broker.create(ctx, topic, partitions); err != nil {
			return err
		}
	}
	start := func(half int) (*running, error) {
		for range each / 2 {
			if err := s.broker.write(ctx, numbered(in, "word", words, partitions)...); err != nil {
				return nil, err
			}
		}
		return launch(ctx, java(s.judges, s.built, "Count", s.broker.servers, s.prefix, in, out, filepath.Join(s.dir, strconv.Itoa(half)))...)
	}
	first, err := start(1)
	if err != nil {
		return err
	}
	reader, err := kgo.NewClient(kgo.SeedBrokers(s.broker.servers), kgo.ConsumeTopics(out), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		return err
	}
	defer reader.Close()
	counts := map[string]int{}
	if err := rise(ctx, reader, counts, words, 1); err != nil {
		return fmt.Errorf("%w: %w", err, first.wait())
	}
	_ = syscall.Kill(-first.cmd.Process.Pid, syscall.SIGKILL) // wait reports the result
	_ = first.wait()
	second, err := start(2)
	if err != nil {
		return err
	}
	if err := rise(ctx, reader, counts, words, each); err != nil {
		return fmt.Errorf("%w: %w", err, second.wait())
	}
	return second.end()
}

// rise reads counts until every word has reached the target. A repeated or decreasing count
// violates exactly-once processing.
func rise(ctx context.Context, reader *kgo.Client, counts map[string]int, words, to int) error {
	for {
		arrived := 0
		for _, n := range counts {
			if n >= to {
				arrived++
			}
		}
		if arrived == words {
			return nil
		}
		within, cancel := context.WithTimeout(ctx, time.Second)
		fetches := reader.PollFetches(within)
		cancel()
		for _, r := range fetches.Records() {
			n, err := strconv.Atoi(string(r.Value))
			if err != nil || n <= counts[string(r.Key)] {
				return fmt.Errorf("the count of %s goes from %d to %s", r.Key, counts[string(r.Key)], r.Value)
			}
			counts[string(r.Key)] = n
		}
		if ctx.Err() != nil {
			return fmt.Errorf("the counts are %v and not %d", counts, to)
		}
	}
}
