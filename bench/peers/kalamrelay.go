package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/tidwall/gjson"
	"kalamlog.dev/kalam/link"
	"kalamlog.dev/kalam/test/process"
)

// tokenTables takes the number of users.
const tokenTables = `CREATE TABLE chats (owner TEXT, stream BIGINT, PRIMARY KEY (owner, stream));
	CREATE TABLE tokens (stream BIGINT, version BIGINT, due BIGINT, text TEXT, PRIMARY KEY (stream, version)) WITH (type = 'events');
	CREATE POLICY own ON tokens USING (stream IN (SELECT stream FROM chats WHERE owner = current_user_id()));
	CREATE ROLE reader; GRANT SELECT, SUBSCRIBE ON tokens TO reader;
	INSERT INTO chats SELECT 'u' || i, i FROM range(%d) r(i)`

// kalamRelay keeps the streams in one event table, which a row policy protects.
type kalamRelay struct {
	server  *process.Server
	awaited bool // each token is an insert of its own
	backend *link.Client
	tokens  []string // API tokens of the users
}

func startKalamRelay(ctx context.Context, binary, dir string, users int, awaited bool) (relay, error) {
	password := rand.Text()
	server, err := process.Start(ctx, process.Options{Binary: binary, Data: dir, Env: []string{"KALAM_AUTH_ROOT_PASSWORD=" + password}})
	if err != nil {
		return nil, err
	}
	k := &kalamRelay{server: server, awaited: awaited}
	if err := k.load(ctx, password, users); err != nil {
		k.stop()
		return nil, err
	}
	return k, nil
}

func (k *kalamRelay) load(ctx context.Context, password string, users int) error {
	root, err := link.New(strings.Replace(k.server.URL, "://", "://root:"+password+"@", 1))
	if err != nil {
		return err
	}
	var accounts, tokens strings.Builder
	for user := range users {
		fmt.Fprintf(&accounts, "CREATE USER u%d IN ROLE reader;", user)
		fmt.Fprintf(&tokens, "CREATE TOKEN 'bench' FOR u%d;", user)
	}
	for _, sql := range []string{fmt.Sprintf(tokenTables, users), "BEGIN;" + accounts.String() + "COMMIT"} {
		if _, err := root.Exec(ctx, sql, link.IdempotencyKey("")); err != nil {
			return err
		}
	}
	results, err := root.Exec(ctx, tokens.String()+"CREATE TOKEN 'backend'", link.IdempotencyKey(""))
	if err != nil {
		return err
	}
	k.tokens = make([]string, len(results))
	for i, result := range results {
		if err := json.Unmarshal(result.Rows[0][0], &k.tokens[i]); err != nil {
			return err
		}
	}
	options := []link.Option{link.Token(k.tokens[users])}
	if k.awaited {
		options = append(options, link.Pipelined(), link.Unordered())
	}
	k.backend, err = link.New(k.server.URL, options...)
	return err
}

func (k *kalamRelay) pid() int { return k.server.PID() }

func (k *kalamRelay) stop() { k.server.Kill() }

func (k *kalamRelay) follow(ctx context.Context, user int, got func(int64)) error {
	client, err := link.New(k.server.URL, link.Token(k.tokens[user]))
	if err != nil {
		return err
	}
	query := client.Subscribe(ctx, "SELECT version, due, text FROM tokens WHERE stream = $1", link.Params(user))
	ready := make(chan error, 1)
	go func() {
		for e, err := range query.Messages() {
			if e.Event == "insert" {
				got(gjson.GetBytes(e.Data, "row.due").Int())
			} else if err != nil || e.Event == "ready" {
				offer(ready, err) // a later failure shows as missing tokens
			}
		}
	}()
	return <-ready
}

func (k *kalamRelay) producer(ctx context.Context, stream int) (func(token) error, error) {
	table := k.backend.EventTable("tokens")
	if k.awaited {
		return func(t token) error {
			_, err := table.Append(ctx, stream, link.AnyVersion, t)
			return err
		}, nil
	}
	writer, err := table.Writer(stream, link.AnyVersion)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, writer.Abort)
	return func(t token) error { return writer.Append(ctx, t) }, nil
}
