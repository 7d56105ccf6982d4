package pgeval

import (
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"
	"unicode"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/internal/sql/textsearch"
	"kalamlog.dev/kalam/internal/testkit/pgtest"
	"kalamlog.dev/kalam/internal/testkit/seed"
)

// searchDraws generates calls of the functions of text search and pg_trgm.
type searchDraws struct{ *rand.Rand }

// text joins up to most of the choices, which are separated by ¦.
func (d searchDraws) text(most int, choices string) (text string) {
	all := strings.Split(choices, "¦")
	for range 1 + d.IntN(most) {
		text += all[d.IntN(len(all))]
	}
	return text
}

func (d searchDraws) tokens() string {
	return d.text(12, `a¦ab¦com¦e¦x¦Running¦the¦É¦日¦1¦23¦.¦.¦.org¦-¦-¦_¦@¦/¦:¦://¦ ¦ ¦~¦+¦..¦&¦#¦;¦<¦>¦<a ¦</¦"¦'¦?¦<!--¦-->¦<style>¦</style>¦`+"\u0301")
}

func (d searchDraws) prose() string {
	return d.text(60, "cat ¦cats, ¦dog ¦catalog ¦the ¦of ¦fish. ¦house ¦window ¦garden ¦12345 ¦dog-house ¦<i>¦a.org/b ")
}

func (d searchDraws) query(depth int) string {
	if depth == 0 || d.IntN(4) == 0 {
		return d.text(1, "¦¦¦¦!") + d.text(1, "cat¦dog¦fish¦the¦of¦ca:*¦dog:A¦cat:BD¦f:*C")
	}
	return d.text(1, "¦¦¦¦¦!") + "(" + d.query(depth-1) + d.text(1, "&¦&¦|¦|¦<->¦<->¦<2>¦<0>") + d.query(depth-1) + ")"
}

func (d searchDraws) vector() (text string) {
	for range d.IntN(12) {
		text += d.text(1, ` cat¦ 'cat'¦ 'dog'¦ 'fish'¦ 'the'¦ 'catalog'¦ 'other'¦ 'x'' ''cat'¦ 'c\at'`)
		if d.IntN(8) > 0 {
			text += fmt.Sprint(":", 1+d.IntN(8), d.text(1, "¦¦A¦b¦C"))
		}
	}
	return text
}

// storedVector returns a vector in its canonical form, which matching and ranking require.
func (d searchDraws) storedVector() string {
	return evaluate([]string{"tsvector_concat", d.vector(), ""})
}

// calls returns names of functions with their arguments.
func (d searchDraws) calls() [][]string {
	const syntax, letters = `cat¦the¦dogs¦ ¦ ¦ or ¦OR¦-¦"¦'¦\¦&¦|¦!¦(¦)¦<->¦<¦2¦>¦:¦*¦A¦,`, "a¦b¦ab¦C¦é¦ ¦-"
	least := 1 + d.IntN(6)
	style := fmt.Sprintf("MinWords=%d, MaxWords=%d MaxFragments=%s", least, least+1+d.IntN(6), d.text(1, "0¦0¦1¦3¦0,HighlightAll=on¦2,ShortWord=5,StopSel=''''"))
	return [][]string{
		{"to_tsvector", "english", d.tokens()},
		{"to_tsvector", "simple", d.tokens() + d.tokens()},
		{"to_tsquery", "english", d.query(3)},
		{d.text(1, "¦plain¦phrase¦websearch_¦websearch_") + "to_tsquery", "english", d.text(8, syntax)},
		{"tsquery_not", d.text(5, syntax)},
		{"pg_querytree", d.query(3)},
		{"tsvector_concat", d.vector(), d.vector() + d.text(2, syntax)},
		{"ts_match_vq", d.storedVector(), d.query(3)},
		{d.text(1, "ts_rank¦ts_rank_cd"), d.storedVector(), d.query(2), strconv.Itoa(d.IntN(64) * d.IntN(2))},
		{"ts_headline", "english", d.prose(), d.query(2), style},
		{"pg_" + d.text(1, "¦word_¦strict_word_") + "similarity", d.text(8, letters), d.text(30, letters)},
	}
}

// evaluate returns the result of a call as PostgreSQL would print it.
func evaluate(c []string) string {
	var args []datum.Value
	for _, text := range c[1:] {
		args = append(args, datum.TextOf(text))
	}
	v, err := expr.Constant(call(c[0], args...))
	if err != nil {
		return "ERROR"
	}
	return string(pgvalue.AppendText(nil, v, &pgvalue.Type{}, time.UTC))
}

// inflected returns made-up words with the endings of many languages.
func (d searchDraws) inflected() (text string) {
	for range 40 {
		text += d.text(2, "nation¦gener¦haus¦cant¦talo¦kitap¦bel¦книг¦ёлк¦красив¦الكتاب¦மரம்") +
			d.text(3, "¦s¦e¦en¦er¦ing¦ly¦ed¦ität¦heden¦ement¦ando¦ción¦ssa¦lar¦nak¦ului¦ami¦ами¦ость¦ات¦கள்") + d.text(1, " ¦ ¦ und ¦ de ¦ og ¦ и ")
	}
	return text
}

func TestSearchFunctionsAgreeWithPostgreSQL(t *testing.T) {
	t.Parallel()
	server := pgtest.Start(t)
	server.Connect(t).MustExec("CREATE DATABASE texts TEMPLATE template0 LC_CTYPE 'C.UTF-8'")
	oracle := pgtest.ConnectTo(t, server.URL()+" dbname=texts")
	oracle.MustExec("CREATE EXTENSION pg_trgm; CREATE EXTENSION pgcrypto; SET client_min_messages = error")
	d := searchDraws{seed.Rand(t)}
	calls := [][]string{{"pg_digest", "abc", "sha384"}}
	for range seed.Count(t, 300) {
		calls = append(calls, d.calls()...)
	}
	for _, c := range textsearch.Configs {
		text := d.inflected()
		if c.Name == "finnish" { // unlike PostgreSQL's stemmer, the library takes foreign letters for consonants
			text = regexp.MustCompile(`[^a-zä ]+`).ReplaceAllString(text, "k")
		}
		calls = append(calls, []string{"phraseto_tsquery", c.Name, text})
	}
	for _, c := range calls {
		sql := strings.TrimPrefix(c[0], "pg_") + "(" + strings.Join([]string{"$1", "$2", "$3", "$4"}[:len(c)-1], ", ") + ")"
		if strings.HasPrefix(sql, "ts_rank") {
			sql = strings.Replace(sql, "$3", "$3::int", 1)
		}
		want := "ERROR"
		if r, err := oracle.Exec("SELECT "+sql, c[1:]...); err == nil {
			want = *r.Rows[0][0]
		}
		if got := evaluate(c); got != want {
			t.Errorf("%q\n got %s\nwant %s", c, got, want)
		}
	}
}

// Indexes and generated columns evaluate these functions at apply. Another version of the stemmers or of
// Unicode needs configurations or functions with other names.
func TestSearchResultsAreFixed(t *testing.T) {
	t.Parallel()
	d, sum := searchDraws{rand.New(rand.NewPCG(1, 2))}, sha256.New()
	for range 100 {
		for _, c := range d.calls() {
			fmt.Fprintln(sum, evaluate(c))
		}
	}
	steps := 0
	count := func(n int) bool { steps += n; return true }
	for _, c := range textsearch.Configs {
		for range 10 {
			fmt.Fprintln(sum, c.Vector(count, d.inflected()))
		}
	}
	if got, want := fmt.Sprintf("%.8x %d %s", sum.Sum(nil), steps, unicode.Version), "9bec64cacc69e91f 1520880 15.0.0"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestCraftedDocumentsAreIndexed(t *testing.T) {
	t.Parallel()
	for _, unit := range []string{"a_", "./", "<!--", "a@", "<a '"} {
		if got := evaluate([]string{"to_tsvector", strings.Repeat(unit, 30_000) + " needles"}); !strings.Contains(got, "'needl'") {
			t.Errorf("%q: %.50s", unit, got)
		}
	}
}
