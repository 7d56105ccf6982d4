package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
)

const (
	// comparedResults is the number of executions whose results are compared. PostgreSQL chooses
	// between custom and generic plans after five.
	comparedResults = 10
	forumEpoch      = 1_700_000_000 // as in load.sql
	warmUpPerRow    = 15 * time.Microsecond
)

// forumValue returns a parameter of a kind that statements.sql names, for a forum with rows comments.
func forumValue(kind string, rows int, random *rand.Rand) string {
	upTo := func(n int) string { return strconv.Itoa(1 + random.IntN(n)) }
	users, posts, forums := rows/250, rows/10, 20
	switch kind {
	case "comment":
		return upTo(rows)
	case "post":
		return upTo(posts)
	case "user":
		return upTo(users)
	case "forum":
		return upTo(forums)
	case "slug":
		return "forum-" + upTo(forums)
	case "name":
		return "user" + upTo(users)
	case "email":
		return "User" + upTo(users) + "@example.com"
	case "lower-email":
		return "user" + upTo(users) + "@example.com"
	case "model":
		return "model_" + upTo(300) // as in catalog/schema.sql
	case "word":
		return "w" + upTo(posts/10)
	case "time":
		return time.Unix(forumEpoch+int64(random.IntN(rows)), 0).UTC().Format(time.RFC3339)
	}
	return kind
}

// parameters returns a generator of parameters. Its sequence depends only on s and the turn.
func (r *oltpRun) parameters(s statement, turn int) func() [][]byte {
	random := rand.New(rand.NewPCG(uint64(crc32.ChecksumIEEE([]byte(s.name))), uint64(turn)))
	return func() (values [][]byte) {
		for _, kind := range s.params {
			values = append(values, []byte(forumValue(kind, r.oltp.rows, random)))
		}
		return values
	}
}

// selected returns the statements of a file that -match selects.
func (r *oltpRun) selected(path string) []statement {
	return slices.DeleteFunc(readStatements(path), func(s statement) bool { return !r.oltp.match.MatchString(s.name) })
}

// latency repeats do for one turn, and returns its median time in microseconds. With -cpu, it returns the
// mean processor time of db.
func (r *oltpRun) latency(db *database, next func() [][]byte, do func(params [][]byte) error) (float64, error) {
	var times []time.Duration
	used, err := db.processorTime([]*pgconn.PgConn{db.conn}, func() (int, error) {
		for end := time.Now().Add(r.each / 32); len(times) == 0 || time.Now().Before(end); {
			params := next()
			began := time.Now()
			if err := do(params); err != nil {
				return 0, err
			}
			times = append(times, time.Since(began))
		}
		return len(times), nil
	})
	if err != nil || r.oltp.cpu {
		return used, err
	}
	return 1000 * summarise(times, 0).at(.5), nil
}

// forum measures each statement. If one gives a wrong result, it measures the others but reports no mean.
func (r *oltpRun) forum(ctx context.Context) (failed error) {
	var correct []statement
	for _, s := range r.selected(r.tables + "/statements.sql") {
		if err := r.prepareAndCompare(ctx, s); err != nil {
			failed = errors.Join(failed, fmt.Errorf("%s: %w", s.name, err))
			continue
		}
		correct = append(correct, s)
	}
	if err := r.warmCaches(ctx, correct); err != nil {
		return err
	}
	ratios := samples{}
	for _, s := range correct {
		measured, err := r.alternate(r.databases, func(db *database, turn int) (float64, error) {
			return r.latency(db, r.parameters(s, turn), func(params [][]byte) error { return db.execute(ctx, s, params) })
		})
		if err != nil {
			return err
		}
		r.compare(s.name, "µs", measured)
		for name := range measured {
			ratios.add(name, measured.median(name)/measured.median(postgreSQL))
		}
	}
	if failed != nil || len(ratios) == 0 {
		return failed
	}
	for _, db := range r.databases[1:] {
		mean, highest := geometricMean(ratios[db.name]), slices.Max(ratios[db.name])
		r.report(db.name+", geometric mean of the ratios", mean, "%.2f   (budget: at most 1.5)", mean)
		r.report(db.name+", highest ratio", highest, "%.2f   (budget: at most 4)", highest)
	}
	return nil
}

func geometricMean(all []float64) float64 {
	var logs float64
	for _, x := range all {
		logs += math.Log(x)
	}
	return math.Exp(logs / float64(len(all)))
}

// prepareAndCompare prepares s in all databases, and returns an error if their results differ.
func (r *oltpRun) prepareAndCompare(ctx context.Context, s statement) error {
	var want []string
	for _, db := range r.databases {
		got, err := r.prepareAndSample(ctx, db, s)
		switch {
		case err != nil:
			return fmt.Errorf("%s: %w", db.name, err)
		case len(got) == 0:
			return fmt.Errorf("%s returns no rows", db.name)
		case db.name == postgreSQL:
			want = got
		case len(got) != len(want):
			return fmt.Errorf("%s returns %d rows, PostgreSQL %d", db.name, len(got), len(want))
		}
		for i := range got {
			if got[i] != want[i] {
				return fmt.Errorf("%s returns %s, PostgreSQL %s", db.name, got[i], want[i])
			}
		}
	}
	return nil
}

// warmCaches runs the statements in rotation, with other parameters than those of the timed turns.
// Without it, a load would leave PostgreSQL's cache full and Kalam's empty.
func (r *oltpRun) warmCaches(ctx context.Context, statements []statement) error {
	if r.oltp.cold || len(statements) == 0 {
		return nil
	}
	for _, db := range r.databases {
		end := time.Now().Add(time.Duration(r.oltp.rows) * warmUpPerRow)
		for turn := r.turns; time.Now().Before(end); turn++ {
			s := statements[turn%len(statements)]
			if err := db.execute(ctx, s, r.parameters(s, turn)()); err != nil {
				return fmt.Errorf("%s: %w", db.name, err)
			}
		}
		if err := db.rest(ctx); err != nil {
			return err
		}
	}
	return nil
}

// execute runs a prepared statement and discards its rows.
func (db *database) execute(ctx context.Context, s statement, params [][]byte) error {
	if _, err := db.conn.ExecPrepared(ctx, s.name, params, nil, nil).Close(); err != nil {
		return fmt.Errorf("%s: %w", s.name, err)
	}
	return nil
}

// prepareAndSample prepares s, and returns the rows of several executions as text.
func (r *oltpRun) prepareAndSample(ctx context.Context, db *database, s statement) (rows []string, err error) {
	sql, anyOrder := strings.CutPrefix(s.sql, "-- any order\n")
	if _, err := db.conn.Prepare(ctx, s.name, sql, nil); err != nil {
		return nil, err
	}
	next := r.parameters(s, r.turns)
	for range comparedResults {
		params := next()
		result := db.conn.ExecPrepared(ctx, s.name, params, nil, nil).Read()
		if result.Err != nil {
			return nil, result.Err
		}
		for _, values := range result.Rows {
			rows = append(rows, fmt.Sprintf("%q for %s", values, params))
		}
	}
	if anyOrder {
		slices.Sort(rows)
	}
	return rows, nil
}

// live measures the time from connecting until a live query has sent its initial rows.
func (r *oltpRun) live(ctx context.Context) error {
	ours := r.databases[1:]
	for _, s := range r.selected("forum/live.sql") {
		measured, err := r.alternate(ours, func(db *database, turn int) (float64, error) {
			c := newClient(db.kalam.URL)
			return r.latency(db, r.parameters(s, turn), func(params [][]byte) error {
				return c.awaitReady(ctx, strings.ReplaceAll(s.sql, "$1", string(params[0])))
			})
		})
		if err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
		for _, db := range ours {
			took := measured.median(db.name)
			r.report(db.name+", "+s.name, took, "%7.0f µs", took)
		}
	}
	return nil
}

// awaitReady opens a live query, and closes it after its initial rows, of which there must be some.
func (c *client) awaitReady(ctx context.Context, sql string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, c.base+"/v1/subscribe?sql="+url.QueryEscape(sql), http.NoBody)
	if err != nil {
		return err
	}
	res, err := c.send(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	var seen []string
	for lines := bufio.NewScanner(res.Body); lines.Scan(); seen = append(seen, lines.Text()) {
		if lines.Text() != "event: ready" {
			continue
		}
		if !slices.Contains(seen, "event: row") {
			return errors.New("the live query has no initial rows")
		}
		return nil
	}
	return fmt.Errorf("the live query has ended: %s: %s", res.Status, seen)
}
