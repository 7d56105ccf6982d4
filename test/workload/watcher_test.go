package workload

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/testkit/pgtest"
)

const mostWatchers = 6

// watcher is a view, materialized view or live query that exists only in Kalam.
type watcher struct {
	w           *workload
	kind, query string
	name        string // of a view

	feed *pgtest.Conn   // has the cursor of a live query
	rows map[string]int // its result so far
}

// watch starts a random watcher.
func (w *workload) watch() {
	o := &watcher{w: w, kind: []string{"VIEW", "MATERIALIZED VIEW", "MATERIALIZED VIEW", "live query", "live query"}[w.IntN(5)], query: w.draw("{watched}")}
	var err error
	if o.kind == "live query" {
		w.script = append(w.script, "-- SUBSCRIBE ("+o.query+")")
		o.feed = pgtest.ConnectTo(w.T, w.url)
		err = o.subscribe()
	} else {
		o.name = w.column("new name")
		sql := fmt.Sprintf("CREATE %s %s AS %s", o.kind, o.name, o.query)
		w.script = append(w.script, sql)
		_, err = w.kalam.Exec(sql)
	}
	if err != nil {
		w.expect(o.kind+": "+o.query, "an error", "a result", err)
	}
	w.watchers = append(w.watchers, o)
	o.compare()
}

// unwatch ends the watchers that match.
func (w *workload) unwatch(matches func(*watcher) bool) {
	w.watchers = slices.DeleteFunc(w.watchers, func(o *watcher) bool {
		switch {
		case !matches(o):
			return false
		case o.feed != nil:
			o.feed.MustExec("ROLLBACK")
		case !w.Failed():
			w.script = append(w.script, "DROP "+o.kind+" "+o.name)
			w.kalam.MustExec("DROP " + o.kind + " " + o.name)
		}
		return true
	})
}

func (o *watcher) reads(column string) bool {
	return regexp.MustCompile(`\.` + column + `\b`).MatchString(o.query)
}

func (w *workload) isWatched(column string) bool {
	return slices.ContainsFunc(w.watchers, func(o *watcher) bool { return o.reads(column) })
}

// numberToNumber matches the conversions after which the text of a query is still valid.
var numberToNumber = regexp.MustCompile(`TYPE (int|bigint|numeric\(.*\))( USING \w+ % .*)?$`)

// makeWayFor ends the watchers whose queries a definition would invalidate.
func (w *workload) makeWayFor(definition string) {
	keepsQueries := numberToNumber.MatchString(definition) || strings.HasSuffix(definition, "NOT NULL") || strings.Contains(definition, "SET DEFAULT")
	if w.altered != "" && !keepsQueries {
		w.unwatch(func(o *watcher) bool { return o.reads(w.altered) })
	}
}

// compare checks that the watcher has the rows that its query has in PostgreSQL.
func (o *watcher) compare() {
	want := rowsOf(o.w.postgres.MustExec(o.query))
	o.w.succeeded[o.kind]++
	if o.feed == nil {
		r, err := o.w.kalam.Exec("SELECT * FROM " + o.name)
		o.w.expect(o.kind+" "+o.name+": "+o.query, fmt.Sprint(rowsOf(r), err), fmt.Sprint(want, nil), nil)
		return
	}
	ctx, cancel := context.WithTimeout(o.w.Context(), patience)
	defer cancel()
	err := o.fetch("1ms")
	for err == nil && ctx.Err() == nil && fmt.Sprint(o.rows) != fmt.Sprint(want) {
		err = o.fetch("1s")
	}
	o.w.expect("live query: "+o.query, fmt.Sprint(o.rows, err), fmt.Sprint(want, nil), nil)
}

func (o *watcher) subscribe() error {
	o.rows = map[string]int{}
	_, err := o.feed.Exec(fmt.Sprintf("SET search_path = %s; BEGIN; DECLARE c CURSOR FOR SUBSCRIBE (%s)", o.w.namespace, o.query))
	return err
}

// changedTypes is the SQLSTATE with which a subscription ends if the types of its columns change.
const changedTypes = "0A000"

// fetch applies the next events of a live query.
func (o *watcher) fetch(timeout string) error {
	r, err := o.feed.Exec("FETCH 100000 FROM c WITH (timeout = '" + timeout + "')")
	if pgtest.SQLState(err) == changedTypes {
		o.feed.MustExec("ROLLBACK")
		return o.subscribe()
	}
	const own = 2 // _position and _operation
	for _, event := range r.Rows {
		row := describeRow(r.Types[own:], event[own:])
		switch *event[1] {
		case "snapshot", "insert", "update_new":
			o.rows[row]++
		case "delete", "update_old":
			if o.rows[row] == 0 {
				return fmt.Errorf("%s of the absent row %s", *event[1], row)
			}
			o.rows[row]--
			if o.rows[row] == 0 {
				delete(o.rows, row)
			}
		case "reset":
			clear(o.rows)
		}
	}
	return err
}
