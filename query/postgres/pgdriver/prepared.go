package pgdriver

import (
	"cmp"
	"encoding/binary"
	"slices"
	"strings"
	"weak"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/parse/classify"
	"kalamlog.dev/kalam/query/postgres/pgsql/lift"
)

// Prepared is a statement in PostgreSQL's dialect that a connection keeps. It refers to its translation,
// which has its plan, columns and needs, and replaces that when it is outdated. It is not safe for
// concurrent use.
type Prepared struct {
	pieces [1]parse.Piece
	last   weak.Pointer[translation] // the cache owns it, and bounds the memory
	lifted []datum.Value             // the literals that are parameters of last
}

// Prepare returns the Prepared for a result of parse.SplitVerbatim. It returns nil if the statement is too
// long to be kept.
func Prepare(piece parse.Piece) *Prepared {
	if len(piece.Text()) > maxTranslationBytes {
		return nil
	}
	piece.KeepShapeID()
	return &Prepared{pieces: [1]parse.Piece{piece}}
}

// Pieces returns the statement as a batch.
func (s *Prepared) Pieces() []parse.Piece { return s.pieces[:] }

// recall returns the last translation of s if it is still valid, and otherwise nil. s may be nil.
func (p *processor) recall(s *Prepared) *translation {
	if s == nil || p.Describe {
		return nil
	}
	t := s.last.Value()
	if t == nil {
		return nil
	}
	own, visible := p.Call, p.catalogFor(s.pieces[0])
	p.takeLifted(s.lifted)
	if t.basis.catalog.Value() != visible || t.basis.scope != p.scope(visible) || !t.fits(p) {
		p.Call = own
		return nil
	}
	return t
}

// takeLifted makes the literals of a statement its parameters.
func (p *processor) takeLifted(values []datum.Value) {
	if len(values) > 0 {
		p.Call = new(*p.Call)
		p.Params, p.ParamTypes = values, slices.Repeat([]uint32{pgvalue.Int4}, len(values))
	}
}

// translate returns the translation of a statement, and records it in s unless that is nil. It may turn
// literals into parameters of p.
func (p *processor) translate(piece parse.Piece, s *Prepared) (t *translation, err error) {
	var lifted []datum.Value
	if !p.Describe && piece.Params()+len(p.ParamTypes) == 0 {
		own := p.Call
		var template string
		if template, lifted = lift.Integers(piece.Text()); len(lifted) > 0 {
			p.takeLifted(lifted)
			if t, err = p.translateText(piece, template); err != nil {
				p.Call, lifted = own, nil // the error must refer to the client's text
			}
		}
	}
	if t == nil {
		if t, err = p.translateText(piece, piece.Text()); err != nil {
			return nil, err
		}
	}
	if s != nil && !p.Describe {
		s.last, s.lifted = t.self, lifted
	}
	return t, nil
}

// catalogFor returns the catalog in which the names of a statement are resolved.
func (p *processor) catalogFor(piece parse.Piece) *catalog.Catalog {
	if p.Isolation != nil && (classify.IsDDL(piece) || piece.FirstWord() == "insert" || p.namesWiderTable(piece.Text())) {
		return p.Catalog(p.driver.Materializer)
	}
	return p.visibleCatalog()
}

// translateText finds the translation of text in the cache, or adds it. The text stands for piece.
func (p *processor) translateText(piece parse.Piece, text string) (t *translation, err error) {
	c, key := p.catalogFor(piece), cacheKey{text: text}
	if len(p.ParamTypes) > 0 {
		oids, _ := binary.Append(nil, binary.LittleEndian, p.ParamTypes) // the type has a fixed size
		key.declared = string(oids)
	}
	p.withTranslations(c, func(all *translations) int {
		t = all.byText[key]
		return 0
	})
	if t != nil && t.basis.long == p.longExtents() && t.fits(p) {
		p.driver.Lookups.Hits.Add(1)
		return t, nil
	}
	p.driver.Lookups.Misses.Add(1)
	key.text = strings.Clone(text) // it would keep the whole request in memory
	o := p.withStatementTime(p.options(c), piece)
	if t, err = newTranslation(key.text, o); err != nil {
		return nil, call.WithPendingHint(p.Catalog(p.driver.Materializer), err)
	}
	t.declared, t.style, t.constants = slices.Clone(p.ParamTypes), p.literalStyle(), p.constants
	t.bytes = len(text) + len(t.SQL) + 64*len(t.Params)
	if !t.Analyzed || t.Temporary || p.volatile || p.Relations != nil || t.bytes > maxTranslationBytes || classify.IsDDL(piece) {
		return t, nil
	}
	t.basis, t.self = Basis{weak.Make(c), p.scope(c)}, weak.Make(t)
	t.basis.long = o.Extents
	p.withTranslations(c, func(all *translations) int {
		replaced := cmp.Or(all.byText[key], new(translation))
		all.byText[key] = t
		return t.bytes - replaced.bytes
	})
	return t, nil
}

// literalStyle returns the settings with which the literals of a statement are read.
func (p *processor) literalStyle() pgvalue.Style {
	if p.LiteralStyle != nil {
		return *p.LiteralStyle
	}
	return p.style()
}

// fits reports whether t is valid for the parameters and the literals of p.
func (t *translation) fits(p *processor) bool {
	style := p.literalStyle()
	if t.style.Zone.String() != style.Zone.String() || t.style.Notation != style.Notation || t.style.Encoding != style.Encoding {
		return false
	}
	differs := func(c constantParam) bool { return c.number > len(p.Params) || p.Params[c.number-1] != c.value }
	return slices.Equal(t.declared, p.ParamTypes) && (p.Describe || !slices.ContainsFunc(t.constants, differs))
}
