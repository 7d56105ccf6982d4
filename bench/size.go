package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math/bits"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"kalamlog.dev/kalam/test/process"
)

// sizeTables, sizeFiles and sizeRows measure what steps cost as tables, data files and rows become
// more. They count the processor time of the server, which says more than the clock on a machine
// that has other work. What grows faster than the data shows in its line.
func (b *bench) sizeTables(ctx context.Context) error {
	return b.growth(ctx, "tables", []int{b.rows / 10_000, b.rows * 3 / 10_000, b.rows / 1000, b.rows * 3 / 1000}, growTables)
}

func (b *bench) sizeFiles(ctx context.Context) error {
	sizes := []int{filesAtOnce, 3 * filesAtOnce, 10 * filesAtOnce}
	return b.growth(ctx, "data files of a table", sizes, growFiles, fmt.Sprintf("KALAM_SHARDING_HASH_SHARDS=%d", filesAtOnce))
}

func (b *bench) sizeRows(ctx context.Context) error {
	return b.growth(ctx, "rows of a table", []int{b.rows / 10, b.rows * 3 / 10, b.rows, b.rows * 3}, growRows)
}

// growth measures a server that grows from one of sizes to the next, and prints a table.
func (b *bench) growth(ctx context.Context, what string, sizes []int, grow func(ctx context.Context, g *growing, from, to int) error, env ...string) error {
	g := growing{bench: *b, env: append(env, whenTold...), figures: map[string][]float64{}}
	if err := g.through(ctx, sizes, grow); err != nil {
		return err
	}
	g.print(b.out, what, sizes)
	return nil
}

// growing is a server that gets more and more of something.
type growing struct {
	bench
	env     []string
	names   []string             // of the figures, in order
	figures map[string][]float64 // one for each size
}

func (g *growing) start(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeout(ctx, startLimit)
	defer cancel()
	g.server, err = process.Start(ctx, process.Options{Binary: g.binary, Data: filepath.Join(g.dir, "data"), Env: g.env})
	return err
}

// through grows the server to each of sizes, and then looks at what it takes to start and to rest.
func (g *growing) through(ctx context.Context, sizes []int, grow func(ctx context.Context, g *growing, from, to int) error) error {
	var err error
	if g.dir, err = os.MkdirTemp(g.dir, "size-"); err != nil {
		return err
	}
	defer os.RemoveAll(g.dir)
	if err := g.start(ctx); err != nil {
		return err
	}
	defer func() { g.server.Kill() }()
	if _, err := g.server.SQL(ctx, `CREATE SCHEMA bench`); err != nil {
		return err
	}
	from := 0
	for _, to := range sizes {
		if err := grow(ctx, g, from, to); err != nil {
			return err
		}
		from = to
		time.Sleep(checkpointed)
		if err := g.atRest("quiet, MiB resident"); err != nil {
			return err
		}
		g.server.Kill()
		if err := g.start(ctx); err != nil {
			return err
		}
		used, err := processorSeconds(g.server.PID())
		if err != nil {
			return err
		}
		g.note("start, ms of a core", 1000*used)
	}
	return nil
}

// atRest notes the memory of the server, and what it does while nobody asks for anything.
func (g *growing) atRest(memory string) error {
	resident, err := residentMiB(g.server.PID())
	if err != nil {
		return err
	}
	g.note(memory, resident)
	before, err := processorSeconds(g.server.PID())
	if err != nil {
		return err
	}
	time.Sleep(idleFor)
	after, err := processorSeconds(g.server.PID())
	g.note("quiet, % of a core", 100*(after-before)/idleFor.Seconds())
	return err
}

func (g *growing) note(name string, figure float64) {
	if _, known := g.figures[name]; !known {
		g.names = append(g.names, name)
	}
	g.figures[name] = append(g.figures[name], figure)
}

// cost notes the milliseconds of a core that the server takes for one of the n things that work does.
func (g *growing) cost(name string, n int, work func() error) error {
	before, err := processorSeconds(g.server.PID())
	if err != nil {
		return err
	}
	if err := work(); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	after, err := processorSeconds(g.server.PID())
	g.note(name, 1000*(after-before)/float64(n))
	return err
}

// query notes what a statement costs that is run n times.
func (g *growing) query(ctx context.Context, name string, n int, sql string) error {
	return g.cost(name, n, func() error {
		for range n {
			if _, err := g.server.SQL(ctx, sql); err != nil {
				return err
			}
		}
		return nil
	})
}

// print writes a line for each figure and a column for each size.
func (g *growing) print(out io.Writer, what string, sizes []int) {
	fmt.Fprintf(out, "  %-44s", what)
	for _, n := range sizes {
		fmt.Fprintf(out, "%12d", n)
	}
	fmt.Fprintln(out)
	for _, name := range g.names {
		fmt.Fprintf(out, "  %-44s", name)
		for _, f := range g.figures[name] {
			fmt.Fprintf(out, "%12.3g", f)
		}
		fmt.Fprintln(out)
	}
}

// each calls f for the numbers from `from` up to, but not including, `to`, several at a time.
func each(from, to int, f func(i int) error) error {
	var group errgroup.Group
	group.SetLimit(64)
	for i := from; i < to; i++ {
		group.Go(func() error { return f(i) })
	}
	return group.Wait()
}

// growTables makes tables with a row each.
func growTables(ctx context.Context, g *growing, from, to int) error {
	statement := func(form string) func() error {
		return func() error {
			return each(from, to, func(i int) error {
				_, err := g.server.SQL(ctx, fmt.Sprintf(form, i))
				return err
			})
		}
	}
	if err := g.cost("CREATE TABLE, ms of a core", to-from, statement(`CREATE TABLE bench.t%d`+messages)); err != nil {
		return err
	}
	if err := g.cost("its first row", to-from, statement(`INSERT INTO bench.t%d VALUES (1, 'lobby', 'ann', 'hello')`)); err != nil {
		return err
	}
	for _, q := range [][2]string{
		{"ALTER TABLE", fmt.Sprintf(`ALTER TABLE bench.t0 ADD COLUMN c%d INT`, to)},
		{"SHOW TABLES", `SHOW TABLES FROM bench`},
		{"SELECT from information_schema.columns", `SELECT count(*) FROM information_schema.columns`},
		{"SELECT from one table", `SELECT count(*) FROM bench.t0`},
	} {
		n := 10
		if strings.HasPrefix(q[0], "ALTER") {
			n = 1
		}
		if err := g.query(ctx, q[0], n, q[1]); err != nil {
			return err
		}
	}
	return nil
}

// A flush writes filesAtOnce files, each with rowsPerFile rows.
const (
	filesAtOnce = 1000
	rowsPerFile = 20
)

// growFiles flushes a table whose rows go to many shards. Its schema changes now and then, after
// which a flush does not take over the rows of the small files before it.
func growFiles(ctx context.Context, g *growing, from, to int) error {
	if from == 0 {
		if _, err := g.server.SQL(ctx, `CREATE TABLE bench.messages`+messages+` WITH (sharding = 'hash')`); err != nil {
			return err
		}
	}
	flush := func() error {
		for n := from; n < to; n += filesAtOnce {
			if n%(5*filesAtOnce) == 0 {
				if _, err := g.server.SQL(ctx, fmt.Sprintf(`ALTER TABLE bench.messages ADD COLUMN c%d INT`, n)); err != nil {
					return err
				}
			}
			if err := fill(g.server.URL, n*rowsPerFile, (n+filesAtOnce)*rowsPerFile); err != nil {
				return err
			}
			if err := g.flushTable(ctx, "messages"); err != nil {
				return err
			}
		}
		return nil
	}
	if err := g.cost("flush, ms of a core for a file", to-from, flush); err != nil {
		return err
	}
	return g.scans(ctx)
}

// scans notes what queries of all rows cost.
func (g *growing) scans(ctx context.Context) error {
	const all = `SELECT room, count(*) FROM bench.messages GROUP BY room`
	if err := g.query(ctx, "first GROUP BY after a flush", 1, all); err != nil {
		return err
	}
	if err := g.query(ctx, "GROUP BY", 5, all); err != nil {
		return err
	}
	return g.cost("a row changed, then GROUP BY", 3, func() error {
		for range 3 {
			if _, err := g.server.SQL(ctx, `UPDATE bench.messages SET room = 'hall' WHERE id = 0; `+all); err != nil {
				return err
			}
		}
		return nil
	})
}

// growRows loads rows whose keys come in no order.
func growRows(ctx context.Context, g *growing, from, to int) error {
	if from == 0 {
		if _, err := g.server.SQL(ctx, `CREATE TABLE bench.messages`+messages); err != nil {
			return err
		}
	}
	c := newClient(g.server.URL)
	load := func() error {
		return each(from/bulkRows, to/bulkRows, func(i int) error {
			var body bytes.Buffer
			for n := i * bulkRows; n < (i+1)*bulkRows; n++ {
				body.Write(row(0, int(bits.Reverse32(uint32(n)))))
				body.WriteByte('\n')
			}
			return c.post("/v1/tables/bench/messages/rows?mode=insert", body.Bytes())
		})
	}
	if err := g.cost("load, ms of a core for 1,000 rows", (to-from)/1000, load); err != nil {
		return err
	}
	if err := g.rest(ctx); err != nil {
		return err
	}
	if err := g.cost("flush, ms of a core for 1,000 rows", (to-from)/1000, func() error { return g.flushTable(ctx, "messages") }); err != nil {
		return err
	}
	if err := g.scans(ctx); err != nil {
		return err
	}
	const keys = 1000
	return g.cost("key read", keys, func() error {
		return each(0, keys, func(i int) error {
			return c.read(fmt.Sprintf("/v1/tables/bench/messages/rows/%d", bits.Reverse32(uint32(i*(to/keys)))))
		})
	})
}
