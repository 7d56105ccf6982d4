package main

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
)

// triggerSchema has a table without triggers, and one for each of three common row triggers.
const triggerSchema = `
CREATE TABLE plain (id int PRIMARY KEY, n int NOT NULL, note text, updated_at timestamptz);
CREATE TABLE stamped (id int PRIMARY KEY, n int NOT NULL, note text, updated_at timestamptz);
CREATE TABLE audited (id int PRIMARY KEY, n int NOT NULL, note text, updated_at timestamptz);
CREATE TABLE counted (id int PRIMARY KEY, n int NOT NULL, note text, updated_at timestamptz);
CREATE TABLE audit (id bigserial PRIMARY KEY, op text, item int, n int, at timestamptz DEFAULT now());
CREATE TABLE counter (id int PRIMARY KEY, changes bigint NOT NULL);
INSERT INTO counter SELECT g, 0 FROM generate_series(0, 999) g;
CREATE FUNCTION stamp() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN NEW.updated_at := now(); RETURN NEW; END $$;
CREATE FUNCTION record() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN INSERT INTO audit (op, item, n) VALUES (TG_OP, NEW.id, NEW.n); RETURN NULL; END $$;
CREATE FUNCTION tally() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN UPDATE counter SET changes = changes + 1 WHERE id = NEW.id % 1000; RETURN NULL; END $$;
CREATE TRIGGER stamp BEFORE INSERT OR UPDATE ON stamped FOR EACH ROW EXECUTE FUNCTION stamp();
CREATE TRIGGER audit AFTER INSERT OR UPDATE ON audited FOR EACH ROW EXECUTE FUNCTION record();
CREATE TRIGGER tally AFTER INSERT OR UPDATE ON counted FOR EACH ROW EXECUTE FUNCTION tally()`

// followerSystem names the follower of a cluster in the results.
const followerSystem = "follower of three"

func (r *oltpRun) loadTriggers(ctx context.Context, db *database) error {
	return db.conn.Exec(ctx, triggerSchema).Close()
}

// triggers measures INSERT and UPDATE of all rows of each table, on one node and through a follower.
func (r *oltpRun) triggers(ctx context.Context) error {
	if err := r.addFollower(ctx, (*oltpRun).loadTriggers); err != nil {
		return err
	}
	for _, table := range []string{"plain", "stamped", "audited", "counted"} {
		insert := fmt.Sprintf("INSERT INTO %s (id, n, note) SELECT g, 0, 'a note' FROM generate_series(1, %d) g", table, r.oltp.rows)
		for _, st := range []struct{ name, before, sql string }{
			{"INSERT", "TRUNCATE audit, " + table, insert},
			{"UPDATE", "TRUNCATE audit", "UPDATE " + table + " SET n = n + 1"},
		} {
			measured, err := r.alternate(r.databases, func(db *database, _ int) (float64, error) {
				if err := db.conn.Exec(ctx, st.before).Close(); err != nil {
					return 0, err
				}
				began := time.Now()
				err := db.conn.Exec(ctx, st.sql).Close()
				return 1000 * time.Since(began).Seconds(), err
			})
			if err != nil {
				return err
			}
			r.compare(st.name+" "+table, "ms", measured)
		}
	}
	return nil
}

// addFollower starts a cluster, and adds one of its followers to the databases.
func (r *oltpRun) addFollower(ctx context.Context, load oltpLoader) error {
	n, err := r.three(ctx)
	if err != nil {
		return err
	}
	db := &database{name: followerSystem, stop: n.stop}
	r.databases = append(r.databases, db)
	_, follower, err := n.roles(ctx)
	if err != nil {
		return err
	}
	db.kalam = n.servers[follower]
	db.url = "postgres://root@" + db.kalam.Postgres + "/kalam?sslmode=disable"
	if db.conn, err = pgconn.Connect(ctx, db.url); err != nil {
		return err
	}
	return load(r, ctx, db)
}
