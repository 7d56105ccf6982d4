package describe

import (
	"cmp"
	"strings"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/result"
)

// showPolicies answers SHOW POLICIES FROM t.
func (e *Engine) showPolicies(st call.Statement, name parse.TableName) (result.Table, error) {
	catalog := st.Catalog(e.Materializer)
	t, err := st.Known(catalog, name)
	if err != nil {
		return result.Table{}, err
	}
	out := result.Table{Columns: textColumns("name", "kind", "command", "roles", "using", "check")}
	for _, p := range catalog.Rights().Policies(t.ID) {
		kind := either(p.Restrictive, "restrictive", "permissive")
		command := either(p.For == identity.Select|identity.Write, "ALL", p.For.String())
		roles := cmp.Or(strings.Join(p.To, ", "), "public")
		out.Rows = append(out.Rows, append(textsOf(p.Name, kind, command, roles), nonEmpty(p.Using), nonEmpty(p.Check)))
	}
	return out, nil
}
