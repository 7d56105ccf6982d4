package composition

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/test/process"
)

// setting is a cell without its dependent.
type setting struct {
	change
	kind          tableKind
	dialect       dialect
	inTransaction bool
}

func (s setting) String() string {
	mode := "alone"
	if s.inTransaction {
		mode = "transaction"
	}
	return s.kind.name + "/" + s.dialect.name + "/" + mode
}

// trial runs a change under some dependents, in a schema of its own.
type trial struct {
	setting
	ctx     context.Context //nolint:containedctx // of the test
	server  *process.Server
	group   int // of the schema
	schema  string
	changed bool
}

func (x *trial) value() float64   { return cmp.Or(x.probe, 100) }
func (x *trial) product() float64 { return x.factor() * x.value() }
func (x *trial) sum() float64     { return x.factor() * (6 + x.value()) }

// expand replaces the words that begin with $.
func (x *trial) expand(sql string) string {
	table, n, user, ann := "$s.t", "n", "", ""
	if x.changed {
		table, n = cmp.Or(x.table, table), cmp.Or(x.renamed, n)
	}
	if x.kind.name == "user" {
		user, ann = "_user, ", "'ann', "
	}
	times := func(operand string) string {
		if x.calls {
			return "$s.f(" + operand + ")"
		}
		return operand + " * 2"
	}
	sql = strings.NewReplacer("$t", table, "$e", times(n), "$new", times("NEW.n"), "$default", times("10"), "$n", n, "$f", "$s.f", "$user", user, "$ann", ann).Replace(sql)
	return strings.ReplaceAll(sql, "$s", x.schema)
}

func (x *trial) run(dialect, sql string) ([]wire.Result, error) {
	body, err := json.Marshal(wire.SQLRequest{SQL: x.expand(sql), Dialect: dialect})
	if err != nil {
		return nil, err
	}
	var reply wire.SQLReply
	err = x.server.Call(x.ctx, http.MethodPost, "/v1/sql", "application/json", bytes.NewReader(body), nil, &reply)
	if err == nil && reply.Error != nil {
		err = &process.RefusedError{Reply: *reply.Error}
	}
	return reply.Results, err
}

func (x *trial) exec(sql string) error {
	_, err := x.run(x.dialect.defines, sql)
	return err
}

func (x *trial) poll(q url.Values) ([]wire.LiveEvent, error) {
	q.Set("name", x.schema)
	q.Set("poll", "0")
	var reply wire.PollReply
	err := x.server.Call(x.ctx, http.MethodGet, "/v1/subscribe?"+q.Encode(), "", nil, nil, &reply)
	return reply.Events, err
}

func insertion(id int, n float64) string {
	return fmt.Sprintf("INSERT INTO $t ($userid, code, $n) VALUES ($ann%d, %d, %s)", id, id+10, strconv.FormatFloat(n, 'f', -1, 64))
}

func (x *trial) insert(id int, n float64) error { return x.exec(insertion(id, n)) }

func (x *trial) expectState(state string, err error) error {
	if refused, ok := errors.AsType[*process.RefusedError](err); ok && refused.Reply.SQLState == state {
		return nil
	}
	return wrong(err, "a write has not failed with %s", state)
}

// expectRows checks a statement whose result is one number.
func (x *trial) expectRows(want float64, sql string) error {
	results, err := x.run(x.dialect.defines, sql)
	if err != nil || len(results[0].Rows) != 1 {
		return wrong(err, "%s has not returned one row", sql)
	}
	return compare(results[0].Rows[0][0], want)
}

func compare(raw json.RawMessage, want float64) error {
	got, err := strconv.ParseFloat(strings.Trim(string(raw), `"`), 64)
	if err != nil || got-want > 1e-11 || want-got > 1e-11 {
		return fmt.Errorf("got %s, want %v", raw, want)
	}
	return nil
}

// wrong returns err, or else a new error.
func wrong(err error, format string, args ...any) error {
	return cmp.Or(err, fmt.Errorf(format, args...))
}

// prepare creates the table with its dependents and rows. Kalam's dialect finds the calls of users' functions
// only in a request with one statement.
func (x *trial) prepare(all []dependent) error {
	columns, key := "id int NOT NULL, code int NOT NULL, n "+cmp.Or(x.column, "int"), x.kind.key
	for _, d := range all {
		columns += d.column
	}
	if x.keyless {
		key = ""
	}
	_, err := x.run("", fmt.Sprintf("CREATE SCHEMA $s WITH (group = %d)", max(x.group, 1)))
	if err == nil {
		err = x.exec("GRANT USAGE ON SCHEMA $s TO ann; CREATE " + function)
	}
	if err == nil {
		_, err = x.run(x.inlining(), fmt.Sprintf("CREATE TABLE $t (%s%s) WITH (type = '%s', partitions = 1)", columns, key, x.kind.name))
	}
	if err == nil {
		err = x.exec("GRANT SELECT ON $t TO ann;" + insertion(1, 1) + ";" + insertion(2, 5))
	}
	for _, d := range all {
		switch {
		case err != nil:
		case d.create != nil:
			err = d.create(x)
		case d.sql != "":
			err = x.exec(d.sql)
		}
	}
	return err
}

// apply runs the change, and writes the probe.
func (x *trial) apply() error {
	sql := x.expand(x.sql)
	x.changed = true
	if x.sql == "" { // the write is the change
		sql = x.expand(insertion(3, x.value()))
	}
	if x.inTransaction {
		sql = "BEGIN; " + sql + "; COMMIT"
	}
	_, err := x.run(x.dialect.changes, sql)
	return err
}

// outcomes returns for each dependent why it does not work, or "". refused reports that the change has failed.
func (x *trial) outcomes(all []dependent) (reasons []string, refused bool) {
	defer x.cleanUp()
	reasons = make([]string, len(all))
	fail := func(verdict string, err error) ([]string, bool) {
		for i := range reasons {
			reasons[i] = x.describe(verdict, err)
		}
		return reasons, true
	}
	if err := x.prepare(all); err != nil {
		return fail("not created", err)
	}
	if err := x.apply(); err != nil {
		return fail("refused", err)
	}
	if x.sql != "" {
		if err := x.insert(3, x.value()); err != nil {
			return fail(broken, err)
		}
	}
	for i, d := range all {
		if err := d.verify(x); err != nil {
			reasons[i] = x.describe(broken, err)
		}
	}
	return reasons, false
}

// broken is the verdict for a dependent that is wrong after a change that has succeeded.
const broken = "broken"

func (x *trial) describe(verdict string, err error) string {
	message := err.Error()
	if refused, ok := errors.AsType[*process.RefusedError](err); ok {
		message = refused.Reply.Message
	}
	return verdict + ": " + strings.Join(strings.Fields(strings.ReplaceAll(message, x.schema, "s")), " ")
}

// cleanUp keeps the catalog small. It ignores errors, because the trial may have created only a part.
func (x *trial) cleanUp() {
	_, _ = x.run("postgres", "DROP SCHEMA IF EXISTS $s, $s_other CASCADE")
}
