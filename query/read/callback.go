package read

import (
	"strings"
	"sync"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/duck"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/routine/callback"
)

// connectCallbacks makes the callbacks of the query name the read to which they belong.
func (p *planner) connectCallbacks() {
	if !strings.Contains(p.Text, callback.Function) {
		return
	}
	var last parse.Token
	for t := range parse.Tokens(p.Text) {
		if t.IsSymbol("(") && last.Is(callback.Function) {
			p.plan.edits = append(p.plan.edits, edit{at: last.Start, end: t.End, with: duck.CallbackOpening})
		}
		last = t
	}
}

// handler returns the Handler for one execution of p, or nil if that must call nothing.
func (p *Plan) handler(c *call.Call) callback.Handler {
	if !p.calls || p.isOutline {
		return nil
	}
	return c.Calls
}

// exclusiveSink keeps a sink from running during a callback on one of DuckDB's threads. Both may use the
// transaction and the client's connection.
type exclusiveSink struct {
	out  result.Sink
	turn sync.Locker
}

func (s exclusiveSink) Begin(columns []result.Column) error {
	s.turn.Lock()
	defer s.turn.Unlock()
	return s.out.Begin(columns)
}

func (s exclusiveSink) Row(values []datum.Value) error {
	s.turn.Lock()
	defer s.turn.Unlock()
	return s.out.Row(values)
}

func (s exclusiveSink) End(sum result.Summary) error {
	s.turn.Lock()
	defer s.turn.Unlock()
	return s.out.End(sum)
}
