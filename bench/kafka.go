package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
)

const (
	batchBytes   = 256 << 10 // of records, for every broker
	producedMost = 1 << 30   // bytes of a measurement
	fetchedMost  = 140e6     // bytes that a consumer reads
	underWay     = 5         // batches of a producer
	together     = 8         // consumers who read the same records at once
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

// ratios returns one figure over another for each turn.
func (s samples) ratios(what, over string) (all []float64) {
	for turn, value := range s[what] {
		all = append(all, value/s[over][turn])
	}
	return all
}

// The works on a topic.
const (
	producing        = "produce"
	producingReady   = "produce ready batches,"
	fetching         = "fetch"
	fetchingCold     = "fetch from the disk,"
	fetchingTogether = "fetch by 8 at once,"
)

// figureOf names what a broker has done with records of a kind.
func figureOf(broker, work string, kind recordKind) string {
	return fmt.Sprintf("%s, %s %s", broker, work, kind)
}

// kafkaBench measures producers and consumers.
type kafkaBench struct{ *bench }

// kafka measures Kalam beside Apache Kafka with one client, one partition and batches of the same
// size, and plain Raft with entries of that size.
func (b kafkaBench) kafka(ctx context.Context) error {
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
func (b kafkaBench) kafkaPeers(ctx context.Context, ours builds) (reports []peerReport, err error) {
	brokers, kill, err := b.brokers(ctx, ours)
	if err != nil {
		return nil, err
	}
	defer kill()
	brokers = slices.DeleteFunc(brokers, isCompressing)
	figures := samples{}
	err = b.streams(ctx, brokers, false, figures)
	for _, at := range brokers {
		reports = append(reports, peerReport{System: at.name + " as a Kafka broker", Syncs: at.syncs})
		for _, kind := range recordKinds {
			for _, work := range []string{producing, fetching} {
				value := figures.median(figureOf(at.name, work, kind))
				reports = append(reports, peerReport{Work: work, Variant: kind.String(), System: at.name, Value: value})
			}
		}
	}
	return reports, err
}

// streams measures how many megabytes a second a client produces and fetches, and with all the other
// works and plain Raft too.
func (b kafkaBench) streams(ctx context.Context, brokers []broker, all bool, to samples) error {
	if err := b.throughput(ctx, brokers, warmUp, false, samples{}); err != nil {
		return err
	}
	for _, kind := range recordKinds {
		fmt.Fprintf(b.out, "  records of %s\n", kind)
		some := slices.DeleteFunc(slices.Clone(brokers), func(at broker) bool { return kind.rows && isCompressing(at) })
		if err := b.throughput(ctx, some, kind, all, to); err != nil {
			return fmt.Errorf("%s: %w", kind, err)
		}
	}
	return nil
}

// tails measures how long a record takes from its producer to consumers at the end of a topic.
func (b kafkaBench) tails(ctx context.Context, at *broker, to samples) error {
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

// kafkaTable prints the medians side by side, as Markdown.
func (b kafkaBench) kafkaTable(brokers []broker, figures samples) {
	fmt.Fprint(b.out, "\n  | MB/s, ms |")
	for _, broker := range brokers {
		fmt.Fprintf(b.out, " %s |", broker.name)
	}
	fmt.Fprint(b.out, " Kalam to Kafka | Kalam to Kafka, synced |\n  |", strings.Repeat("---|", len(brokers)+3), "\n")
	var rows []string
	for _, work := range []string{producing, producingReady, fetching, fetchingCold, fetchingTogether} {
		for _, kind := range recordKinds {
			if figures[figureOf(ourSystem, work, kind)] != nil {
				rows = append(rows, work+" "+kind.String())
			}
		}
	}
	for _, n := range consumersAtTail {
		rows = append(rows, fmt.Sprintf("to %d consumers p50 ms", n), fmt.Sprintf("to %d consumers p99 ms", n))
	}
	for _, row := range rows {
		fmt.Fprintf(b.out, "  | %s |", row)
		var all []float64
		for _, broker := range brokers {
			all = append(all, figures.median(broker.name+", "+row))
			if figures[broker.name+", "+row] != nil {
				fmt.Fprintf(b.out, " %.2f", all[len(all)-1])
			}
			fmt.Fprint(b.out, " |")
		}
		fmt.Fprintf(b.out, " %.2f | %.2f |\n", all[0]/all[1], all[0]/all[2])
	}
	b.reportRaw(figures)
}

// reportRaw sets producers beside plain Raft.
func (b kafkaBench) reportRaw(figures samples) {
	for _, work := range []string{producing, producingReady} {
		for _, kind := range recordKinds {
			name, raw := figureOf(ourSystem, work, kind), figureOf(rawRaft, work, kind)
			if figures[raw] == nil {
				continue
			}
			b.report(raw, figures.median(raw), "%.1f MB/s, in entries of %d KiB", figures.median(raw), batchBytes>>10)
			b.figures[name] = figures.median(name)
			b.ratio(fmt.Sprintf("%s %s over %s", work, kind, rawRaft), name, raw, "at least 0.6")
			fmt.Fprintf(b.out, "    turn by turn: %.2f\n", figures.ratios(name, raw))
		}
	}
}
