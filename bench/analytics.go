package main

import (
	"bytes"
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	_ "github.com/duckdb/duckdb-go/v2" // the peer
	"golang.org/x/sync/errgroup"

	"kalamlog.dev/kalam/internal/testkit/dataset"
)

// The bulk load.
const (
	bulkRows    = 1000 // rows in a request
	bulkWriters = 4
)

const flightsTable = `CREATE SCHEMA IF NOT EXISTS bench;
	CREATE TABLE IF NOT EXISTS bench.flights (origin TEXT, id BIGINT, date TIMESTAMP, delay BIGINT, distance BIGINT, destination TEXT, PRIMARY KEY (origin, id))`

// bulk measures keyed inserts of new rows, bulkRows in a request.
func (b *bench) bulk(ctx context.Context) error {
	if err := b.sql(ctx, flightsTable); err != nil {
		return err
	}
	bodies, rows, err := b.flightBodies()
	if err != nil {
		return err
	}
	began := time.Now()
	if err := postAll(b.server.URL, bodies); err != nil {
		return err
	}
	took := time.Since(began)
	b.flights = rows
	b.report("keyed bulk load rows/s", float64(rows)/took.Seconds(), "%.0f   (%d rows, %d-row requests, %d clients)", float64(rows)/took.Seconds(), rows, bulkRows, bulkWriters)
	return nil
}

// postAll sends the bodies to a server from bulkWriters clients.
func postAll(url string, bodies [][]byte) error {
	c := newClient(url)
	queue := make(chan []byte, len(bodies))
	for _, body := range bodies {
		queue <- body
	}
	close(queue)
	var g errgroup.Group
	for range bulkWriters {
		g.Go(func() error {
			for body := range queue {
				if err := c.post("/v1/tables/bench/flights/rows?mode=insert", body); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return g.Wait()
}

// flightBodies returns the bodies of the bulk load. They are built before timing starts.
func (b *bench) flightBodies() (bodies [][]byte, rows int, err error) {
	var body bytes.Buffer
	enc := json.NewEncoder(&body)
	emit := func() {
		if body.Len() > 0 {
			bodies = append(bodies, bytes.Clone(body.Bytes()))
			body.Reset()
		}
	}
	err = b.set.Flights(b.flights, func(f dataset.Flight) error {
		rows++
		if err := enc.Encode(f); err != nil {
			return err
		}
		if rows%bulkRows == 0 {
			emit()
		}
		return nil
	})
	emit()
	return bodies, rows, err
}

// flush measures FLUSH TABLE of the loaded flights, then DuckDB's COPY of the same rows from
// memory.
func (b *bench) flush(ctx context.Context) error {
	if err := b.rest(ctx); err != nil {
		return err
	}
	began := time.Now()
	if err := b.flushTable(ctx, "flights"); err != nil {
		return err
	}
	took := time.Since(began)
	b.report("flush rows/s", float64(b.flights)/took.Seconds(), "%.0f", float64(b.flights)/took.Seconds())
	return b.duckCopy(ctx)
}

// rest waits until the server is idle. After a load the state store still sorts files for a while.
func (b *bench) rest(ctx context.Context) error {
	const look, idle = 300 * time.Millisecond, 0.02
	last, err := processorSeconds(b.server.PID())
	for err == nil {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(look):
		}
		before := last
		if last, err = processorSeconds(b.server.PID()); last-before <= idle {
			break
		}
	}
	return err
}

// flushTable flushes a table and waits for the job.
func (b *bench) flushTable(ctx context.Context, table string) error {
	results, err := b.server.SQL(ctx, `FLUSH TABLE bench.`+table)
	if err != nil {
		return err
	}
	job := strings.Trim(string(results[0].Rows[0][0]), `"`)
	for {
		results, err := b.server.SQL(ctx, `SELECT state, error FROM system.jobs WHERE id = $1`, job)
		if err != nil {
			return err
		}
		switch state := string(results[0].Rows[0][0]); state {
		case `"completed"`:
			return nil
		case `"failed"`, `"cancelled"`:
			return fmt.Errorf("job %s %s: %s", job, state, results[0].Rows[0][1])
		}
		time.Sleep(5 * time.Millisecond)
	}
}

func (b *bench) duckCopy(ctx context.Context) error {
	db, err := sql.Open("duckdb", "")
	if err != nil {
		return err
	}
	defer db.Close()
	files, err := b.files(ctx, "flights")
	if err != nil {
		return err
	}
	if _, err := db.ExecContext(ctx, `CREATE TABLE flights AS SELECT * FROM read_parquet(`+files+`)`); err != nil {
		return err
	}
	began := time.Now()
	if _, err := db.ExecContext(ctx, fmt.Sprintf(`COPY flights TO '%s' (FORMAT parquet, COMPRESSION zstd)`, filepath.Join(b.dir, "copy.parquet"))); err != nil {
		return err
	}
	rate := float64(b.flights) / time.Since(began).Seconds()
	b.report("DuckDB COPY TO PARQUET rows/s", rate, "%.0f", rate)
	b.ratio("flush over COPY", "flush rows/s", "DuckDB COPY TO PARQUET rows/s", "at least 0.5")
	return nil
}

// files returns the data files of a table as a list for DuckDB.
func (b *bench) files(ctx context.Context, table string) (string, error) {
	results, err := b.server.SQL(ctx, `SELECT f.path FROM system.data_files f JOIN system.tables t ON t.id = f.table_id WHERE t.namespace = 'bench' AND t.name = $1`, table)
	if err != nil {
		return "", err
	}
	var list []string
	for _, r := range results[0].Rows {
		var path string
		if err := json.Unmarshal(r[0], &path); err != nil {
			return "", err
		}
		list = append(list, "'"+filepath.Join(b.dir, "data", path)+"'")
	}
	return "[" + strings.Join(list, ", ") + "]", nil
}

// ownFile lets DuckDB write the flushed rows of a table itself, and returns the quoted path.
func (b *bench) ownFile(ctx context.Context, db *sql.DB, table string) (string, error) {
	files, err := b.files(ctx, table)
	if err != nil {
		return "", err
	}
	own := "'" + filepath.Join(b.dir, table+".parquet") + "'"
	return own, drain(ctx, db, `COPY (SELECT COLUMNS('^[^_].*') FROM read_parquet(`+files+`)) TO `+own)
}
