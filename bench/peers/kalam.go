package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/url"

	"kalamlog.dev/kalam/link"
)

// kalam is a server that the caller has started. Rows go through link, Kalam's client for Go.
type kalam struct {
	*web
	label  string
	client *link.Client
}

func newKalam(label, url string, options ...link.Option) (kalam, error) {
	client, err := link.New(url, options...)
	return kalam{newWeb(url), label, client}, err
}

func (k kalam) name() string { return k.label }

func (kalam) syncs() string { return "the Raft log, before each acknowledgement" }

func (kalam) stop() {}

func (k kalam) create(ctx context.Context, table string, v *variant) error {
	return k.query(ctx, "CREATE SCHEMA IF NOT EXISTS bench; "+v.definition("IF NOT EXISTS bench."+table))
}

func (k kalam) query(ctx context.Context, sql string) error {
	body, err := json.Marshal(map[string]string{"sql": sql, "namespace": "bench"})
	if err == nil {
		_, err = k.call(ctx, http.MethodPost, "/v1/sql", "", body)
	}
	return err
}

func (k kalam) insert(ctx context.Context, _ int, table string, v *variant, row []any) error {
	return k.send(ctx, table, v.appendJSON(nil, row))
}

// send sends rows as JSON, once, as the clients of the others do: without an idempotency key.
func (k kalam) send(ctx context.Context, table string, rows []byte) error {
	_, err := k.client.Table("bench."+table).Insert(ctx, json.RawMessage(rows), link.IdempotencyKey(""))
	return err
}

func (k kalam) read(ctx context.Context, _ int, table string, key any) error {
	var row struct{ Code any } // the other columns are received and left, as with PostgreSQL
	found, err := k.client.Table("bench."+table).Read(ctx, key, &row)
	if err == nil && !found {
		err = fmt.Errorf("%s has no row %v", table, key)
	}
	return err
}

func (kalam) encode(dst []byte, _ *variant, row []any) []byte { return appendCSV(dst, row) }

// load sends the text that PostgreSQL copies.
func (k kalam) load(ctx context.Context, _ int, table string, rows []byte) error {
	_, err := k.call(ctx, http.MethodPost, "/v1/tables/bench/"+table+"/rows?format=csv&header=false", "", rows)
	return err
}

func (k kalam) follow(ctx context.Context, table string) (*events, error) {
	e, err := k.events(ctx, "/v1/subscribe?snapshot=false&sql="+url.QueryEscape("SELECT * FROM bench."+table))
	if err == nil {
		_, err = e.until("event: ready")
	}
	return e, err
}

func (k kalam) tell(ctx context.Context, worker int, table string, v *variant, row []any) error {
	return k.insert(ctx, worker, table, v, row)
}

func (k kalam) listen(ctx context.Context, table string) (net.Conn, error) {
	return k.follow(ctx, table)
}

func (k kalam) subscribe(ctx context.Context, table string, got func([]byte)) error {
	e, err := k.follow(ctx, table)
	if err == nil {
		go e.each(got)
	}
	return err
}
