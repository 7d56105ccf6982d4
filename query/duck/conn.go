package duck

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	capi "github.com/duckdb/duckdb-go-bindings"

	"kalamlog.dev/kalam/internal/sql/datum"
)

// Conn is a connection to a DB. Only one goroutine at a time may use it.
type Conn struct {
	db      *DB
	conn    capi.Connection
	inTx    bool
	slotted bool  // it counts towards Options.MaxConnections
	user    *user // that SetCaller has set; nil: none
	// cut is why interruptAll has ended the running statement, nil if it has not.
	cut  atomic.Pointer[error]
	once capi.PreparedStatement // onceText, prepared when it is first needed
	// overdue is set when the running statement has ignored interrupts for interruptGrace.
	overdue flag
	// damage is set when a statement could not decode a data file.
	damage atomic.Bool
	// unread has the error of a read from a proxy. It is nil if the snapshot has no proxies.
	unread *atomic.Pointer[error]
	// entered is the time in microseconds at which the running call of DuckDB began, or 0.
	entered atomic.Int64
}

func (c *Conn) disconnect() {
	capi.DestroyPrepare(&c.once)
	capi.Disconnect(&c.conn)
	c.overdue.free()
}

// Begin starts a transaction, which sees the database as it is now.
func (c *Conn) Begin() error {
	err := c.Exec(context.Background(), "BEGIN TRANSACTION")
	c.inTx = err == nil
	return err
}

// Commit ends the transaction.
func (c *Conn) Commit() error {
	c.inTx = false
	return c.Exec(context.Background(), "COMMIT")
}

// Rollback undoes the transaction.
func (c *Conn) Rollback() error {
	c.inTx = false
	return c.Exec(context.Background(), "ROLLBACK")
}

// transact runs f in a transaction, which is rolled back if f fails.
func (c *Conn) transact(f func() error) error {
	if err := c.Begin(); err != nil {
		return err
	}
	if err := f(); err != nil {
		return errors.Join(err, c.Rollback())
	}
	return c.Commit()
}

// setNow makes us, in microseconds, the time of now() and its like.
func (c *Conn) setNow(ctx context.Context, us int64) error {
	return c.Exec(ctx, fmt.Sprintf("SET VARIABLE %s = make_timestamptz(%d)", nowVariable, us))
}

// Exec runs one or more statements and drops their results. The error is an *Error.
func (c *Conn) Exec(ctx context.Context, sql string) error {
	stop := c.interruptOn(ctx)
	var result capi.Result
	c.bindThread(false)
	defer c.unbindThread()
	state := capi.Query(c.conn, sql, &result)
	stop()
	defer capi.DestroyResult(&result)
	if state == capi.StateError {
		return c.failed(ctx, capi.ResultError(&result))
	}
	return nil
}

// Query runs one statement with params and returns its result as a stream. The error is an *Error
// or that of ctx. The caller must close the result before using the connection again. The end of
// ctx also ends the reading of the result.
func (c *Conn) Query(ctx context.Context, sql string, params []datum.Value) (*Rows, error) {
	r := &Rows{conn: c, ctx: ctx}
	r.stop = c.interruptOn(ctx)
	if err := r.start(sql, params); err != nil {
		r.Close()
		return nil, err
	}
	return r, nil
}

// Text runs a query that returns one row of one column, and returns that value as text.
func (c *Conn) Text(ctx context.Context, sql string, params ...datum.Value) (string, error) {
	rows, err := c.Query(ctx, sql, params)
	if err != nil {
		return "", err
	}
	defer rows.Close()
	ok, err := rows.Next()
	if err != nil || !ok {
		return "", fmt.Errorf("read one value: %w", err)
	}
	if v := rows.Values()[0]; v.Kind() == datum.JSON || v.Kind() == datum.Text {
		return v.Str(), nil
	}
	return rows.Values()[0].String(), nil
}

// interruptAgain is the interval at which a statement whose context has ended is interrupted, until
// it ends. One interrupt is not enough: DuckDB ignores it if the statement has not begun to run.
const interruptAgain = 10 * time.Millisecond

// interruptOn interrupts the running statement when ctx ends. Once stop has returned, no further
// interrupt follows.
func (c *Conn) interruptOn(ctx context.Context) (stop func()) {
	if ctx.Done() == nil {
		return func() {}
	}
	over, done := make(chan struct{}), make(chan struct{})
	stopped := context.AfterFunc(ctx, func() {
		defer close(done)
		again := time.NewTicker(interruptAgain)
		defer again.Stop()
		defer c.overdue.clear()
		for waited := time.Duration(0); ; waited += interruptAgain {
			capi.Interrupt(c.conn)
			if waited >= interruptGrace {
				c.overdue.set()
			}
			select {
			case <-over:
				return
			case <-again.C:
			}
		}
	})
	return sync.OnceFunc(func() {
		close(over)
		if !stopped() {
			<-done
		}
	})
}

// failed returns the error of a statement for which DuckDB has returned text. If ctx has ended, or
// if interruptAll has ended the statement, it returns the reason for that instead.
func (c *Conn) failed(ctx context.Context, text string) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if c.unread != nil {
		if why := c.unread.Swap(nil); why != nil {
			return *why
		}
	}
	e := parseError(WithEnumNames(text))
	e.Quota = c.db.quota
	if e.IsDamage() {
		c.damage.Store(true)
	}
	if why := c.cut.Swap(nil); why != nil && strings.EqualFold(e.Type, "interrupt") {
		return *why
	}
	if cause := c.db.batches.cause(e.Message); cause != nil {
		return cause
	}
	if e.Type == "INTERNAL" || e.Type == "FATAL" {
		c.db.broken.Store(true)
	}
	return e
}

// nowVariable of a connection is the time that functions tell.
const nowVariable = "kalam_now"
