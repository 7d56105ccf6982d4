package pgdriver

import (
	"cmp"
	"slices"
	"strings"
	"weak"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/parse/classify"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/postgres/pgsql"
	"kalamlog.dev/kalam/query/postgres/pgsql/lift"
	"kalamlog.dev/kalam/query/session"
)

// translation is a statement in PostgreSQL's dialect that is ready to run.
type translation struct {
	*pgsql.Statement
	source    []parse.Piece // the text under which it is cached
	piece     parse.Piece
	built     *parse.Built // of a query
	columns   []result.Column
	declared  []uint32
	style     pgvalue.Style // of its literals
	constants []constantParam
	steps     []*translation // of Steps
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
	if len(pieces) > 0 {
		t.piece = pieces[0].WithNormalForm().WithTree(cmp.Or(st.Write, st.Query), sqltree.Write(st.Write))
	}
	if st.Query != nil {
		t.built = sqltree.Built(st.Query, t.piece.Text()[st.QueryAt:])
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

// fits reports whether t is valid for the parameters of p.
func (t *translation) fits(p *processor) bool {
	return slices.Equal(t.declared, p.ParamTypes) && (p.Describe ||
		!slices.ContainsFunc(t.constants, func(c constantParam) bool { return c.number > len(p.Params) || p.Params[c.number-1] != c.value }))
}

// translations caches the translations of a session, which depend on its privileges and settings.
type translations struct {
	basis  translationBasis
	byText map[string]*translation
	bytes  int

	defaults map[*row.Default]expr.Node // see pgsql.LocalDefault
}

type translationBasis struct {
	catalog                     weak.Pointer[catalog.Catalog]
	user, token, role, settings string
	notation                    pgvalue.Notation
}

// maxTranslationBytes bounds the texts in the cache, which is emptied when it is full.
const maxTranslationBytes = 256 << 10

// Split returns the statements of a request. It does not scan one that the session has translated.
func Split(sql string, local *call.Local) ([]parse.Piece, error) {
	if cache, ok := local.Translations.(*translations); ok {
		if t := cache.byText[sql]; t != nil && t.source != nil {
			return t.source, nil
		}
	}
	return parse.SplitVerbatim(sql)
}

// translate returns the translation of a statement. It may turn literals into parameters of p.
func (p *processor) translate(piece parse.Piece) (*translation, error) {
	if own := p.Call; !p.Describe && piece.Params()+len(p.ParamTypes) == 0 {
		if template, values := lift.Integers(piece.Text()); len(values) > 0 {
			p.Call = new(*own)
			p.Params, p.ParamTypes = values, slices.Repeat([]uint32{pgvalue.Int4}, len(values))
			if t, err := p.translateText(piece, template); err == nil {
				return t, nil
			}
			p.Call = own // the error must refer to the client's text
		}
	}
	return p.translateText(piece, piece.Text())
}

func (p *processor) basis(c *catalog.Catalog) translationBasis {
	return translationBasis{weak.Make(c), p.Caller.Name, p.Caller.Login.Token, p.Caller.Login.Role, p.context(), p.style().Notation}
}

// translations returns the session's cache, which it empties if that is out of date or full.
func (p *processor) translations(c *catalog.Catalog) *translations {
	basis := p.basis(c)
	cache, _ := p.Local.Translations.(*translations)
	if cache == nil || cache.basis != basis || cache.bytes > maxTranslationBytes {
		cache = &translations{basis: basis, byText: map[string]*translation{}, defaults: map[*row.Default]expr.Node{}}
		p.Local.Translations = cache
	}
	return cache
}

func (p *processor) translateText(piece parse.Piece, text string) (t *translation, err error) {
	c := p.visibleCatalog()
	if p.Isolation != nil && (classify.IsDDL(piece) || piece.FirstWord() == "insert" || p.namesWiderTable(text)) {
		c = p.Catalog(p.driver.Materializer)
	}
	cache := p.translations(c)
	style := *cmp.Or(p.LiteralStyle, new(p.style()))
	if t = cache.byText[text]; t != nil && t.style == style && t.fits(p) {
		return t, nil
	}
	text = strings.Clone(text)
	if t, err = newTranslation(text, p.withStatementTime(p.options(c), piece)); err != nil {
		return nil, call.WithPendingHint(p.Catalog(p.driver.Materializer), err)
	}
	t.declared, t.style, t.constants = slices.Clone(p.ParamTypes), style, p.constants
	p.volatile = p.volatile || p.inlined != nil && classify.IsDDL(piece) // its check needs inlined
	if size := len(text) + len(t.SQL) + 64*len(t.Params); t.Analyzed && !p.volatile && size < maxTranslationBytes/4 {
		t.source, _ = parse.SplitVerbatim(text) // piece would keep the whole request in memory
		for i := range t.source {
			t.source[i].KeepShapeID()
		}
		cache.byText[text], cache.bytes = t, cache.bytes+size
	}
	return t, nil
}

func (p *processor) options(c *catalog.Catalog) pgsql.Options {
	return pgsql.Options{
		Catalog: p.view(c), Zone: p.zone(), LiteralStyle: p.LiteralStyle, Notation: p.style().Notation,
		Declared: p.ParamTypes, Value: p.constantParam, Functions: p.functions, Effects: effects, Relations: p.relations(),
		ExactNumbers: p.driver.Writer.Has(feature.Routines), LacksCurrentUser: !p.driver.Writer.Has(feature.Conversions),
	}
}
