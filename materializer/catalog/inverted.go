package catalog

import (
	"bytes"
	"crypto/sha256"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/textsearch"
	"kalamlog.dev/kalam/materializer/row"
)

// The key of an entry of an inverted index has the position of a part in Index.Inverted, a lexeme, a
// zero byte and the key of a row. A row whose vector fails or exceeds a limit has the empty lexeme
// and a hash of its key instead. Searches then read all rows of its partition.

// maxPostedBytes limits the copies of a row's key.
const maxPostedBytes = 32 << 20

// PostingValue is the value of each entry of an inverted index.
var PostingValue = []byte{0}

// IsInverted reports whether ix finds rows by their lexemes.
func (ix *Index) IsInverted() bool { return len(ix.Inverted) > 0 }

// inverted is WithComputation for the methods that serve text search.
func inverted(t *Table, ix Index) *Index {
	k := ix.Declared
	ix.Inverted = nil
	for i, part := range k.Parts {
		if isVector(t, part) && (t.Derived == nil || !part.isExpression()) && canCompute(t, part) {
			ix.Inverted = append(ix.Inverted, i)
		}
	}
	ix.Partial = ix.IsInverted() && t.Derived == nil && k.Where != nil && canCompute(t, KeyPart{Expr: k.Where})
	return &ix
}

// isVector reports whether a part is computed from vectors, which expressions hold as plain text.
func isVector(t *Table, part KeyPart) (found bool) {
	expr.Rewrite(t.PartNode(part), func(n expr.Node) expr.Node {
		switch n := n.(type) {
		case expr.Call:
			found = found || strings.HasSuffix(n.Name, "to_tsvector")
		case expr.Column:
			place, ok := t.Schema().Column(n.Name)
			found = found || ok && t.Schema().Columns[place].Type.WithoutDomain().Alias.Is(&datum.Alias{Name: "tsvector"})
		}
		return n
	})
	return part.Class == "tsvector_ops" || found && part.Class == ""
}

// PostingPrefix returns what precedes the key of the row in the entries of a lexeme. Without its last
// byte, it is the prefix of those of all lexemes that begin with that one.
func PostingPrefix(part int, lexeme string) []byte {
	lexeme, _, _ = strings.Cut(lexeme, "\x00")
	return slices.Concat([]byte{byte(part)}, []byte(lexeme), []byte{0})
}

// KeyOfPosting returns the key of the row that an entry refers to.
func KeyOfPosting(entry []byte) []byte {
	_, key, _ := bytes.Cut(entry[1:], []byte{0})
	return key
}

// Postings returns the keys of a row's entries in an inverted index, in ascending order. r may be nil.
func (ix *IndexPlan) Postings(r *row.Row, key []byte) (all [][]byte) {
	if r == nil || ix.omits(r) {
		return nil
	}
	for part, p := range ix.programs {
		v, ok := evalIndexed(p, *r)
		vector, err := textsearch.ParseVector(v.RawString())
		if !ok || err != nil || !v.IsNull() && v.Kind() != datum.Text || len(key) > MaxIndexedKey || len(key)*len(vector) > maxPostedBytes {
			sum := sha256.Sum256(key)
			all, vector = append(all, append(PostingPrefix(part, ""), sum[:]...)), nil
		}
		for _, l := range vector {
			all = append(all, append(PostingPrefix(part, l.Text), key...))
		}
	}
	return slices.CompactFunc(all, bytes.Equal)
}

// SameInputs reports whether two rows agree in all columns on which the entries of an inverted index
// depend. It may miss that they do.
func (ix *IndexPlan) SameInputs(a, b *row.Row) bool {
	differs := func(p *expr.Program) bool {
		return p != nil && slices.ContainsFunc(p.Columns(), func(place int) bool { return a.Column(place) != b.Column(place) })
	}
	return !differs(ix.condition) && !slices.ContainsFunc(ix.programs, differs)
}
