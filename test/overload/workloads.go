package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"kalamlog.dev/kalam/link"
)

// The users of the HTTP clients. Kafka and PostgreSQL clients are root.
const (
	loaderUser    = "loader"
	viewerUser    = "viewer"
	bystanderUser = "bystander"
)

// The tables of the HTTP clients have no primary key, which would hide duplicates.
const schema = `
CREATE TOPIC backlog WITH (partitions = 4, "retention.bytes" = '16777216');
CREATE TABLE readings (d int, ts timestamptz DEFAULT now(), id bigint) WITH (type = 'stream');
CREATE MATERIALIZED VIEW windows WITH (lateness = '10 minutes') AS
  SELECT d, time_bucket(INTERVAL '15 minutes', ts) AS b, avg(id) AS a, max(id) AS m, count(*) AS n
  FROM readings GROUP BY 1, 2;
CREATE TABLE clicks (id bigint, note text);
CREATE TABLE orders (id bigint PRIMARY KEY, note text);
CREATE TABLE notes (id bigint, note text);
CREATE TABLE facts (id bigint PRIMARY KEY, k int, note text);
INSERT INTO facts SELECT range, range % 20000, md5(range::text) FROM range(100000);
GRANT INSERT ON clicks TO authenticated;
GRANT INSERT ON notes TO authenticated;
GRANT SELECT, SUBSCRIBE ON facts TO authenticated`

const pendingQuery = "SELECT coalesce(sum(pending), 0)::bigint FROM system.materialized_views"

// workload is one kind of client. It sends numbered batches: batch n has the rows whose IDs divided
// by rows give n.
type workload struct {
	name    string
	table   string // that it writes; empty: none
	id      string // the expression for the ID of a row
	rows    int    // in a batch
	clients int    // at the capacity
	connect func(w *workload, c *cluster, n *node) (client, error)
}

// client sends one batch at a time.
type client interface {
	// send sends the batch whose rows begin at an ID.
	send(ctx context.Context, first int64) error
	close()
}

var (
	topic = &workload{name: "topic", table: "kafka.backlog", id: "decode(key)::bigint", rows: 1000, clients: 4, connect: connectProducer}

	// workloads get equal shares of the load.
	workloads = []*workload{
		topic,
		{name: "kcat", table: "readings", id: "id", rows: 20_000, clients: 4, connect: connectKcat},
		{name: "HTTP", table: "clicks", id: "id", rows: 100, clients: 16, connect: connectWriter(loaderUser)},
		{name: "PostgreSQL", table: "orders", id: "id", rows: 8000, clients: 4, connect: connectPostgres},
		{name: "scans", rows: 1, clients: 4, connect: connectScanner},
	}

	bystander = &workload{name: "bystander", table: "notes", id: "id", rows: 1, clients: 64, connect: connectWriter(bystanderUser)}
)

// filler is the source of the values of rows.
var filler = func() string {
	text, random := make([]byte, 256<<10), rand.New(rand.NewPCG(1, 2))
	for i := range text {
		text[i] = byte('a' + random.IntN(26))
	}
	return string(text)
}()

// fillerOffset returns where in filler the value of a row begins.
func fillerOffset(id int64, length int) int { return int(id * 7919 % int64(len(filler)-length)) }

func appendNote(to []byte, id int64) []byte {
	const length = 88
	return append(to, filler[fillerOffset(id, length):][:length]...)
}

// errNotWritten marks the failure of a batch of which the server has said that it had no effect.
var errNotWritten = errors.New("refused")

func saysNotWritten(message string) bool { return strings.HasSuffix(message, "nothing was written") }

// linkClient is a link.Client with the default retries and connections of its own.
type linkClient struct {
	*link.Client
	transport *http.Transport
}

func newLinkClient(n *node, token string, transport *http.Transport) (linkClient, error) {
	c, err := link.New(n.URL, link.Token(token), link.HTTPClient(&http.Client{Transport: transport}), link.OnRetry(func(error) {}))
	return linkClient{c, transport}, err
}

func (c linkClient) close() { c.transport.CloseIdleConnections() }

// writer inserts rows over HTTP.
type writer struct {
	linkClient
	workload *workload
}

func connectWriter(user string) func(*workload, *cluster, *node) (client, error) {
	return func(w *workload, c *cluster, n *node) (client, error) {
		l, err := newLinkClient(n, c.tokens[user], new(http.Transport))
		return writer{l, w}, err
	}
}

func (w writer) send(ctx context.Context, first int64) error {
	body := make([]byte, 0, 128*w.workload.rows)
	for id := first; id < first+int64(w.workload.rows); id++ {
		body = strconv.AppendInt(append(body, `{"id":`...), id, 10)
		body = append(appendNote(append(body, `,"note":"`...), id), "\"}\n"...)
	}
	unwritten := true // a refusal concerns only its own attempt
	note := func(err error) {
		refusal, ok := errors.AsType[*link.Error](err)
		unwritten = unwritten && ok && saysNotWritten(refusal.Message)
	}
	_, err := w.Table(w.workload.table).Insert(ctx, json.RawMessage(body), link.OnRetry(note))
	if note(err); unwritten && ctx.Err() == nil {
		return fmt.Errorf("%w: %w", errNotWritten, err)
	}
	return err
}

// scanner aggregates a whole table.
type scanner struct{ linkClient }

func connectScanner(_ *workload, c *cluster, n *node) (client, error) {
	l, err := newLinkClient(n, c.tokens[loaderUser], new(http.Transport))
	return scanner{l}, err
}

func (s scanner) send(ctx context.Context, first int64) error {
	_, err := s.Exec(ctx, "SELECT k, count(*), max(note) FROM facts WHERE id % 1000 <> $1 GROUP BY k ORDER BY 3 LIMIT 10", link.Params(first%1000))
	return err
}

// postgresWriter sends large INSERTs over PostgreSQL's protocol. Its driver does not retry.
type postgresWriter struct {
	workload *workload
	address  string
	conn     *pgconn.PgConn // nil until the first batch
}

func connectPostgres(w *workload, _ *cluster, n *node) (client, error) {
	return &postgresWriter{workload: w, address: n.Postgres}, nil
}

func (p *postgresWriter) send(ctx context.Context, first int64) (err error) {
	if p.conn == nil || p.conn.IsClosed() {
		if p.conn, err = pgconn.Connect(ctx, "postgres://root@"+p.address+"/kalam?sslmode=disable"); err != nil {
			return fmt.Errorf("%w: %w", errNotWritten, err)
		}
	}
	sql := append(make([]byte, 0, 112*p.workload.rows), "INSERT INTO "+p.workload.table+" VALUES "...)
	for id := first; id < first+int64(p.workload.rows); id++ {
		sql = strconv.AppendInt(append(sql, '('), id, 10)
		sql = append(appendNote(append(sql, ",'"...), id), "'),"...)
	}
	_, err = p.conn.Exec(ctx, string(sql[:len(sql)-1])).ReadAll()
	if refusal, ok := errors.AsType[*pgconn.PgError](err); ok && saysNotWritten(refusal.Message) {
		return fmt.Errorf("%w: %w", errNotWritten, err)
	}
	return err
}

func (p *postgresWriter) close() {
	if p.conn != nil {
		_ = p.conn.Conn().Close()
	}
}
