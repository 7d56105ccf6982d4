package query

import (
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/audit"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/parse"
)

// noteRefusal tells the audit log of a definition that the caller has no right to make. Callers can
// cause it as often as they like, so it is counted.
func (e *Engine) noteRefusal(st call.Statement, statement parse.Statement, err error) {
	p := problem.As(err)
	if p == nil || p.Code != problem.Forbidden {
		return
	}
	switch statement.(type) {
	case parse.Show, parse.ShowCreate, parse.Describe:
		return
	}
	command := parse.CommandOf(st.Text)
	refusal := audit.By(&st.Caller, command.Tag, command.Object)
	refusal.Outcome, refusal.Detail = audit.Refused, p.Message
	e.Audit.Count(refusal)
}
