package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"kalamlog.dev/kalam/internal/testkit/distant"
)

// distanceRTT is the round trip between the nodes, as between the zones of one region.
const distanceRTT = time.Millisecond

const distanceTables = `CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (0, 0); CREATE SEQUENCE s;
	CREATE TABLE locked (id int PRIMARY KEY, n int); INSERT INTO locked VALUES (0, 0);
	CREATE TABLE fires (id int PRIMARY KEY); CREATE TABLE audit (id int PRIMARY KEY);
	CREATE FUNCTION record() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO audit VALUES (NEW.id); RETURN NEW; END';
	CREATE TRIGGER record AFTER INSERT ON fires FOR EACH ROW EXECUTE FUNCTION record()`

// distanceWorks are sent statement by statement. ID stands for a new number.
var distanceWorks = []struct{ name, statements string }{
	{"INSERT", "INSERT INTO t VALUES (ID, 0)"},
	{"UPDATE by key", "UPDATE t SET n = n + 1 WHERE id = 0"},
	{"INSERT with a trigger", "INSERT INTO fires VALUES (ID)"},
	{"nextval", "SELECT nextval('s')"},
	{"five statements", "BEGIN; INSERT INTO locked VALUES (ID, 0); UPDATE locked SET n = n + 1 WHERE id = 0; SELECT n FROM locked WHERE id = 0; COMMIT"},
}

// distance measures one client's statements over PostgreSQL's protocol, with distanceRTT between three nodes.
// It compares them with a bare round trip over the same kind of link.
func (b *bench) distance(ctx context.Context) error {
	const bare = "round trip between nodes, p50 ms"
	echoed, err := b.echo(ctx)
	if err != nil {
		return err
	}
	b.report(bare, echoed.at(0.5), "%.2f", echoed.at(0.5))
	n, err := b.threeApart(ctx, distanceRTT)
	if err != nil {
		return err
	}
	defer n.stop()
	leader, follower, err := n.roles(ctx)
	if err != nil {
		return err
	}
	id := 0
	for i, at := range []string{"leader", "follower"} {
		conn, err := pgconn.Connect(ctx, "postgres://root@"+n.servers[[]int{leader, follower}[i]].Postgres+"/kalam?sslmode=disable")
		if err != nil {
			return err
		}
		if i == 0 {
			err = sendEach(ctx, conn, distanceTables)
		}
		for _, w := range distanceWorks {
			var took timing
			if err == nil {
				took, err = closedLoop(ctx, 1, b.each, func(int, int) error {
					id++
					return sendEach(ctx, conn, strings.Split(strings.ReplaceAll(w.statements, "ID", strconv.Itoa(id)), "; ")...)
				})
			}
			if err == nil {
				name := fmt.Sprintf("%s at the %s, p50 ms", w.name, at)
				b.report(name, took.at(0.5), "%.2f   (p99 %.2f; %.1f bare round trips)", took.at(0.5), took.at(0.99), took.at(0.5)/echoed.at(0.5))
			}
		}
		if err := errors.Join(err, conn.Close(ctx)); err != nil {
			return err
		}
	}
	return nil
}

func sendEach(ctx context.Context, conn *pgconn.PgConn, statements ...string) error {
	for _, sql := range statements {
		if _, err := conn.Exec(ctx, sql).ReadAll(); err != nil {
			return fmt.Errorf("%s: %w", sql, err)
		}
	}
	return nil
}

// echo measures the round trips of one byte over a link.
func (b *bench) echo(ctx context.Context) (none timing, _ error) {
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return none, err
	}
	defer listener.Close()
	go func() {
		if conn, err := listener.Accept(); err == nil {
			_, _ = io.Copy(conn, conn) // until the link closes it
			_ = conn.Close()
		}
	}()
	link, err := distant.Open(ctx, listener.Addr().String(), distanceRTT)
	if err != nil {
		return none, err
	}
	defer link.Close()
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", link.Address)
	if err != nil {
		return none, err
	}
	defer func() { _ = conn.Close() }()
	one := make([]byte, 1)
	return closedLoop(ctx, 1, b.each, func(int, int) error {
		if _, err := conn.Write(one); err != nil {
			return err
		}
		_, err := conn.Read(one)
		return err
	})
}
