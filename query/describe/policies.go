package describe

import (
	"strings"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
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
		kind, command, roles := "permissive", p.For.String(), strings.Join(p.To, ", ")
		if p.Restrictive {
			kind = "restrictive"
		}
		if p.For == identity.Select|identity.Write {
			command = "ALL"
		}
		if roles == "" {
			roles = "public"
		}
		row := textsOf(p.Name, kind, command, roles)
		for _, condition := range []string{p.Using, p.Check} {
			if condition == "" {
				row = append(row, datum.Value{})
			} else {
				row = append(row, datum.TextOf(condition))
			}
		}
		out.Rows = append(out.Rows, row)
	}
	return out, nil
}
