package duck

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"strings"
	"sync"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	calls "kalamlog.dev/kalam/query/routine/callback"
)

const (
	handlerVariable = "kalam_handler"
	handlerCallback = "kalam_callback"
)

// CallbackOpening replaces the name and the parenthesis of a callback.
const CallbackOpening = handlerCallback + "(getvariable('" + handlerVariable + "')::TEXT, "

// handlers has each open *handler under its random key.
var handlers sync.Map

type handler struct {
	sync.Mutex
	calls.Handler // nil once its snapshot is closed
	key           string
}

// Connect sends the callbacks of the next query to h. They hold the returned lock.
func (s *Snapshot) Connect(ctx context.Context, h calls.Handler) (sync.Locker, error) {
	s.handler.close()
	h.Begin(true)
	s.handler = &handler{Handler: h, key: rand.Text()}
	handlers.Store(s.handler.key, s.handler)
	return s.handler, s.Exec(ctx, "SET VARIABLE "+handlerVariable+" = "+sqlquote.String(s.handler.key))
}

// close waits for a running callback, and prevents further ones. h may be nil.
func (h *handler) close() {
	if h != nil {
		handlers.Delete(h.key)
		h.Lock()
		defer h.Unlock()
		h.Handler = nil
	}
}

func prepareHandlerCall(types []datum.Type, _ []datum.Value) (evaluator, error) {
	const fixed = 2 // the key and the target
	if len(types) < fixed {
		return nil, calls.ErrNoHandler
	}
	var h *handler
	args := make([]datum.Value, len(types)-fixed)
	return func(row datum.Row) (datum.Value, error) {
		if h == nil {
			found, _ := handlers.Load(row.Column(0).String())
			h, _ = found.(*handler)
			h = cmp.Or(h, new(handler))
		}
		for i := range args {
			args[i] = row.Column(fixed + i)
		}
		return h.call(row.Column(1).String(), args)
	}, nil
}

func (h *handler) call(target string, args []datum.Value) (v datum.Value, err error) {
	h.Lock()
	defer h.Unlock()
	defer recoverCall(&err)
	if h.Handler == nil {
		return v, calls.ErrNoHandler
	}
	if v, err = h.Call(target, args); err != nil || v.IsNull() {
		return datum.Value{}, err
	}
	return datum.TextOf(castableText(v)), nil
}

var elementEscapes = strings.NewReplacer(`\`, `\\`, `"`, `\"`)

// castableText returns the text from which a cast restores a value that is not NULL.
func castableText(v datum.Value) string {
	if v.Kind() == datum.Blob {
		return `\x` + hex.EncodeToString([]byte(v.Str()))
	}
	if v.Kind() != datum.List {
		return v.String()
	}
	items := make([]string, len(v.List()))
	for i, e := range v.List() {
		switch {
		case e.IsNull():
			items[i] = "NULL"
		case e.Kind() == datum.List:
			items[i] = castableText(e)
		default:
			items[i] = `"` + elementEscapes.Replace(castableText(e)) + `"`
		}
	}
	return "[" + strings.Join(items, ",") + "]"
}

type nestingKey struct{}

// maxNesting bounds the connections and the C stack that one statement uses.
const maxNesting = 16

// Nested returns the context for the reads of a callback. They wait for neither connections nor memory,
// because the read that has called them may be holding those.
func Nested(ctx context.Context) context.Context {
	return context.WithValue(ctx, nestingKey{}, nestingOf(ctx)+1)
}

func nestingOf(ctx context.Context) int {
	depth, _ := ctx.Value(nestingKey{}).(int)
	return depth
}

var errNesting = problem.New(problem.TooExpensive, "functions have nested more than %d queries that scan tables", maxNesting).WithState("54001")

// reserve takes the memory of a cell.
func (c *cells) reserve(ctx context.Context, bytes int64) error {
	if nestingOf(ctx) == 0 {
		return c.memory.Acquire(ctx, bytes)
	}
	if !c.memory.TryAcquire(bytes) {
		return problem.New(problem.Overloaded, "other queries hold the memory that the query of a function needs").WithHint("try again")
	}
	return nil
}
