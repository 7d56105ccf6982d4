package differential

import (
	"fmt"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/internal/testkit/pgtest"
)

// In these statements, <e> stands for an expression and <v> for the column that stores its values.
var (
	valueReads = []string{
		"SELECT id, <e> AS v FROM flushed",
		"SELECT id, <e> AS v FROM fresh WHERE id IN " + allIDs,
	}
	conditionReads = []string{
		"SELECT DISTINCT id FROM flushed WHERE <e>",
		"SELECT id FROM fresh WHERE <e>",
		"SELECT id FROM flushed WHERE id IN " + allIDs + " AND (<e>)",
		"SELECT id FROM fresh WHERE g IN (0, 1) AND (<e>)",
	}
	valueWrites = []string{
		"UPDATE written SET <v> = <e>",
		"UPDATE written SET <v> = <e> WHERE id IN " + allIDs,
		"INSERT INTO written (id, <v>) SELECT id, <e> FROM fresh ON CONFLICT (id) DO UPDATE SET <v> = excluded.<v>",
		"MERGE INTO written USING (SELECT id AS n FROM fresh) q ON id = n WHEN MATCHED THEN UPDATE SET <v> = <e>",
	}
	conditionWrites = []string{
		"UPDATE written SET <v> = true WHERE <e>",
		"UPDATE written SET <v> = true WHERE id IN " + allIDs + " AND (<e>)",
		"DELETE FROM written WHERE <e>",
	}
)

func (d *dialect) everyPath(e expression, writes bool) {
	scan := "SELECT id, " + e.text + " AS v FROM fresh"
	r, err := d.postgres.Exec(scan)
	// Whether an operand that fails is evaluated at all depends on the plan.
	if strings.HasPrefix(pgtest.SQLState(err), "22") {
		return
	}
	if _, failed := d.kalam.Exec(scan); err == nil && slices.Contains([]string{"0A000", "22012"}, pgtest.SQLState(failed)) {
		d.t.Logf("%s: %v", e.text, failed)
		return
	}
	if !d.same(scan) || err != nil {
		return
	}
	d.answers["scan"]++
	d.live(scan, r)
	if e.symbol == "bool" && r.Types[1] != pgvalue.Bool { // ~ binds as tightly as || here
		e.symbol = "text"
	}
	d.readsAndWrites(e.symbol, e.text, nil, writes)
	var params []string
	for _, v := range e.params {
		params = append(params, v.String())
	}
	if _, err := d.postgres.Exec("SELECT "+e.withParams+" FROM fresh", params...); err == nil && params != nil {
		d.readsAndWrites(e.symbol, e.withParams, params, writes)
	}
	if writes {
		d.storedExpression(e, describeResult(r, nil))
	}
}

func (d *dialect) readsAndWrites(symbol, text string, params []string, withWrites bool) {
	fill := strings.NewReplacer("<e>", text, "<v>", "v_"+symbol).Replace
	reads, writes := valueReads, valueWrites
	if symbol == "bool" {
		reads, writes = slices.Concat(reads, conditionReads), slices.Concat(writes, conditionWrites)
	}
	if slices.ContainsFunc(reads, func(sql string) bool { return !d.same(fill(sql), params...) }) || !withWrites {
		return
	}
	for _, sql := range writes {
		d.same("BEGIN")
		if d.same(fill(sql), params...) && !d.same(fill("SELECT id, <v> FROM written")) {
			d.t.Logf("after %s %q", fill(sql), params)
		}
		d.same("ROLLBACK")
	}
}

// storedExpression tests the paths that may refuse a function which only queries have.
func (d *dialect) storedExpression(e expression, values string) {
	try := func(path, sql, want string) bool {
		r, err := d.kalam.Exec(strings.ReplaceAll(sql, "<e>", e.text))
		if isRefusal(err) {
			d.t.Logf("%s: %s: %v", path, e.text, err)
			return false
		}
		_, got, _ := strings.Cut(describeResult(r, err), ":") // a view does not keep varchar apart from text
		if d.answers[path]++; got != want[strings.Index(want, ":")+1:] {
			d.t.Errorf("%s: %s\n got %s %v\nwant %s", path, e.text, got, err, want)
		}
		return err == nil
	}
	done := describeResult(pgtest.Result{}, nil)
	try("RETURNING", "UPDATE written SET g = g RETURNING id, <e> AS v", values)
	for _, kind := range []string{"VIEW", "MATERIALIZED VIEW"} {
		if try(kind, "CREATE "+kind+" v AS SELECT id, <e> AS v FROM fresh", done) {
			try(kind, "SELECT id, v FROM v", values)
			d.exec("DROP " + kind + " v")
		}
	}
	if e.symbol != "bool" {
		return
	}
	want := postgresAnswer("bool", d.postgres.MustExec("SELECT id, "+e.text+" AS v FROM fresh"))
	t := trial{comparer: d.comparer, expression: e, want: want}
	if try("policy", "ALTER POLICY p ON guarded USING (<e>)", done) {
		t.expectPolicy(want.where("t"))
	}
	if try("CHECK", "ALTER TABLE guarded ADD CONSTRAINT c CHECK (<e>) NOT VALID", done) {
		t.expectViolations(nil)
	}
}

// live compares the initial rows of a live query, unless it is refused.
func (d *dialect) live(sql string, want pgtest.Result) bool {
	defer d.kalam.MustExec("ROLLBACK")
	r, err := d.kalam.Exec(fmt.Sprintf("BEGIN; DECLARE c CURSOR FOR SUBSCRIBE (%s); FETCH %d FROM c", sql, len(want.Rows)))
	if isRefusal(err) {
		d.t.Logf("live query: %s: %v", sql, err)
		return false
	}
	first := max(len(r.Types)-len(want.Types), 0) // the columns before describe the event
	r.Types = r.Types[first:]
	for i, row := range r.Rows {
		r.Rows[i] = row[first:]
	}
	if got, want := describeResult(r, err), describeResult(want, nil); got != want {
		d.t.Errorf("live query: %s\n got %s %v\nwant %s", sql, got, err, want)
	}
	d.answers["live query"]++
	return true
}
