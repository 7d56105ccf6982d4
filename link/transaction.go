package link

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"sync"

	"github.com/apache/arrow-go/v18/arrow"

	"kalamlog.dev/kalam/api/wire"
)

var (
	// ErrTxDone reports a statement of a transaction that has ended.
	ErrTxDone = errors.New("link: the transaction has ended")
	// ErrCommitUnknown reports that the client has given up on a COMMIT, which may have been applied.
	ErrCommitUnknown = errors.New("link: the outcome of the commit is unknown")
)

// IsolationLevel determines what a transaction sees of concurrent ones.
type IsolationLevel string

// The isolation levels. The default is ReadCommitted.
const (
	ReadCommitted  IsolationLevel = "read committed"
	RepeatableRead IsolationLevel = "repeatable read"
	Serializable   IsolationLevel = "serializable"
)

// Isolation sets the level of Client.Transaction. After an error with the code serialization_failure,
// the caller should run the transaction again.
func Isolation(level IsolationLevel) Option {
	return Option{name: "Isolation", uses: forTransaction, set: func(s *settings) error {
		if level != ReadCommitted && level != RepeatableRead && level != Serializable {
			return fmt.Errorf("unknown level %q", level)
		}
		s.isolation = level
		return nil
	}}
}

// Tx is an open transaction. It runs one statement at a time.
type Tx struct {
	client *Client
	base   *settings

	mu      sync.Mutex // held during a request
	session string
	status  string // of the last response; empty if it has none
	ended   error  // the answer to further statements, or nil
}

// Transaction calls f once in a transaction. It commits if f returns nil, and otherwise rolls back.
// All requests must reach the same node. The options apply to every statement, and IdempotencyKey is
// ignored. Unless the error is ErrCommitUnknown, a failed transaction has changed nothing.
func (c *Client) Transaction(ctx context.Context, f func(tx *Tx) error, options ...Option) error {
	s, err := c.settingsFor(forStatement|forTransaction, options)
	if err != nil {
		return err
	}
	tx := &Tx{client: c, base: s, session: wire.NewSession}
	defer tx.close(ctx)
	begin := "BEGIN"
	if s.isolation != "" {
		begin += " ISOLATION LEVEL " + string(s.isolation)
	}
	if _, err := tx.Exec(ctx, begin); err != nil {
		return err
	}
	if err := f(tx); err != nil {
		return err
	}
	return tx.commit(ctx)
}

// Transaction calls f within a savepoint. If f fails, only its changes are undone, and tx continues.
func (tx *Tx) Transaction(ctx context.Context, f func(tx *Tx) error) (err error) {
	if _, err := tx.Exec(ctx, "SAVEPOINT link"); err != nil {
		return err
	}
	released := false
	defer func() {
		if !released { // if this fails, the transaction cannot commit
			_, _ = tx.Exec(context.WithoutCancel(ctx), "ROLLBACK TO link; RELEASE link")
		}
	}()
	if err = f(tx); err == nil {
		_, err = tx.Exec(ctx, "RELEASE link")
	}
	released = err == nil
	return err
}

// Exec is like Client.Exec.
func (tx *Tx) Exec(ctx context.Context, sql string, options ...Option) (results []wire.Result, err error) {
	err = tx.run(sql, options, func(s *settings, r *request) error {
		results, err = tx.client.exec(ctx, s, r)
		return err
	})
	return results, err
}

// Query is like Client.Query, but reads the whole result first, so that the loop can run statements.
func (tx *Tx) Query(ctx context.Context, sql string, options ...Option) iter.Seq2[arrow.RecordBatch, error] {
	return func(yield func(arrow.RecordBatch, error) bool) {
		var batches []arrow.RecordBatch
		err := tx.run(sql, options, func(s *settings, r *request) error {
			return tx.client.query(ctx, s, r, func(b arrow.RecordBatch, _ error) bool {
				batches = append(batches, b)
				return true
			})
		})
		if err != nil {
			yield(nil, err)
			return
		}
		for _, b := range batches {
			if !yield(b, nil) {
				return
			}
		}
	}
}

// run passes the request for a statement to send.
func (tx *Tx) run(sql string, options []Option, send func(*settings, *request) error) error {
	tx.mu.Lock()
	defer tx.mu.Unlock()
	s := *tx.base
	s.header, s.key = s.header.Clone(), rand.Text()
	if err := cmp.Or(tx.ended, s.apply(forStatement, options)); err != nil {
		return err
	}
	r, err := statementRequest(&s, sql, tx.session)
	if err != nil {
		return err
	}
	r.tx, tx.status = tx, ""
	err = send(&s, r)
	if refusal, ok := errors.AsType[*Error](err); ok && refusal.Status == 0 { // within a streamed response
		tx.status = cmp.Or(tx.status, wire.Failed)
	}
	switch {
	case tx.status == wire.Idle:
		tx.ended = ErrTxDone
	case err != nil && tx.status != wire.Failed: // the statement may have run, or may still run
		tx.ended = fmt.Errorf("%w, because a request failed: %w", ErrTxDone, err)
	}
	return err
}

// observe reads the headers of a response. tx may be nil.
func (tx *Tx) observe(h http.Header) {
	if tx != nil {
		tx.session, tx.status = cmp.Or(h.Get(wire.SessionHeader), tx.session), h.Get(wire.TransactionHeader)
	}
}

// hasFailed reports whether the running request has failed the transaction. tx may be nil.
func (tx *Tx) hasFailed() bool { return tx != nil && tx.status == wire.Failed }

func (tx *Tx) commit(ctx context.Context) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return tx.run("COMMIT", nil, func(s *settings, r *request) error {
		_, err := tx.client.exec(ctx, s, r)
		refusal, refused := errors.AsType[*Error](err)
		if err == nil || refused && !mayPass(err) && refusal.Code != "internal" && (tx.status != "" || refusal.Code == "unknown_session") {
			return err
		}
		return fmt.Errorf("%w: %w", ErrCommitUnknown, err)
	})
}

// close ends the session, which rolls back. If the request is lost, the server does so after a timeout.
func (tx *Tx) close(ctx context.Context) {
	tx.mu.Lock()
	defer tx.mu.Unlock()
	if tx.ended = ErrTxDone; tx.session == wire.NewSession {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), tx.base.timeout)
	defer cancel()
	_, _ = tx.client.ask(ctx, tx.base, request{method: http.MethodDelete, path: "/v1/sessions/" + tx.session, key: rand.Text()})
}
