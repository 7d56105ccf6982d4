package pgdriver

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/parse"
)

// fitArrays translates a statement again if an array parameter has other dimensions than st assumes.
// They are part of a type in Kalam, but not in PostgreSQL.
func (p *processor) fitArrays(piece parse.Piece, st *translation) (*translation, error) {
	var types []pgvalue.Type
	for i := range min(len(st.Params), len(p.Params)) {
		if t := &st.Params[i]; t.IsArray() && !t.Fitting(p.Params[i]).Held.Equal(t.Held) {
			if types == nil {
				types = slices.Clone(st.Params)
			}
			types[i] = t.Fitting(p.Params[i])
		}
	}
	if types == nil || st.SQL == "" {
		return st, nil
	}
	o := p.withStatementTime(p.options(p.visibleCatalog()), piece)
	o.Params = types
	return newTranslation(piece.Text(), o)
}
