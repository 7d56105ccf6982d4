package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync/atomic"

	"github.com/jackc/pgx/v5/pgconn"
)

// The sizes of sql/tpcc.
const (
	warehouses      = 4
	districts       = 10  // of a warehouse
	rowsPerItem     = 20  // -oltp-rows divided by the number of items
	rowsPerCustomer = 800 // the same for the customers of a district
	namesakes       = 3   // customers of a district with the same last name
)

var errNoRow = errors.New("no row")

// tpcc runs the five transactions of TPC-C in its proportions, and then checks the totals.
func (r *oltpRun) tpcc(ctx context.Context) error {
	terminals, conns := map[*database][]*terminal{}, map[*database][]*pgconn.PgConn{}
	for _, db := range r.databases {
		for i := range oltpClients {
			t, err := openTerminal(ctx, db, i, r.oltp.rows)
			if err != nil {
				return fmt.Errorf("%s: %w", db.name, err)
			}
			terminals[db], conns[db] = append(terminals[db], t), append(conns[db], t.conn)
		}
	}
	measured, err := r.alternate(r.databases, func(db *database, _ int) (float64, error) {
		var rate float64
		var count atomic.Int64
		used, err := db.processorTime(conns[db], func() (int, error) {
			t, err := closedLoop(ctx, oltpClients, r.each/2, func(worker, _ int) error {
				count.Add(1)
				return terminals[db][worker].transact(ctx)
			})
			rate = t.rate()
			return int(count.Load()), errors.Join(err, db.rest(ctx))
		})
		if r.oltp.cpu {
			return used, err
		}
		return rate, err
	})
	if err != nil {
		return err
	}
	for _, db := range r.databases {
		results, err := db.conn.Exec(ctx, readStatements("tpcc/check.sql")[0].sql).ReadAll()
		if err != nil {
			return fmt.Errorf("%s: check the totals: %w", db.name, err)
		}
		if checks := results[0].Rows[0]; slices.ContainsFunc(checks, func(v []byte) bool { return string(v) != "t" }) {
			return fmt.Errorf("%s: the totals are inconsistent: check.sql returns %s", db.name, checks)
		}
	}
	unit := "transactions/s"
	if r.oltp.cpu {
		unit = "µs"
	}
	r.compare("TPC-C-like mix", unit, measured)
	return nil
}

// terminal is a client of one warehouse. Its connection ends with the server.
type terminal struct {
	conn      *pgconn.PgConn
	rows      int
	random    *rand.Rand
	params    map[string][]string // names of variables, by statement
	variables map[string][]byte
}

func openTerminal(ctx context.Context, db *database, id, rows int) (*terminal, error) {
	conn, err := pgconn.Connect(ctx, db.url)
	if err != nil {
		return nil, err
	}
	t := &terminal{conn: conn, rows: rows, random: rand.New(rand.NewPCG(1, uint64(id))), params: map[string][]string{}, variables: map[string][]byte{}}
	t.set("w", id%warehouses)
	for _, s := range readStatements("tpcc/statements.sql") {
		if _, err := conn.Prepare(ctx, s.name, s.sql, nil); err != nil {
			return nil, fmt.Errorf("%s: %w", s.name, err)
		}
		t.params[s.name] = s.params
	}
	return t, nil
}

func (t *terminal) set(variable string, n int) { t.variables[variable] = []byte(strconv.Itoa(n)) }

// run executes statements, each of which must find a row. The middle row of a result sets variables.
func (t *terminal) run(ctx context.Context, statements ...string) error {
	for _, name := range statements {
		var params [][]byte
		for _, variable := range t.params[name] {
			params = append(params, t.variables[variable])
		}
		result := t.conn.ExecPrepared(ctx, name, params, nil, nil).Read()
		if result.Err == nil && result.CommandTag.RowsAffected() == 0 {
			result.Err = errNoRow
		}
		if result.Err != nil {
			return fmt.Errorf("%s %s: %w", name, params, result.Err)
		}
		for i, field := range result.FieldDescriptions {
			t.variables[field.Name] = result.Rows[len(result.Rows)/2][i]
		}
	}
	return nil
}

// transact runs one transaction. All transactions lock rows in the same order, so none is retried.
func (t *terminal) transact(ctx context.Context) error {
	customer := t.random.IntN(t.rows / rowsPerCustomer)
	t.set("d", t.random.IntN(districts))
	t.set("c", customer)
	t.variables["last_name"] = fmt.Appendf(nil, "name%d", customer/namesakes)
	err := t.conn.Exec(ctx, "BEGIN").Close()
	if err != nil {
		return err
	}
	switch percent := t.random.IntN(100); {
	case percent < 45:
		err = t.newOrder(ctx)
	case percent < 88:
		t.set("amount", 1+t.random.IntN(5000))
		err = t.forCustomer(ctx, "pay-warehouse", "pay-district", "pay-customer", "add-history")
	case percent < 92:
		err = t.forCustomer(ctx, "last-order", "read-lines")
	case percent < 96:
		err = t.deliver(ctx)
	default:
		t.set("quantity", 10+t.random.IntN(11))
		err = t.run(ctx, "read-district", "low-stock")
	}
	if err != nil {
		return errors.Join(err, t.conn.Exec(ctx, "ROLLBACK").Close())
	}
	return t.conn.Exec(ctx, "COMMIT").Close()
}

// forCustomer runs statements for a customer, who is first found by name in 60% of the cases.
func (t *terminal) forCustomer(ctx context.Context, statements ...string) error {
	if t.random.IntN(100) < 60 {
		statements = slices.Insert(statements, 0, "find-customer")
	}
	return t.run(ctx, statements...)
}

func (t *terminal) newOrder(ctx context.Context) error {
	items := make([]int, 5+t.random.IntN(11))
	for i := range items {
		items[i] = t.random.IntN(t.rows / rowsPerItem)
	}
	slices.Sort(items)
	t.set("lines", len(items))
	if err := t.run(ctx, "read-customer", "next-order", "add-order", "add-new-order"); err != nil {
		return err
	}
	for line, item := range items {
		t.set("line", line)
		t.set("item", item)
		t.set("quantity", 1+t.random.IntN(10))
		if err := t.run(ctx, "read-item", "take-stock", "add-line"); err != nil {
			return err
		}
	}
	return nil
}

// deliver delivers the oldest order of each district that has one.
func (t *terminal) deliver(ctx context.Context) error {
	t.set("carrier", 1+t.random.IntN(10))
	for d := range districts {
		t.set("d", d)
		err := t.run(ctx, "oldest-order")
		if errors.Is(err, errNoRow) {
			continue
		}
		if err != nil {
			return err
		}
		if err := t.run(ctx, "remove-new-order", "set-carrier", "deliver-lines", "sum-lines", "charge-customer"); err != nil {
			return err
		}
	}
	return nil
}
