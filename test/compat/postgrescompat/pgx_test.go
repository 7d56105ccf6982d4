package postgrescompat

import (
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"kalamlog.dev/kalam/internal/testkit/pgtest"
	"kalamlog.dev/kalam/test/fixture"
)

func (s *server) pgx() {
	ctx, url := fixture.Within(s.t, fixture.Patience), s.url()
	conn, err := pgx.Connect(ctx, url) // postgresql://root@127.0.0.1:5432/kalam
	must(s.t, err)
	defer conn.Close(ctx)
	query := func(s *server, sql string, args ...any) string {
		s.t.Helper()
		rows, _ := conn.Query(ctx, sql, args...)
		values, err := pgx.CollectRows(rows, pgx.CollectableRow.Values)
		if err != nil {
			s.t.Fatalf("%s: %v", sql, err)
		}
		return fmt.Sprint(values)
	}
	query(s, "CREATE TABLE items (id bigserial PRIMARY KEY, name text UNIQUE, sizes int[], data bytea, seen timestamp, details jsonb)")
	s.step("types in all five query modes", func(s *server) {
		for mode := pgx.QueryExecModeCacheStatement; mode <= pgx.QueryExecModeSimpleProtocol; mode++ {
			query(s, "INSERT INTO items (name, sizes, data, seen, details) VALUES ($1, $2, $3, $4, $5)",
				mode, mode.String(), []int32{1, 2}, []byte{0, 255}, time.Date(2024, 2, 29, 1, 2, 3, 4000, time.UTC), `{"a": 1}`)
			s.equal(query(s, "SELECT sizes, data, seen, details FROM items WHERE name = ANY($1)", mode, []string{mode.String()}),
				"[[[1 2] [0 255] 2024-02-29 01:02:03.000004 +0000 UTC map[a:1]]]")
		}
	})
	s.step("atomic batches", func(s *server) {
		send := func(names ...string) error {
			var batch pgx.Batch
			for _, name := range names {
				batch.Queue("INSERT INTO items (name) VALUES ($1)", name)
			}
			return conn.SendBatch(ctx, &batch).Close()
		}
		must(s.t, send("a", "b"))
		s.equal(pgtest.SQLState(send("c", "a")), "23505")
		s.equal(query(s, "SELECT name FROM items WHERE length(name) = $1 ORDER BY id", 1), "[[a] [b]]")
	})
	s.step("`CopyFrom`", func(s *server) {
		_, err := conn.CopyFrom(ctx, pgx.Identifier{"items"}, []string{"id"}, pgx.CopyFromSlice(1000, func(i int) ([]any, error) { return []any{100 + i}, nil }))
		must(s.t, err)
		s.equal(query(s, "SELECT count(*), max(id) FROM items WHERE name IS NULL"), "[[1000 1099]]")
	})
	s.step("nested transactions", func(s *server) {
		must(s.t, pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error {
			query(s, "INSERT INTO items (id) VALUES (-1)")
			inner, err := tx.Begin(ctx)
			must(s.t, err)
			query(s, "INSERT INTO items (id) VALUES (-2)")
			return inner.Rollback(ctx)
		}))
		s.equal(query(s, "SELECT id FROM items WHERE id < 0"), "[[-1]]")
	})
}
