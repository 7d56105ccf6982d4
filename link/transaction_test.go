package link

import (
	"errors"
	"io"
	"net/http"
	"slices"
	"testing"
)

// statements returns the body of a transaction.
func statements(t *testing.T, all ...string) func(*Tx) error {
	t.Helper()
	return func(tx *Tx) error {
		for _, sql := range all {
			if _, err := tx.Exec(within(t), sql); err != nil {
				return err
			}
		}
		return nil
	}
}

func wantRefusal(t *testing.T, err error, code string) {
	t.Helper()
	if refusal, ok := errors.AsType[*Error](err); !ok || refusal.Code != code || errors.Is(err, ErrCommitUnknown) {
		t.Errorf("got %v, want %s", err, code)
	}
}

func TestTransactionWithLostReplies(t *testing.T) {
	t.Parallel()
	root, ctx, seen := shared(t), within(t), map[string]bool{}
	name := newTable(t, root, "(id INT PRIMARY KEY)")
	insert := "INSERT INTO " + name + " VALUES "
	c := shared(t, HTTPClient(&http.Client{Transport: roundTrip(func(r *http.Request) (*http.Response, error) {
		response, err := root.defaults.client.Transport.RoundTrip(r)
		if key := r.Header.Get("Idempotency-Key"); err == nil && !seen[key] {
			seen[key] = true
			return nil, errors.Join(io.ErrUnexpectedEOF, response.Body.Close())
		}
		return response, err
	})}))
	if err := c.Transaction(ctx, func(tx *Tx) error { return errors.Join(statements(t, insert+"(1)")(tx), io.EOF) }); !errors.Is(err, io.EOF) {
		t.Errorf("got %v", err)
	}
	must(t, c.Transaction(ctx, func(tx *Tx) error {
		for id, err := range Each[int](tx.Query(ctx, insert+"(1) RETURNING id")) {
			must(t, err)
			_, err = tx.Exec(ctx, insert+"($1)", Params(id+1))
			must(t, err)
		}
		wantRefusal(t, tx.Transaction(ctx, statements(t, insert+"(3)", insert+"(1)")), "duplicate_key")
		return tx.Transaction(ctx, statements(t, insert+"(4)"))
	}))
	if err := c.Transaction(ctx, statements(t, "ROLLBACK", insert+"(5)")); !errors.Is(err, ErrTxDone) {
		t.Errorf("a statement after ROLLBACK: %v", err)
	}
	wantRefusal(t, root.Transaction(ctx, func(tx *Tx) error {
		wantRefusal(t, statements(t, insert+"(6)", "SET statement_timeout = 50", "SELECT sum(range) FROM range(1e15::BIGINT)")(tx), "timeout")
		return nil
	}), "in_failed_transaction")
	if ids, err := Collect(Each[int](root.Query(ctx, "SELECT id FROM "+name+" ORDER BY id"))); !slices.Equal(ids, []int{1, 2, 4}) {
		t.Errorf("got %v, %v", ids, err)
	}
}

func TestTransactionThroughRestart(t *testing.T) {
	t.Parallel()
	s := newServer(t)
	root, ctx, restart := newClient(t, s.url), within(t), false
	name := newTable(t, root, "(id INT PRIMARY KEY)")
	c := newClient(t, s.url, HTTPClient(&http.Client{Transport: roundTrip(func(r *http.Request) (*http.Response, error) {
		response, err := root.defaults.client.Transport.RoundTrip(r)
		if err != nil || !restart {
			return response, err
		}
		restart = false
		s.kill()
		s.start()
		return nil, errors.Join(io.ErrUnexpectedEOF, response.Body.Close())
	})}))
	insert := statements(t, "INSERT INTO "+name+" VALUES (1)")
	wantRefusal(t, c.Transaction(ctx, func(tx *Tx) error {
		restart = true
		return insert(tx)
	}), "unknown_session")
	must(t, c.Transaction(ctx, func(tx *Tx) error {
		defer func() { restart = true }() // after COMMIT
		return insert(tx)
	}))
	wantRefusal(t, c.Transaction(ctx, insert), "duplicate_key")
}

func TestTransactionIsolation(t *testing.T) {
	t.Parallel()
	c, ctx := shared(t), within(t)
	name := newTable(t, c, "(id INT)")
	insert := "INSERT INTO " + name + " SELECT count(*) FROM " + name
	skew := func(tx *Tx) error {
		must(t, statements(t, insert)(tx))
		_, err := c.Exec(ctx, insert)
		return err
	}
	must(t, c.Transaction(ctx, skew, Isolation(RepeatableRead)))
	wantRefusal(t, c.Transaction(ctx, skew, Isolation(Serializable)), "serialization_failure")
	if _, err := c.Exec(ctx, insert, Isolation(Serializable)); err == nil {
		t.Error("a statement has ignored the option")
	}
}
