package pgdriver

import (
	"cmp"
	"slices"
	"weak"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/postgres/pgsql"
	"kalamlog.dev/kalam/query/routine/invoke"
	"kalamlog.dev/kalam/query/session"
	"kalamlog.dev/kalam/query/write"
)

// translation is a statement in PostgreSQL's dialect that is ready to run. It is safe for concurrent use.
type translation struct {
	*pgsql.Statement
	native  *write.Prepared // SQL, with its plan
	extra   call.Translation
	columns []result.Column
	needs   write.Needs    // besides those of native
	steps   []*translation // of Steps

	// It is valid only for these.
	declared  []uint32
	style     pgvalue.Style // of its literals
	constants []constantParam

	// These are set if it is in the cache.
	basis Basis
	self  weak.Pointer[translation]
	bytes int
}

// newTranslation translates a statement, and prepares it for the engine.
func newTranslation(text string, o pgsql.Options) (*translation, error) {
	st, err := pgsql.Translate(text, o)
	if err != nil {
		return nil, err
	}
	return prepared(st)
}

// prepared parses a translated statement and its steps.
func prepared(st *pgsql.Statement) (*translation, error) {
	pieces, err := parse.Split(st.SQL)
	if err != nil {
		return nil, session.Unnumbered(err)
	}
	t := &translation{Statement: st, columns: postgresColumns(st.Columns)}
	t.needs.Transaction = st.Procedure != nil || st.Calls && (st.Transacts || slices.ContainsFunc(st.Builtins, invoke.BuiltinWrites))
	t.extra = call.Translation{Unscaled: st.Unscaled, Chars: st.Chars, Aliases: st.Aliases, Unlogged: st.Unlogged, ViewZone: st.ViewZone}
	var piece parse.Piece
	if len(pieces) > 0 {
		piece = pieces[0].WithNormalForm().WithTree(cmp.Or(st.Write, st.Query), sqltree.Write(st.Write))
	}
	t.native = write.Prepare(piece)
	t.native.Typed = st.Write != nil
	if st.Query != nil {
		t.extra.Built = sqltree.Built(st.Query, piece.Text()[st.QueryAt:])
	}
	for _, s := range st.Steps {
		step, err := prepared(&pgsql.Statement{SQL: cmp.Or(s.Query, s.Write).String(), Query: s.Query, Write: s.Write, View: s.View, Analyzed: true})
		if err != nil {
			return nil, err
		}
		t.steps = append(t.steps, step)
	}
	return t, nil
}

// constantParam is a parameter whose value is part of a translation.
type constantParam struct {
	number int
	value  datum.Value
}

func (p *processor) options(c *catalog.Catalog) pgsql.Options {
	return pgsql.Options{
		Catalog: p.view(c), Zone: p.zone(), LiteralStyle: p.LiteralStyle, Notation: p.style().Notation,
		Declared: p.ParamTypes, Value: p.constantParam, Functions: p.functions, Aside: p.aside, Effects: effects, Relations: p.relations(),
		Extents: p.longExtents(), ViewDigits: p.viewDigits(c), Clock: p.fixedTime,
		ExactNumbers: p.driver.Writer.Has(feature.Routines), BeforeConversions: !p.driver.Writer.Has(feature.Conversions),
	}
}
