package system

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"kalamlog.dev/kalam/internal/testkit/suite"
)

// TestSubscriptionFindsUnseenChanges makes changes that leave no difference in the source's catalog, or that
// only a survey finds. DROP must wait for their effects.
func TestSubscriptionFindsUnseenChanges(t *testing.T) {
	t.Parallel()
	const plain = `CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 1), (2, 2)`
	for _, c := range []struct{ name, schema, publication, changes string }{
		{
			"detached partition", partitioned, "FOR TABLE t",
			`ALTER TABLE t DETACH PARTITION t1; DELETE FROM t1 WHERE id = 1; ALTER TABLE t ATTACH PARTITION t1 FOR VALUES FROM (0) TO (10)`,
		},
		{
			"brief partition", partitioned, "FOR TABLE t WITH (publish_via_partition_root)",
			`CREATE TABLE t3 PARTITION OF t FOR VALUES FROM (20) TO (30); INSERT INTO t VALUES (21, 21); DROP TABLE t3`,
		},
		{"last partition", partitioned, "FOR TABLE t", `DROP TABLE t1; ALTER TABLE t DETACH PARTITION t2`},
		{"first partition", partitioned + `; DROP TABLE t1, t2`, "FOR ALL TABLES", `CREATE TABLE t1 PARTITION OF t DEFAULT; INSERT INTO t VALUES (1, 1)`},
		{"truncated partition", partitioned, "FOR TABLE t WITH (publish_via_partition_root)", `TRUNCATE t1`},
		{"unlogged load", plain, "FOR ALL TABLES", `TRUNCATE t; ALTER TABLE t SET UNLOGGED; INSERT INTO t VALUES (3, 3); ALTER TABLE t SET LOGGED`},
		{
			"other schema", plain + `; CREATE SCHEMA away`, "FOR TABLES IN SCHEMA public",
			`ALTER TABLE t SET SCHEMA away; DELETE FROM away.t WHERE id = 1; ALTER TABLE away.t SET SCHEMA public`,
		},
		{
			"option publish", plain, "FOR ALL TABLES",
			`ALTER PUBLICATION p SET (publish = 'insert'); DELETE FROM t WHERE id = 1; ALTER PUBLICATION p SET (publish = 'insert, update, delete, truncate')`,
		},
		{"brief label", sizes, "FOR ALL TABLES", `ALTER TYPE size ADD VALUE 'x'; INSERT INTO t VALUES (2, 's', '{x}'); ALTER TYPE size RENAME VALUE 'x' TO 'm'`},
		{
			"reused label", sizes, "FOR ALL TABLES",
			`ALTER TYPE size ADD VALUE 'x'; INSERT INTO t VALUES (2, 'x'); ALTER TYPE size RENAME VALUE 'x' TO 'm'; ALTER TYPE size ADD VALUE 'x'`,
		},
		{
			"borrowed label", sizes + `; CREATE TYPE two AS ENUM ('a', 'b'); ALTER TABLE t ADD e two`, "FOR ALL TABLES",
			`ALTER TYPE two RENAME VALUE 'a' TO 'x'; ALTER TYPE two RENAME VALUE 'b' TO 'a'; UPDATE t SET e = 'a'; ` +
				`ALTER TYPE two RENAME VALUE 'a' TO 'b'; ALTER TYPE two RENAME VALUE 'x' TO 'a'`,
		},
		{
			"brief label of a field", sizes + `; CREATE TYPE parcel AS (s size); ALTER TABLE t ADD b parcel`, "FOR ALL TABLES",
			`ALTER TYPE size ADD VALUE 'x'; UPDATE t SET b = row('x'); ALTER TYPE size RENAME VALUE 'x' TO 'm'`,
		},
		{
			"brief field", plain + `; CREATE TYPE pair AS (a int); ALTER TABLE t ADD p pair`, "FOR ALL TABLES",
			`ALTER TYPE pair ADD ATTRIBUTE b int; UPDATE t SET p = (4, 5); ALTER TYPE pair DROP ATTRIBUTE b`,
		},
		{"field of a new column", plain, "FOR ALL TABLES", `CREATE TYPE pair AS (a int); ALTER TABLE t ADD p pair; UPDATE t SET p = row(4); ALTER TYPE pair ADD ATTRIBUTE b int`},
		{
			"brief label in a matrix", sizes + `; ALTER TABLE t DROP s, DROP list, ADD m size[][]`, "FOR ALL TABLES",
			`ALTER TYPE size ADD VALUE 'x'; UPDATE t SET m = '{{x}}'; ALTER TYPE size RENAME VALUE 'x' TO 'm'`,
		},
		{
			"brief label in a key", `CREATE TYPE size AS ENUM ('s', 'm'); CREATE TABLE t (id size PRIMARY KEY); INSERT INTO t VALUES ('s'), ('m')`, "FOR ALL TABLES",
			`ALTER TYPE size RENAME VALUE 's' TO 'x'; DELETE FROM t WHERE id = 'x'; ALTER TYPE size RENAME VALUE 'x' TO 's'`,
		},
		{"exchanged tables", plain, "FOR ALL TABLES", `CREATE TABLE fresh (extra text, id bigint PRIMARY KEY); INSERT INTO fresh VALUES ('x', 5000000000); ` +
			`ALTER TABLE t RENAME TO old; ALTER TABLE fresh RENAME TO t; INSERT INTO old VALUES (7, 7)`},
		{"added column", plain, "FOR ALL TABLES", `ALTER TABLE t ADD c int DEFAULT 3`},
		{"row filter", `CREATE TABLE t (id int PRIMARY KEY, big text); INSERT INTO t VALUES (20, ` + largeText + `)`, "FOR TABLE t WHERE (id < 10)", `UPDATE t SET id = 1`},
		{"asynchronous commit", plain, "FOR ALL TABLES", `SET synchronous_commit = off; DELETE FROM t WHERE id = 1`},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			r := newSubscriptionRig(t, c.schema+`; CREATE PUBLICATION p `+c.publication)
			r.subscribe("")
			r.awaitText(connectorStatus, "running")
			r.sql(`ALTER SUBSCRIPTION s DISABLE`)
			for change := range strings.SplitSeq(c.changes, "; ") {
				r.source.MustExec(change)
			}
			r.refuses(`DROP SUBSCRIPTION s`, "does not run")
			r.sql(`ALTER SUBSCRIPTION s ENABLE; DROP SUBSCRIPTION s`)
			r.awaitEqual("t")
		})
	}
}

func TestSubscriptionGainsTables(t *testing.T) {
	t.Parallel()
	r := newSubscriptionRig(t, `CREATE TABLE t (id int PRIMARY KEY, n numeric(9,4)); CREATE TABLE u (id int PRIMARY KEY); INSERT INTO u VALUES (1);
		CREATE PUBLICATION p FOR ALL TABLES; CREATE ROLE reader LOGIN REPLICATION; GRANT SELECT ON t, u TO reader`)
	r.sql(`CREATE TABLE t (id INT PRIMARY KEY, n DECIMAL(9,2)); CREATE USER ann; CREATE TABLE planted (id INT PRIMARY KEY); ALTER TABLE planted OWNER TO ann`)
	warnings := r.sql(`CREATE SUBSCRIPTION s CONNECTION '` + r.publisher.URL() + ` user=reader' PUBLICATION p`)[0].Warnings
	if !strings.Contains(fmt.Sprint(warnings), "may be rounded") {
		t.Errorf("warnings: %v", warnings)
	}
	for _, action := range []string{"ALTER n TYPE INT", "DROP COLUMN n", "ADD COLUMN own INT", "RENAME COLUMN n TO m", "DROP CONSTRAINT t_pkey"} {
		r.refuses(`ALTER TABLE t `+action, "defines its columns")
	}
	r.awaitEqual("u")
	continues := func(status string, id int) {
		t.Helper()
		r.awaitText(`SELECT state, detail, error FROM system.connectors`, status)
		r.source.MustExec(fmt.Sprintf(`INSERT INTO u VALUES (%d)`, id))
		r.awaitEqual("u")
	}
	open := r.publisher.Connect(t)
	r.source.MustExec(`CREATE TABLE v (id int PRIMARY KEY); INSERT INTO v VALUES (1)`)
	open.MustExec(`BEGIN; INSERT INTO v VALUES (2)`)
	continues("cannot read the new table public.v", 2)
	r.source.MustExec(`GRANT SELECT ON v TO reader; ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO reader`)
	continues("waiting for the open transactions", 3)
	open.MustExec(`COMMIT`)
	r.awaitEqual("v")

	r.source.MustExec(`DROP TABLE v`)
	r.awaitText(`SELECT count(*)::INT FROM system.connector_tables`, `[[2]]`)
	r.source.MustExec(`CREATE TABLE v (name text PRIMARY KEY); INSERT INTO v VALUES ('again')`)
	r.awaitEqual("v")
	r.source.MustExec(`DROP TABLE v`)
	r.awaitText(`SELECT count(*)::INT FROM system.connector_tables`, `[[2]]`)
	r.sql(`INSERT INTO v VALUES ('own')`)
	r.source.MustExec(`CREATE TABLE v (name text PRIMARY KEY); CREATE TABLE planted (id int PRIMARY KEY)`)
	r.awaitText(connectorStatus, "exists, and has rows")
	r.sql(`DROP TABLE v`)
	r.awaitText(connectorStatus, "exists, and belongs to ann")
}

func TestSubscriptionNoticesARestoredSource(t *testing.T) {
	t.Parallel()
	r := newSubscriptionRig(t, `CREATE TABLE t (id int PRIMARY KEY); CREATE TABLE busy (n int); CREATE PUBLICATION p FOR TABLE t`)
	write := func(sql string) {
		r.source = r.publisher.Connect(t)
		r.source.MustExec(sql)
	}
	r.subscribe("")
	write(`INSERT INTO t VALUES (1)`)
	r.awaitEqual("t")
	restore := r.publisher.Snapshot(t)
	write(`INSERT INTO t VALUES (2)`)
	r.awaitEqual("t")
	r.sql(`ALTER SUBSCRIPTION s DISABLE`)
	restore()
	write(`INSERT INTO busy SELECT generate_series(1, 20000)`)
	r.sql(`ALTER SUBSCRIPTION s ENABLE`)
	r.awaitText(connectorStatus, "the source has other transactions")
	r.sql(`ALTER SUBSCRIPTION s COPY`)
	r.awaitEqual("t")
}

func TestSubscriptionLimitsRows(t *testing.T) {
	t.Parallel()
	r := newSubscriptionRig(t, `CREATE TABLE t (id int PRIMARY KEY, big text); CREATE PUBLICATION p FOR ALL TABLES`)
	r.refuses(`CREATE SUBSCRIPTION s CONNECTION 'postgresql://ann:pass@word@127.0.0.1/db' PUBLICATION p`, "escapes in the password")
	r.subscribe("")
	r.awaitText(connectorStatus, "running")
	r.source.MustExec(`INSERT INTO t VALUES (1, repeat('x', 3 << 20)), (2, repeat('x', (15 << 20) - 1000))`)
	r.awaitText(`SELECT count(*)::INT FROM t`, `[[2]]`)
	r.source.MustExec(`INSERT INTO t VALUES (3, repeat('x', 15 << 20))`)
	r.awaitText(connectorStatus, "cannot store a row of public.t: it has")
}

// writerFunc is an io.Writer.
type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

// subscribeThrough subscribes through a relay. For each connection, wrap returns the writers to both sides.
func (r *subscriptionRig) subscribeThrough(wrap func(client, server io.Writer) (io.Writer, io.Writer)) {
	r.t.Helper()
	config, err := pgconn.ParseConfig(r.publisher.URL())
	must(r.t, err)
	relay, err := new(net.ListenConfig).Listen(r.t.Context(), "tcp", "127.0.0.1:0")
	must(r.t, err)
	r.t.Cleanup(func() { relay.Close() })
	forward := func(client net.Conn) {
		defer client.Close()
		network, address := pgconn.NetworkAddress(config.Host, config.Port)
		server, err := new(net.Dialer).DialContext(r.t.Context(), network, address)
		if err != nil {
			return
		}
		toClient, toServer := wrap(client, server)
		go func() {
			_, _ = io.Copy(toServer, client)
			server.Close()
		}()
		_, _ = io.Copy(toClient, server)
	}
	go func() {
		for client, err := relay.Accept(); err == nil; client, err = relay.Accept() {
			go forward(client)
		}
	}()
	r.sql(`CREATE SUBSCRIPTION s CONNECTION 'postgresql://postgres@` + relay.Addr().String() + `/postgres?sslmode=disable' PUBLICATION p`)
}

// TestSubscriptionNoticesSilence discards the data of one connection during a copy.
func TestSubscriptionNoticesSilence(t *testing.T) {
	t.Parallel()
	suite.Long(t)
	r := newSubscriptionRig(t, `CREATE TABLE t (id int PRIMARY KEY, text text); INSERT INTO t SELECT generate_series(1, 5000), repeat('x', 200); CREATE PUBLICATION p FOR ALL TABLES`)
	var silenced atomic.Bool
	r.subscribeThrough(func(client, server io.Writer) (io.Writer, io.Writer) {
		sent := 0
		return writerFunc(func(p []byte) (int, error) {
			if sent += len(p); sent > 500_000 && !silenced.Swap(true) {
				client = io.Discard
			}
			return client.Write(p)
		}), server
	})
	r.awaitText(`SELECT count(*)::INT FROM t`, `[[5000]]`)
	if !strings.Contains(r.server.Output(), "has become silent") {
		t.Error(r.server.Output())
	}
}

// TestSubscriptionCopiesRenamedColumns exchanges two names between the start of a copy and its first chunk.
func TestSubscriptionCopiesRenamedColumns(t *testing.T) {
	t.Parallel()
	r := newSubscriptionRig(t, `CREATE TABLE t (id int PRIMARY KEY, a int, b int); INSERT INTO t VALUES (1, 1, 2); CREATE PUBLICATION p FOR ALL TABLES`)
	var armed atomic.Bool
	other := r.publisher.Connect(t)
	r.subscribeThrough(func(client, server io.Writer) (io.Writer, io.Writer) {
		return client, writerFunc(func(p []byte) (int, error) {
			if bytes.Contains(p, []byte("DECLARE chunk")) && armed.Swap(false) {
				if _, err := other.Exec(`ALTER TABLE t RENAME a TO c; ALTER TABLE t RENAME b TO a; ALTER TABLE t RENAME c TO b`); err != nil {
					t.Error(err)
				}
			}
			return server.Write(p)
		})
	})
	r.awaitEqual("t")
	armed.Store(true)
	r.sql(`ALTER SUBSCRIPTION s COPY TABLE t; DROP SUBSCRIPTION s`)
	shows(t, r.server, map[string]string{`SELECT a, b FROM t`: `[[2,1]]`})
}
