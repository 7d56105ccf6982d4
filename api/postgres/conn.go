package postgres

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"maps"
	"math"
	"net"
	"reflect"
	"runtime/debug"
	"slices"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/callers"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query"
	"kalamlog.dev/kalam/query/call/errorclass"
)

// conn is the connection of one client. One goroutine serves it.
type conn struct {
	transport
	address  string
	secret   [4]byte // of cancel requests
	busy     atomic.Bool
	altering atomic.Bool                             // the last statement may have revoked the credentials of the connection
	cancel   atomic.Pointer[context.CancelCauseFunc] // of the running statement

	// These are set by the start-up.
	caller  *callers.Caller
	release func() // of the user's connection quota
	session *query.Session
	cache   *query.ClientSession

	limits   rights.Limits
	reported map[string]string
	block    block
	objects  objects
	memory   memory
	skipping bool // until Sync, after an error
	prepaid  bool // Parse has counted the request of the next Execute
}

func newConn(s *Server, socket net.Conn) *conn {
	c := &conn{transport: transport{server: s, socket: socket, channel: socket, in: newReader(socket), maxMessage: maxCredentialBytes}}
	c.life, c.end = context.WithCancelCause(admission.NewConnection(context.Background()))
	c.address, _, _ = net.SplitHostPort(socket.RemoteAddr().String())
	c.block.conn = c
	c.objects = objects{statements: map[string]*statement{}, portals: map[string]*portal{}}
	_, _ = rand.Read(c.secret[:])
	return c
}

func (c *conn) serve() {
	c.guarded(func() {
		if err := (startup{c}).run(); err != nil {
			c.end(err)
			return
		}
		c.loop()
	})
	c.guarded(c.closeSession)
	c.server.remove(c)
	if cause := context.Cause(c.life); !errors.Is(cause, errDisconnected) {
		c.sendError("FATAL", cause)
	}
	_ = c.flush()
	_ = c.channel.Close()
}

// guarded calls f. A panic ends only this connection.
func (c *conn) guarded(f func()) {
	defer func() {
		if v := recover(); v != nil {
			c.server.Logger.Error("panic", "client", c.address, "value", v, "stack", string(debug.Stack()))
			c.out = nil // its last message may be incomplete
			c.end(problem.New(problem.Internal, "the server failed"))
		}
	}()
	f()
}

func (c *conn) closeSession() {
	if c.session == nil {
		return
	}
	defer c.release()
	defer c.caller.Close()
	defer c.cache.Close()
	defer c.session.Close(context.WithoutCancel(c.life))
	c.objects.closePortals(anyPortal)
}

// loop handles messages until the connection ends.
func (c *conn) loop() {
	c.memory.input, c.in.readLarge = c.server.Memory.NewInput(c.life, 0), c.readLarge
	defer c.memory.free()
	ctx, idle := c.cancellable(), true
	for c.life.Err() == nil {
		c.busy.Store(false)
		idle = idle || c.in.Buffered() == 0
		kind, body, err := c.receive(c.life)
		c.busy.Store(true)
		if idle && ctx.Err() != nil { // a cancel request does not affect later statements
			ctx = c.cancellable()
		}
		if c.skipping && kind != 'S' && kind != 'X' {
			c.memory.free()
			continue
		}
		if err == nil {
			err = c.handle(ctx, kind, body)
		}
		c.memory.endMessage(kind)
		if c.life.Err() != nil {
			return
		}
		if err != nil {
			c.fail(ctx, err)
		}
		if idle = kind == 'Q' || kind == 'S' || kind == 'F'; idle {
			c.ready()
		}
		if idle || kind == 'H' || err != nil || len(c.out) >= flushBytes {
			_ = c.flush()
		}
		if idle && c.receivesNotifications() {
			c.notifyWhileIdle()
		}
	}
}

func (c *conn) handle(ctx context.Context, kind byte, body []byte) error {
	if kind == 'Q' || kind == 'P' || kind == 'B' {
		if err := c.reserve(ctx, admission.StatementMemory(body)); err != nil {
			return err
		}
	}
	body, err := decodeTexts(c.session.Style().Encoding, kind, body)
	if err != nil {
		return err
	}
	switch x := (extended{c}); kind {
	case 'Q':
		return c.simpleQuery(ctx, body)
	case 'P':
		return x.parse(ctx, body)
	case 'B':
		return x.bind(ctx, body)
	case 'D':
		return x.describe(ctx, body)
	case 'E':
		return x.execute(ctx, body)
	case 'C':
		return x.close(body)
	case 'S':
		if err := c.block.commitImplicit(ctx); err != nil {
			return err
		}
		return x.openBound(ctx, nil)
	case 'F':
		return problem.New(problem.Unsupported, "function calls outside SQL, as for large objects, are not supported")
	case 'H', 'd', 'c', 'f': // the last three are left over from a failed COPY
	case 'X':
		c.end(errDisconnected)
	default:
		c.end(violation("invalid frontend message type %d", kind))
	}
	return nil
}

// fail reports an error, which also fails the transaction.
func (c *conn) fail(ctx context.Context, err error) {
	if p := errorclass.Problem(err); ctx.Err() != nil && p.Code == problem.Cancelled {
		err = errCancelled.WithHint("%s", p.Hint)
	}
	c.sendError("ERROR", err)
	c.block.fail(context.WithoutCancel(ctx))
	c.skipping = true
}

// ready reports notifications and changed settings, and sends ReadyForQuery.
func (c *conn) ready() {
	if c.receivesNotifications() {
		c.sendNotifications()
	}
	c.report()
	status := c.session.Status()
	if c.skipping = false; status == query.Idle {
		c.block.ended(true)
	}
	c.out = append(c.out, 'Z', 0, 0, 0, 5, [...]byte{query.Idle: 'I', query.InTransaction: 'T', query.Failed: 'E'}[status])
}

func (c *conn) report() {
	now := c.session.Reported()
	if reflect.ValueOf(now).Pointer() == reflect.ValueOf(c.reported).Pointer() {
		return
	}
	for _, name := range slices.Sorted(maps.Keys(now)) {
		if before, known := c.reported[name]; !known || before != now[name] {
			c.sendText(&pgproto3.ParameterStatus{Name: name, Value: cString(now[name])})
		}
	}
	c.reported = now
}

// cancellable returns the context of all statements until the next cancel request.
func (c *conn) cancellable() context.Context {
	ctx, cancel := context.WithCancelCause(c.life)
	c.cancel.Store(&cancel)
	return c.session.ShowingWaits(ctx)
}

// interrupt cancels the running statement, and ends the connection unless fatal is nil. It is safe for
// concurrent use.
func (c *conn) interrupt(fatal error) {
	if fatal != nil {
		c.terminate(fatal)
	} else if cancel := c.cancel.Load(); cancel != nil {
		(*cancel)(errCancelled)
	}
}

// CallerChanged implements callers.Follower.
func (c *conn) CallerChanged(ended *problem.Error) {
	switch {
	case ended == nil:
	case c.altering.Load(): // the client should learn that its own statement has succeeded
		time.AfterFunc(farewellTimeout, func() { c.terminate(ended) })
	default:
		c.terminate(ended)
	}
}

// authorize refreshes the caller's privileges and limits, and delays a request that exceeds their rate.
func (c *conn) authorize(ctx context.Context, counted bool) error {
	caller, err := c.caller.Latest()
	if err != nil {
		c.end(err)
		return err
	}
	c.limits = c.server.Quotas.Of(&caller)
	c.maxMessage = min(c.server.MaxMessage, cmp.Or(int(c.limits.Body), math.MaxInt))
	if !counted {
		return ctx.Err()
	}
	if wait := c.server.Quotas.Wait(&caller); wait > 0 {
		select {
		case <-time.After(wait):
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

// run runs a request in the session, within the limits of the server and the user.
func (c *conn) run(ctx context.Context, r query.Request, out query.Sink) error {
	if r.Task == nil { // the text may be that of a prepared statement
		if err := c.reserve(ctx, admission.StatementMemory(r.SQL)); err != nil {
			return err
		}
	}
	ctx, done, err := c.server.Admit(ctx)
	if err != nil {
		return err
	}
	defer func() { done(err) }()
	err = c.runAdmitted(ctx, r, out)
	return err
}

func (c *conn) runAdmitted(ctx context.Context, r query.Request, out query.Sink) error {
	r.Postgres, r.Renew, r.Timeout, r.Quota.Memory = true, c.server.Auth.Renew, c.limits.Statement, c.limits.QueryMemory
	r.UserMemory = c.limits.QueryMemory
	r.Session, r.Interface, r.OnNotice = c.cache, "postgres", c.relay
	return c.session.Run(ctx, r, out)
}
