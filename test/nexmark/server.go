package nexmark

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"kalamlog.dev/kalam/test/process"
)

// CreateTables creates the streams of events and the side input of q13.
func CreateTables(ctx context.Context, s *process.Server) error {
	for name, columns := range Tables {
		if _, err := s.SQL(ctx, "CREATE TABLE "+name+" ("+columns+") WITH (type = 'stream')"); err != nil {
			return err
		}
	}
	_, err := s.SQL(ctx, `CREATE TABLE side (id BIGINT PRIMARY KEY, name TEXT);
		INSERT INTO side SELECT i, i::TEXT FROM generate_series(0, 9999) AS t(i)`)
	return err
}

// Write appends the batch to its table.
func (b *Batch) Write(ctx context.Context, s *process.Server) error {
	path := "/v1/tables/default/" + b.Table + "/rows?header=false&separator=comma"
	return s.Call(ctx, http.MethodPost, path, "text/csv", bytes.NewReader(b.CSV), nil, nil)
}

// Create creates a materialized view with the name of the query.
func (q Query) Create(ctx context.Context, s *process.Server) error {
	_, err := s.SQL(ctx, "CREATE MATERIALIZED VIEW "+q.Name+" AS "+q.SQL)
	return err
}

// Await waits until the view with the name of the query is current, and returns its number of rows.
// It fails if the view has errors.
func (q Query) Await(ctx context.Context, s *process.Server) (int, error) {
	for {
		results, err := s.SQL(ctx, "SELECT state, errors, message, rows FROM system.materialized_views WHERE name = $1", q.Name)
		if err != nil {
			return 0, err
		}
		if len(results[0].Rows) == 0 {
			return 0, fmt.Errorf("view %s does not exist", q.Name)
		}
		row := results[0].Rows[0]
		state := string(row[0])
		if state == `"failed"` || state == `"stopped"` || string(row[1]) != "0" {
			return 0, fmt.Errorf("view %s is %s with %s errors: %s", q.Name, state, row[1], row[2])
		}
		if state == `"current"` {
			return strconv.Atoi(string(row[3]))
		}
		time.Sleep(50 * time.Millisecond)
	}
}
