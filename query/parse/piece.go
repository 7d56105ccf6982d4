package parse

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"kalamlog.dev/kalam/internal/problem"
)

// Piece is one statement of a batch before it is parsed: its text, which was scanned once, and what
// its tokens tell.
type Piece struct {
	text    string
	tokens  tokens   // of text
	offset  int      // byte at which the statement begins in the batch
	params  int      // highest number n of a parameter $n
	changes []change // what PostgreSQL's grammar reads differently, ascending
	places  []int    // where the changes begin in the text that the grammar has read
	counted *counted // nil before the grammar has read the text

	normal *NormalForm // see WithNormalForm
	tree   Tree        // see WithTree
	write  Statement   // likewise
	passes []pass      // how text was made of the statement as it was sent

	shapeID uint64 // see KeepShapeID
}

// newPiece returns the statement that has the given tokens in sql[from:].
func newPiece(sql string, from int, statement tokens, verbatim bool) (Piece, error) {
	in := statement.part()
	p := Piece{text: in.Of(sql[from:]), offset: from + in.Start, tokens: statement}
	for i, t := range statement {
		statement[i] = t.moved(-in.Start)
	}
	// The statements within EXECUTE AS and PREPARE are split by themselves.
	if !verbatim && !statement.isPostgres() && !statement.isExecuteAs() && !statement.peek().Is("prepare") {
		if err := p.respell(false); err != nil {
			return p, p.WithOriginalPosition(err)
		}
		p.changes = postgresChanges(p.tokens)
	} else if !verbatim && statement.isPostgres() {
		if err := p.rewrite(append(qualifierWords(statement), schemaWords(statement)...)); err != nil {
			return p, p.WithOriginalPosition(err)
		}
	}
	if statement.createsRoutine() { // $1 is a parameter of the routine
		return p, nil
	}
	for _, t := range p.tokens {
		if t.Kind != TokenParam {
			continue
		}
		if n, err := strconv.Atoi(t.Text[1:]); err == nil {
			p.params = max(p.params, n)
		}
	}
	return p, nil
}

// respell replaces what PostgreSQL's grammar and DuckDB would read differently. In a stored
// text, strings with invalid escapes stay as they are: DuckDB accepts some.
func (p *Piece) respell(stored bool) error {
	words, err := constantWords(p.text, p.tokens)
	if err == nil {
		err = checkIntervalCasts(p.text, p.tokens)
	}
	if err == nil || stored {
		err = p.rewrite(words)
	}
	if err == nil && strings.ContainsAny(p.text, "#?") {
		err = p.rewrite(jsonbWords(p.text, p.tokens))
	}
	if err == nil {
		err = p.rewrite(append(dialectWords(p.tokens), schemaWords(p.tokens)...))
	}
	if err == nil {
		err = p.rewrite(sequenceWords(p.tokens))
	}
	for err == nil {
		if words, err = rowWords(p.text, p.tokens); len(words) == 0 {
			break
		}
		if len(p.passes) >= maxPasses {
			return problem.New(problem.Unsupported, "row comparisons are too deeply nested").At(CharPosition(p.text, words[0].at))
		}
		if numbered := numberedWords(p.tokens); len(numbered) > 0 {
			words = numbered
		}
		err = p.rewrite(words)
	}
	return err
}

// Respelled returns Piece.Text of a stored query, or sql itself if that fails. A text that an
// earlier release has stored may lack replacements.
func Respelled(sql string) string {
	statement, _, err := scanStatement(sql)
	if p := (Piece{text: sql, tokens: statement}); err == nil && p.respell(true) == nil {
		return p.text
	}
	return sql
}

// Start returns the byte at which the statement begins in the batch.
func (p Piece) Start() int { return p.offset }

// Text returns the statement's text. Words that PostgreSQL's grammar and DuckDB would read
// differently are replaced: names that one of them reserves are quoted, types and constants are
// spelled as both read them alike, and rows are compared field by field.
func (p Piece) Text() string { return p.text }

// FirstWord returns the keyword with which the statement begins, in lower case. It returns "" if that
// is none.
func (p Piece) FirstWord() string {
	if first := p.tokens.peek(); first.Kind == TokenWord {
		return first.Name()
	}
	return ""
}

// locate returns the 1-based character position of the first identifier called name, or 0 if there
// is none.
func (p Piece) locate(name string) int { return locate(p.text, slices.Values(p.tokens), name) }

// word replaces size bytes of a text, from byte at on.
type word struct {
	at, size int
	with     string
}

// pass is one round of replacements: the text before it, and the words that it replaced.
type pass struct {
	before string
	words  []word
}

// rewrite replaces words, which must not overlap, and scans the new text.
func (p *Piece) rewrite(words []word) (err error) {
	if len(words) == 0 {
		return nil
	}
	slices.SortStableFunc(words, func(a, b word) int { return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(a.size, b.size)) })
	var b strings.Builder
	last := 0
	for _, w := range words {
		b.WriteString(p.text[last:w.at])
		b.WriteString(w.with)
		last = w.at + w.size
	}
	b.WriteString(p.text[last:])
	p.passes = append(p.passes, pass{p.text, words})
	p.text, p.normal, p.tree, p.write = b.String(), nil, nil, nil
	p.tokens, _, err = scanStatement(p.text)
	return err
}

// source converts a byte offset in the text after the pass into one in the text before it.
func (p pass) source(at int) int {
	for _, w := range p.words {
		if at <= w.at {
			break
		}
		if at < w.at+len(w.with) {
			return w.at
		}
		at += w.size - len(w.with)
	}
	return at
}

// WithOriginalPosition converts the position of an error from one in Text into one in the statement
// as it was sent.
func (p Piece) WithOriginalPosition(err error) error {
	q := problem.As(err)
	if q == nil || q.Position == 0 || len(p.passes) == 0 {
		return err
	}
	at := len(string([]rune(p.text)[:min(q.Position-1, utf8.RuneCountInString(p.text))]))
	for _, pass := range slices.Backward(p.passes) {
		at = pass.source(at)
	}
	return q.At(CharPosition(p.passes[0].before, at))
}
