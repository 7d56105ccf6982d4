package simulation

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/query"
)

const (
	maxNodes  = 4
	maxGroups = 4
)

// createTables returns when every node knows the tables.
func (r *round) createTables() {
	r.awaitNodes()
	r.insist("raise the feature version", func(ctx context.Context) error {
		return r.allNodes()[0].ask(ctx, func(ctx context.Context, p *process) error {
			return refusal(p.cluster.Require(ctx, feature.Latest, "the simulation"))
		})
	})
	if r.layout.placed {
		r.placeGroups()
	}
	var statements []string
	for _, t := range r.tables {
		statements = append(statements, t.definition())
	}
	statements = append(statements, "CREATE MATERIALIZED VIEW IF NOT EXISTS totals AS SELECT "+totalColumns+" FROM t_shared GROUP BY owner")
	for _, sql := range statements {
		r.insist(sql, func(ctx context.Context) error {
			_, err := r.allNodes()[0].execute(ctx, query.Request{SQL: sql})
			return err
		})
	}
	r.insist("wait for the view", func(ctx context.Context) error { // a repeated CREATE does not
		_, err := r.allNodes()[0].execute(ctx, query.Request{SQL: "SELECT * FROM totals"})
		return refusal(err)
	})
	r.awaitNodes()
}

// operation is something that an operator does beside the clients. None changes the selected rows.
type operation struct {
	name string
	run  func(ctx context.Context, p *process, rng *rand.Rand) error
}

var operations = []operation{
	{"flush", statement("FLUSH TABLE %[1]s")},
	{"compaction", statement("COMPACT TABLE %[1]s")},
	{"purge", purgeHistory},
	{"DDL of columns", statement(
		"ALTER TABLE %[1]s ADD COLUMN IF NOT EXISTS extra%[2]d BIGINT DEFAULT 7",
		"ALTER TABLE %[1]s DROP COLUMN IF EXISTS extra%[2]d",
	)},
	{"conversion", convertColumn},
	{"DDL of indexes", statement(
		"CREATE INDEX IF NOT EXISTS by_n%[2]d ON t_shared (n)",
		"DROP INDEX IF EXISTS by_n%[2]d",
	)},
	{"DDL of tables", useScratchTable},
	{"checkpoint", func(ctx context.Context, p *process, _ *rand.Rand) error { return p.log.Checkpoint(ctx) }},
	{"leadership transfer", changeCluster(func(ctx context.Context, p *process, rng *rand.Rand) error {
		return p.cluster.Transfer(ctx, p.node.round.anyNode(rng).id)
	})},
	{"new group", changeCluster(func(ctx context.Context, p *process, _ *rand.Rand) error {
		return p.cluster.AddGroups(ctx, uint64(min(p.log.Groups()+1, maxGroups)))
	})},
	{"new node", func(_ context.Context, p *process, rng *rand.Rand) error {
		if r := p.node.round; !r.layout.solo && len(r.allNodes()) < maxNodes {
			r.addNode(oneOf(rng, joiningVoter, readReplica), newDisk())
		}
		return nil
	}},
}

// operate runs operations one after another until ctx ends. It repeats none that has failed.
func (r *round) operate(ctx context.Context) {
	rng := r.random("operator")
	var chosen []operation
	for _, i := range rng.Perm(len(operations))[:3+rng.IntN(len(operations)-2)] {
		chosen = append(chosen, operations[i])
	}
	if r.layout.restore {
		chosen = append(chosen, operation{"backup", saveBackup}, operation{"backup", saveBackup})
	}
	if r.layout.placed {
		chosen = append(append(chosen, placementOperations...), placementOperations[0])
	}
	for clock.Sleep(ctx, upTo(rng, 2*time.Second)) {
		o, n, own := oneOf(rng, chosen...), r.anyNode(rng), r.random(rng.Uint64())
		err := n.ask(ctx, func(ctx context.Context, p *process) error { return o.run(ctx, p, own) })
		r.logger.Info("OPERATION", "name", o.name, "at", n.id, "error", err)
		if err == nil {
			r.count("operation: "+o.name, 1)
		} else if !isTransient(err) {
			r.violate(fmt.Sprintf("%s on node %d", o.name, n.id), err)
		}
	}
}

// statement returns an operation that runs one of the formats, with a table and a small number.
func statement(formats ...string) func(context.Context, *process, *rand.Rand) error {
	return func(ctx context.Context, p *process, rng *rand.Rand) error {
		sql := fmt.Sprintf(oneOf(rng, formats...), oneOf(rng, p.node.round.tables...).name, rng.IntN(2))
		return p.run(ctx, drawRequest(rng, sql))
	}
}

// drawRequest returns a request in either dialect.
func drawRequest(rng *rand.Rand, sql string) query.Request {
	return query.Request{SQL: sql, Postgres: rng.IntN(2) == 0}
}

func (p *process) run(ctx context.Context, q query.Request) error {
	p.logger.Info("STATEMENT", "sql", q.SQL, "postgres", q.Postgres)
	err := p.engine.Run(ctx, q, new(answer))
	if q.IdempotencyKey != "" && problem.Is(err, problem.AlreadyApplied) {
		return nil
	}
	return err
}

// convertColumn rewrites a table. The text of each version stays the same.
func convertColumn(ctx context.Context, p *process, rng *rand.Rand) error {
	t := oneOf(rng, p.node.round.tables...)
	change := "pad TYPE TEXT USING lower(pad)"
	if rng.IntN(3) > 0 {
		t.converted.Store(true)
		change = fmt.Sprintf("version TYPE %s USING CAST(version AS %[1]s)", oneOf(rng, "TEXT", "TEXT", "INTEGER", "BIGINT"))
	}
	isOld := !p.writer.Has(feature.Conversions)
	err := p.run(ctx, drawRequest(rng, fmt.Sprintf("ALTER TABLE %s ALTER COLUMN %s", t.name, change)))
	if problem.Is(err, problem.NotAtomic) && isOld { // only the first group has migrations
		return refusal(err)
	}
	return err
}

// useScratchTable takes a table through some or all of its life, and then repeats the writes with their
// keys. The name is new, because a statement that has timed out may still take effect.
func useScratchTable(ctx context.Context, p *process, rng *rand.Rand) error {
	name := fmt.Sprint("scratch", rng.Uint32())
	life := []string{"CREATE TABLE %s (n BIGINT)", "INSERT INTO %s VALUES (1), (2)", "FLUSH TABLE %s", "DROP TABLE %s"}
	var writes []query.Request
	for _, format := range life[:len(life)-rng.IntN(2)] {
		q := drawRequest(rng, fmt.Sprintf(format, name))
		if !strings.HasPrefix(format, "FLUSH") {
			q.IdempotencyKey = q.SQL
			writes = append(writes, q)
		}
		if err := p.run(ctx, q); err != nil {
			return err
		}
	}
	for _, q := range writes {
		if err := p.run(ctx, q); err != nil {
			return fmt.Errorf("repeat %s: %w", q.SQL, err)
		}
	}
	return nil
}

func purgeHistory(ctx context.Context, p *process, rng *rand.Rand) error {
	t := p.node.round.tables[0]
	t.trimmed.Store(true)
	t.purged.Store(true)
	sql := fmt.Sprintf("PURGE HISTORY FROM %s WHERE owner = %d AND id <= %d", t.name, rng.IntN(writers), rng.IntN(keys))
	return p.run(ctx, drawRequest(rng, sql))
}

// changeCluster returns an operation that may be refused, as while a node is down.
func changeCluster(f func(context.Context, *process, *rand.Rand) error) func(context.Context, *process, *rand.Rand) error {
	return func(ctx context.Context, p *process, rng *rand.Rand) error {
		return refusal(f(ctx, p, rng))
	}
}

// refusal makes any error transient.
func refusal(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w refused: %s", errNotYet, err) //nolint:errorlint // its code is irrelevant
}
