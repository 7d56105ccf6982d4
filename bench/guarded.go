package main

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/test/process"
)

const (
	notesRows     = 20_000 // that are there to be read
	notesPath     = "/v1/tables/app/notes/rows"
	notesPassword = "of-the-benchmark" // root's
	notesTables   = `CREATE SCHEMA app; CREATE TABLE app.notes (id BIGINT PRIMARY KEY, room TEXT NOT NULL, owner TEXT, body TEXT);
		CREATE TABLE app.members (room TEXT, member TEXT, PRIMARY KEY (room, member));
		INSERT INTO app.members VALUES ('lobby', 'ann'), ('lobby', 'ben'), ('attic', 'ann'), ('cellar', 'ben');`
	notesUser = `CREATE USER ann; GRANT SELECT, INSERT, UPDATE, DELETE, SUBSCRIBE ON SCHEMA app TO ann;
		CREATE TOKEN 'bench' FOR ann`
	notesOwner   = `CREATE POLICY mine ON app.notes USING (owner = current_user_id());`
	notesMembers = `CREATE POLICY joined ON app.notes USING (room IN (SELECT room FROM app.members WHERE member = current_user_id()));`
)

// guarded is a server that is asked to do the same as others which have other rules.
type guarded struct {
	name   string
	users  bool   // root has a password, and the client is ann with an API token
	policy string // statement

	server *process.Server
	client *client
	rows   atomic.Int64 // so far

	arrivals <-chan arrival // of the rows in the attic; nil: nobody follows them yet
	stop     func()
	lags     []time.Duration // from acknowledgements to events
}

func guardedServers() []*guarded {
	return []*guarded{
		{name: "open"},
		{name: "signed in", users: true},
		{name: "owner policy", users: true, policy: notesOwner},
		{name: "membership policy", users: true, policy: notesMembers},
	}
}

// begin starts the server with its tables, rules and rows.
func (g *guarded) begin(ctx context.Context, b *bench) error {
	env, sql := slices.Clone(whenTold), notesTables
	header := http.Header{}
	if g.users {
		env = append(env, "KALAM_AUTH_ROOT_PASSWORD="+notesPassword)
		header.Set("Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte("root:"+notesPassword)))
		sql += g.policy + notesUser
	}
	var err error
	if g.server, err = b.fresh(ctx, env...); err != nil {
		return err
	}
	body, err := json.Marshal(map[string]string{"sql": sql})
	if err != nil {
		return err
	}
	var reply wire.SQLReply
	if err := g.server.Call(ctx, http.MethodPost, "/v1/sql", "application/json", bytes.NewReader(body), header, &reply); err != nil {
		return err
	}
	g.client = newClient(g.server.URL)
	if g.users {
		token, err := tokenIn(reply.Results)
		if err != nil {
			return err
		}
		g.client.authorization = "Bearer " + token
	}
	for g.rows.Load() < notesRows {
		var lines bytes.Buffer
		for range 1000 {
			lines.Write(note(g.rows.Add(1), "lobby"))
			lines.WriteByte('\n')
		}
		if err := g.client.post(notesPath, lines.Bytes()); err != nil {
			return err
		}
	}
	return nil
}

// tokenIn returns what the last statement has returned, a CREATE TOKEN.
func tokenIn(results []wire.Result) (token string, err error) {
	if len(results) == 0 || len(results[len(results)-1].Rows) != 1 {
		return "", errors.New("there is no token in the answer")
	}
	return token, json.Unmarshal(results[len(results)-1].Rows[0][0], &token)
}

func (g *guarded) end() {
	if g.stop != nil {
		g.stop()
	}
	if g.server != nil {
		g.server.Kill()
	}
}

func note(id int64, room string) []byte {
	return fmt.Appendf(nil, `{"id":%d,"room":%q,"owner":"ann","body":"the quick brown fox jumps over the lazy dog"}`, id, room)
}

// read reads rows by their keys.
func read(ctx context.Context, g *guarded, clients int, d time.Duration) (timing, error) {
	return closedLoop(ctx, clients, d, func(w, i int) error {
		return g.client.read(notesPath + "/" + strconv.Itoa(1+(w*7919+i*104729)%notesRows))
	})
}

// write inserts rows one by one.
func write(ctx context.Context, g *guarded, clients int, d time.Duration) (timing, error) {
	return closedLoop(ctx, clients, d, func(int, int) error {
		return g.client.post(notesPath, note(g.rows.Add(1), "lobby"))
	})
}

// await inserts rows one by one and waits for the event of each.
func await(ctx context.Context, g *guarded, _ int, d time.Duration) (timing, error) {
	if g.arrivals == nil {
		var err error
		if g.arrivals, g.stop, err = g.client.follow(ctx, "SELECT id FROM app.notes WHERE room = 'attic'"); err != nil {
			return timing{}, err
		}
	}
	return closedLoop(ctx, 1, d, func(int, int) error {
		if err := g.client.post(notesPath, note(g.rows.Add(1), "attic")); err != nil {
			return err
		}
		acknowledged := time.Now()
		select {
		case a := <-g.arrivals:
			g.lags = append(g.lags, max(0, a.at.Sub(acknowledged)))
			return nil
		case <-time.After(10 * time.Second):
			return errors.New("the event did not arrive")
		}
	})
}
