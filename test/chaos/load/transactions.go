package load

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/link"
	"kalamlog.dev/kalam/test/chaos/history"
)

const (
	createLedger = `CREATE TABLE IF NOT EXISTS wallets (id INT PRIMARY KEY, balance INT) WITH (partitions = 2);
		CREATE TABLE IF NOT EXISTS payments (name TEXT PRIMARY KEY, number SERIAL, payer INT REFERENCES wallets, payee INT REFERENCES wallets, amount INT)
			WITH (partitions = 1);
		CREATE TABLE IF NOT EXISTS teams (id SERIAL PRIMARY KEY, name TEXT UNIQUE) WITH (partitions = 2);
		CREATE TABLE IF NOT EXISTS players (id SERIAL PRIMARY KEY, team TEXT REFERENCES teams (name) ON DELETE CASCADE)
			WITH (partitions = 2);
		INSERT INTO wallets SELECT range, 0 FROM range(5) ON CONFLICT DO NOTHING;` + createInventory

	// brokenInvariants returns the names of those that do not hold.
	brokenInvariants = `SELECT 'constant sum' FROM wallets HAVING sum(balance) <> 0
		UNION SELECT 'balances match payments' FROM wallets
			WHERE balance <> (SELECT coalesce(sum(if(payee = id, amount, 0) - if(payer = id, amount, 0)), 0) FROM payments)
		UNION SELECT 'sequence numbers differ' FROM payments GROUP BY number HAVING count(*) > 1
		UNION SELECT 'no duplicate' FROM teams GROUP BY name HAVING count(*) > 1
		UNION SELECT 'no orphan' FROM players WHERE team NOT IN (SELECT name FROM teams)
		UNION ` + partialDelivery
)

// startTransactions starts the clients of interactive transactions and constraints.
func (l *Load) startTransactions(ctx context.Context) error {
	create := createLedger
	if l.options.Groups > 1 { // a foreign key keeps the tables of a delivery in one group
		create = strings.Replace(create, "deliveries (", "deliveries (item INT REFERENCES inventory, ", 1)
	}
	if _, err := l.await(ctx, l.targets[0], create, func([]wire.Result) bool { return true }); err != nil {
		return fmt.Errorf("create ledger: %w", err)
	}
	if err := l.startLists(ctx); err != nil {
		return err
	}
	writing, _ := l.contexts(ctx)
	for _, n := range []string{"1", "2", "3"} {
		l.writers.Go(func() { l.newWriter("payer"+n).repeat(writing, (*writer).pay) })
		l.writers.Go(func() { l.newWriter("coach"+n).repeat(writing, (*writer).race) })
	}
	l.writers.Go(func() { l.newWriter("supplier").repeat(writing, (*writer).deliver) })
	l.writers.Go(func() { l.newWriter("inspector").repeat(writing, (*writer).inspect) })
	return nil
}

// transact runs body in an interactive transaction on the next node, and records the outcome.
func (w *writer) transact(ctx context.Context, op *history.Op, body func(run func(string, ...any) string)) {
	w.moveOn()
	w.begin(op)
	ctx, cancel := context.WithTimeout(ctx, 4*callTime) // it outlasts an election
	defer cancel()
	t := w.target()
	client, err := link.New(t.URL, link.HTTPClient(t.client.HTTP), link.Namespace(w.load.options.Namespace), link.Patience(2*callTime), link.OnRetry(func(error) {}))
	if err == nil {
		err = client.Transaction(ctx, func(tx *link.Tx) (err error) {
			// The locks of a client that cannot reach its node must not outlast the round.
			_, err = tx.Exec(ctx, "SET LOCAL idle_in_transaction_session_timeout = '5s'")
			body(func(sql string, params ...any) string {
				var r []wire.Result
				if err == nil {
					r, err = tx.Exec(ctx, sql, link.Params(params...))
				}
				if err != nil {
					return ""
				}
				return strings.Join(firstColumn(&r[0]), "")
			})
			return err
		})
	}
	outcome := history.OK
	if errors.Is(err, link.ErrCommitUnknown) {
		outcome = history.Info
	} else if err != nil {
		outcome = history.Fail
	}
	w.end(op, outcome, err)
}

// pay computes the new balances in the client, so only the locks prevent lost updates.
func (w *writer) pay(ctx context.Context) {
	payer, payee, amount := w.rnd.IntN(accounts), w.rnd.IntN(accounts), 1+w.rnd.IntN(100)
	op := &history.Op{Kind: history.Pay, Value: fmt.Sprintf("%s-%d", w.name, w.seq)}
	w.transact(ctx, op, func(run func(string, ...any) string) {
		for i, id := range []int{payer, payee} {
			balance, _ := strconv.Atoi(run("SELECT balance FROM wallets WHERE id = $1 FOR UPDATE", id)) // empty after an error
			pause(ctx, viewPause/4)
			run("UPDATE wallets SET balance = $1 WHERE id = $2", balance+(2*i-1)*amount, id)
		}
		run("INSERT INTO payments (name, payer, payee, amount) VALUES ($1, $2, $3, $4)", op.Value, payer, payee, amount)
	})
}

// race creates, joins or deletes one of two teams, with or without a transaction.
func (w *writer) race(ctx context.Context) {
	statements := []string{"INSERT INTO teams (name) VALUES ('%d')", "INSERT INTO players (team) VALUES ('%d')", "DELETE FROM teams WHERE name = '%d'"}
	op := &history.Op{Kind: history.Race, Value: fmt.Sprintf(statements[w.rnd.IntN(5)/2], w.rnd.IntN(2))}
	if w.rnd.IntN(2) == 0 {
		_, err := w.attempt(ctx, w.begin(op), wire.SQLRequest{SQL: op.Value}, nil)
		w.end(op, verdict(err), err)
		return
	}
	w.transact(ctx, op, func(run func(string, ...any) string) {
		run(op.Value)
		pause(ctx, viewPause)
	})
}

// inspect checks the invariants on the next node.
func (w *writer) inspect(ctx context.Context) {
	w.moveOn()
	op := w.begin(&history.Op{Kind: history.Inspect})
	results, err := w.attempt(ctx, op, wire.SQLRequest{SQL: brokenInvariants}, nil)
	if err == nil {
		op.Value = strings.Join(firstColumn(&results[0]), ", ")
	}
	w.end(op, verdict(err), err)
	pause(ctx, 3*viewPause)
}

// ReadLedger returns the payments, the deliveries and the broken invariants of one node. It must follow Quiesce.
func (l *Load) ReadLedger(ctx context.Context, node int) (ledger history.Ledger, _ error) {
	if !l.hasViews {
		return ledger, nil
	}
	r, err := l.await(ctx, l.targets[node], "SELECT name FROM payments UNION ALL SELECT name FROM deliveries;"+brokenInvariants, func([]wire.Result) bool { return true })
	if err != nil {
		return ledger, fmt.Errorf("read ledger at node %d: %w", l.targets[node].ID, err)
	}
	return history.Ledger{Payments: firstColumn(&r[0]), Broken: firstColumn(&r[1])}, nil
}

func firstColumn(r *wire.Result) (values []string) {
	for _, row := range r.Rows {
		values = append(values, text(row[0]))
	}
	return values
}
