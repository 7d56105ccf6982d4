package main

import (
	"cmp"
	"fmt"
	"io"
	"strconv"
	"strings"
)

// peerGoal is what Kalam is to reach in a work, as a ratio to a peer in the same run.
type peerGoal struct {
	work, what string
	rate       bool // more is better
	peer       string
	limit      float64 // the ratio is at most, or for a rate at least, this
	ours       string  // way to ask Kalam that counts; empty: one request at a time
}

// What the client of the peers calls Kalam.
const (
	ourSystem     = "Kalam"
	pipelined     = "Kalam, pipelined" // its workers share a WebSocket
	earlierSystem = "Kalam before"     // the build of -before
)

func peerGoals() []peerGoal {
	return []peerGoal{
		{"write, 1", "one-row durable write, 1 client, p50 ms", false, "PostgreSQL", 1.1, ""},
		{"write, 64", "the same, 64 clients, 1/s", true, "PostgreSQL", 1.5, pipelined},
		{"load", "bulk load, 1,000 rows a request, 4 clients, rows/s", true, "PostgreSQL", 1, ""},
		{"key read, 1", "key read, 1 client, p50 ms", false, "PostgreSQL", 1.3, ""},
		{"key read, 64", "the same, 64 clients, 1/s", true, "PostgreSQL", 0, pipelined},
		{"sent to received", "sent to received by a subscriber, 500 writes/s, p50 ms", false, "PocketBase", 0.6, ""},
		{"fan-out", "events to 500 subscribers, 32 writers, 1/s", true, "NATS core", 1, ""},
		{"GROUP BY, flushed", "GROUP BY over flushed rows, p50 ms", false, duckDB, 1.15, ""},
		{"GROUP BY after a load, first", "the first after a load, not flushed, ms", false, duckDB, 3, ""},
		{"GROUP BY after a load, next", "those after it, p50 ms", false, duckDB, 3, ""},
		{"produce", "Kafka producer, batches of 256 KiB, MB/s", true, "Kafka", 0, ""},
		{"fetch", "Kafka consumer, MB/s", true, "Kafka", 1, ""},
	}
}

// printPeers prints the table in Markdown, and what each system syncs.
func printPeers(out io.Writer, reports []peerReport) {
	fmt.Fprint(out, "\n| work | rows | Kalam | others | ratio | goal |\n|---|---|---|---|---|---|\n")
	for _, g := range peerGoals() {
		what := g.what
		for _, r := range reports {
			if r.Work == g.work && r.System == cmp.Or(g.ours, ourSystem) {
				fmt.Fprintln(out, g.line(what, &r, reports))
				what = ""
			}
		}
	}
	fmt.Fprint(out, "\nOn the disk when a write is acknowledged:\n")
	for _, r := range reports {
		if r.Syncs != "" {
			fmt.Fprintf(out, "- %s: %s\n", r.System, r.Syncs)
		}
	}
}

// line returns a line of the table: Kalam's figure in a work on a variant beside those of others.
func (g *peerGoal) line(what string, kalam *peerReport, reports []peerReport) string {
	var others []string
	best, before := 0.0, 0.0 // best: of the peer, which may have several ways
	for _, r := range reports {
		if r.Work != kalam.Work || r.Variant != kalam.Variant || r.System == kalam.System {
			continue
		}
		others = append(others, r.System+" "+figure(r.Value))
		if r.System == earlierSystem {
			before = r.Value
		}
		if strings.HasPrefix(r.System, g.peer) && (best == 0 || g.rate == (r.Value > best)) {
			best = r.Value
		}
	}
	ratio, goal := "", ""
	if best > 0 {
		reached := kalam.Value / best
		ratio = fmt.Sprintf("%.2f of %s", reached, g.peer)
		if before > 0 {
			ratio += fmt.Sprintf(" (before: %.2f)", before/best)
		}
		if g.limit > 0 {
			word, met := "at most", reached <= g.limit
			if g.rate {
				word, met = "at least", reached >= g.limit
			}
			goal = fmt.Sprintf("%s %g", word, g.limit)
			if !met {
				goal += ", **missed**"
			}
		}
	}
	return fmt.Sprintf("| %s | %s | %s | %s | %s | %s |", what, kalam.Variant, figure(kalam.Value), strings.Join(others, ", "), ratio, goal)
}

// figure returns three or more digits of a number.
func figure(x float64) string {
	switch {
	case x >= 100:
		return strconv.FormatFloat(x, 'f', 0, 64)
	case x >= 10:
		return strconv.FormatFloat(x, 'f', 1, 64)
	default:
		return strconv.FormatFloat(x, 'f', 3, 64)
	}
}
