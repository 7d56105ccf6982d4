// Command peers runs the same workloads, in turn, against Kalam, PostgreSQL, NATS, PocketBase and a
// minimal reference server, which is this program started with different arguments. It is run by
// "go run ./bench -only peers", which starts Kalam, adds DuckDB and prints the table.
// "-only token-streams" runs it to compare Kalam with NATS and Centrifugo. It is a separate module,
// so that the other systems and their clients are not dependencies of Kalam.
package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

func main() {
	r := run{out: json.NewEncoder(os.Stdout), log: os.Stderr}
	url := flag.String("kalam", "", "`URL` of a Kalam server that flushes only on request")
	before := flag.String("before", "", "`URL` of a second such server that runs another build; empty: none")
	bin := flag.String("postgres", "", "`directory` that contains the PostgreSQL programs")
	tools := flag.String("tools", "", "`directory` that contains nats-server, centrifugo and the PocketBase program, which is named base")
	flag.StringVar(&r.dir, "dir", "", "`directory` for data; it must be accessible to other users")
	flag.IntVar(&r.rows, "rows", 1_000_000, "`number` of rows in a bulk load")
	flag.DurationVar(&r.each, "each", 4*time.Second, "`duration` of each request loop")
	flag.IntVar(&r.turns, "turns", 3, "`number` of times that each system runs each workload")
	only := flag.String("only", "", "`names` of the workloads, separated by commas: writes, reads, events, fan-out, loads; empty: all")
	tokens := flag.String("tokens", "", "`path` of a Kalam server; if set, only token streams are measured, and -only names the systems")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	var err error
	if *tokens != "" {
		err = r.tokenStreams(ctx, *tokens, *tools, *only)
	} else if err = r.start(ctx, *url, *before, *bin, *tools); err == nil {
		err = r.all(ctx, *only)
	}
	for _, s := range r.systems {
		s.stop()
	}
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "peers:", err)
		os.Exit(1)
	}
}

// run is one run of all works.
type run struct {
	dir   string
	rows  int // of a bulk load
	each  time.Duration
	turns int           // of each system with a work; they share each
	out   *json.Encoder // takes reports
	log   io.Writer     // tells what is being done

	systems []system
	tables  int // so far
}

// report is a line of the output.
type report struct {
	Work, Variant, System string
	Value                 float64 // milliseconds, or a rate per second

	Syncs string `json:",omitempty"` // of a system: what it syncs

	Table string `json:",omitempty"` // of Kalam, which has the rows of a bulk load
	Query string `json:",omitempty"` // over TABLE
}

// clients is the largest number of connections that a work needs.
const clients = 64

func (r *run) start(ctx context.Context, url, before, bin, tools string) error {
	k, err := newKalam("Kalam", url)
	if err != nil {
		return err
	}
	shared, err := newPipelined(url)
	if err != nil {
		return err
	}
	r.systems = []system{k, shared, standard{k.web}}
	if before != "" {
		other, err := newKalam("Kalam before", before)
		if err != nil {
			return err
		}
		r.systems = append(r.systems, other)
	}
	p, err := startPostgres(ctx, bin, r.dir, clients)
	if err != nil {
		return err
	}
	r.systems = append(r.systems, p)
	j, err := startJetStream(ctx, filepath.Join(tools, "nats-server"), r.dir, "always", clients)
	if err != nil {
		return err
	}
	r.systems = append(r.systems, j, core{j})
	b, err := startPocketBase(ctx, filepath.Join(tools, "base"), r.dir)
	if err != nil {
		return err
	}
	r.systems = append(r.systems, b)
	for _, s := range r.systems {
		if err := r.out.Encode(report{System: s.name(), Syncs: s.syncs()}); err != nil {
			return err
		}
	}
	return nil
}

// all does the works with these names, or all works.
func (r *run) all(ctx context.Context, only string) error {
	for _, work := range []struct {
		name string
		do   func(context.Context, *variant) error
	}{{"writes", r.writes}, {"reads", r.reads}, {"events", r.events}, {"fan-out", r.fanOut}, {"loads", r.loads}} {
		if only != "" && !slices.Contains(strings.Split(only, ","), work.name) {
			continue
		}
		for _, v := range variants() {
			if err := work.do(ctx, &v); err != nil {
				return fmt.Errorf("%s: %s: %w", work.name, &v, err)
			}
		}
	}
	return nil
}

// table returns a new name.
func (r *run) table(v *variant) string {
	r.tables++
	return fmt.Sprintf("%s_%d", v.name, r.tables)
}

// turn returns how long a system has a work at a time.
func (r *run) turn() time.Duration { return r.each / time.Duration(r.turns) }

// compare gives the systems turns with a work and reports the median of each. With more than one part,
// each turn is taken in so many, without rests between them: that is for light work, of which nothing is
// put off.
func (r *run) compare(ctx context.Context, work string, v *variant, all []system, parts int, measure func(system) (float64, error)) error {
	values := make([][]float64, len(all))
	for turn := range r.turns * parts {
		for n := range all {
			i := (n + turn) % len(all) // nobody is always the first
			if parts == 1 || n == 0 && turn%parts == 0 {
				if err := r.rest(ctx); err != nil {
					return err
				}
			}
			value, err := measure(all[i])
			if err != nil {
				return fmt.Errorf("%s: %s: %w", work, all[i].name(), err)
			}
			values[i] = append(values[i], value)
		}
	}
	for i, s := range all {
		slices.Sort(values[i])
		if err := r.emit(work, v, s.name(), values[i][len(values[i])/2]); err != nil {
			return err
		}
	}
	return nil
}

func (r *run) emit(work string, v *variant, system string, value float64) error {
	fmt.Fprintf(r.log, "  %-46s %-26s %-16s %.3f\n", work, v, system, value)
	return r.out.Encode(report{Work: work, Variant: v.String(), System: system, Value: value})
}
