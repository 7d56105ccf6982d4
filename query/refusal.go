package query

import (
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/audit"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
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

// explainDependent adapts an error about a view to the caller, who may not know the view, or may have
// replaced it in the same transaction.
func explainDependent(c *catalog.Catalog, caller identity.Caller, err error) error {
	p := problem.As(err)
	if p == nil {
		return err
	}
	namespace, name, prevents := strings.Cut(p.Subject, ".") // see catalog.StoredView.Prevents
	if prevents && p.Code == problem.DependentObjects && !authorize.For(c, caller).SeesName(namespace, name) {
		return problem.New(p.Code, "%s %s", catalog.HiddenDependent, p.BareMessage()).At(p.Position).
			WithHint("its owner or an administrator must drop or change it")
	}
	return call.WithPendingHint(c, err)
}
