package query

import (
	"context"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/write"
)

// checkTransactions makes sure, before anything runs, that each BEGIN of a request has its end.
func checkTransactions(pieces []parse.Piece) error {
	begun := 0
	for i, p := range pieces {
		word := parse.TransactionWord(p)
		switch {
		case word == parse.BeginWord && begun > 0:
			return parse.InStatement(problem.New(problem.Unsupported, "BEGIN inside of a transaction").At(1), i+1)
		case word == parse.BeginWord:
			begun = i + 1
		case word != "" && begun == 0:
			return parse.InStatement(problem.New(problem.Unsupported, "there is no transaction to end: a transaction is part of one request").At(1).
				WithHint("send BEGIN, its statements and COMMIT together"), i+1)
		case word != "":
			begun = 0
		}
	}
	if begun > 0 {
		return parse.InStatement(problem.New(problem.Unsupported, "BEGIN without COMMIT: a transaction is part of one request").At(1).
			WithHint("send BEGIN, its statements and COMMIT together"), begun)
	}
	return nil
}

// transaction is a part of a request from BEGIN to COMMIT or ROLLBACK.
type transaction struct {
	call        *call.Call
	once        write.Once
	pieces      []parse.Piece // of the request
	first, last int           // places of BEGIN and of the end
	out         Sink
}

// lastOf returns the place of the COMMIT or ROLLBACK that ends the transaction begun at first.
func lastOf(pieces []parse.Piece, first int) int {
	last := first + 1
	for parse.TransactionWord(pieces[last]) == "" {
		last++
	}
	return last
}

// transact runs the statements of a transaction. They are one entry of the log, all or nothing.
// They run again if another client changes a row that the transaction has changed or searched for.
func (e *Engine) transact(ctx context.Context, x transaction) error {
	script := write.Script{
		Call: x.call, Once: x.once, Number: x.first + 1,
		Rollback: parse.TransactionWord(x.pieces[x.last]) == parse.RollbackWord,
		Run:      func(tx *write.Transaction) error { return e.runIn(ctx, x, tx) },
	}
	return parse.InStatement(call.AsProblem(ctx, e.writes.Transact(ctx, script, x.out)), x.last+1)
}

// runIn runs the statements once.
func (e *Engine) runIn(ctx context.Context, x transaction, tx *write.Transaction) error {
	for i := x.first + 1; i < x.last; i++ {
		if err := e.run(ctx, x.call, x.pieces[i], write.Terms{Transaction: tx}, tx); err != nil {
			return parse.InStatement(x.pieces[i].WithOriginalPosition(call.AsProblem(ctx, tx.Blame(ctx, err))), i+1)
		}
	}
	return nil
}
