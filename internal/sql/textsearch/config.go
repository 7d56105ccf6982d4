package textsearch

import (
	"cmp"
	"embed"
	"iter"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/blevesearch/snowballstem"
	"github.com/blevesearch/snowballstem/arabic"
	"github.com/blevesearch/snowballstem/danish"
	"github.com/blevesearch/snowballstem/dutch"
	"github.com/blevesearch/snowballstem/english"
	"github.com/blevesearch/snowballstem/finnish"
	"github.com/blevesearch/snowballstem/french"
	"github.com/blevesearch/snowballstem/german"
	"github.com/blevesearch/snowballstem/hungarian"
	"github.com/blevesearch/snowballstem/irish"
	"github.com/blevesearch/snowballstem/italian"
	"github.com/blevesearch/snowballstem/norwegian"
	"github.com/blevesearch/snowballstem/portuguese"
	"github.com/blevesearch/snowballstem/romanian"
	"github.com/blevesearch/snowballstem/russian"
	"github.com/blevesearch/snowballstem/spanish"
	"github.com/blevesearch/snowballstem/swedish"
	"github.com/blevesearch/snowballstem/tamil"
	"github.com/blevesearch/snowballstem/turkish"
	"github.com/cespare/xxhash/v2"

	"kalamlog.dev/kalam/internal/problem"
)

// Config is a text search configuration: the stemmer and the stop words of a language.
type Config struct {
	Name  string
	stem  func(*snowballstem.Env) bool // nil: words stay as they are
	ascii *Config                      // if not nil, it normalizes the words that have only ASCII letters

	once   sync.Once
	stops  map[string]bool
	recent []atomic.Pointer[stemmed] // by the hash of a word
}

type stemmed struct{ word, lexeme string }

// English is the default configuration.
var English = &Config{Name: "english", stem: english.Stem}

// Configs lists all configurations. New ones are appended.
var Configs = []*Config{
	{Name: "simple"},
	English,
	{Name: "arabic", stem: arabic.Stem},
	{Name: "danish", stem: danish.Stem},
	{Name: "dutch", stem: dutch.Stem},
	{Name: "finnish", stem: finnish.Stem},
	{Name: "french", stem: french.Stem},
	{Name: "german", stem: german.Stem},
	{Name: "hungarian", stem: hungarian.Stem},
	{Name: "irish", stem: irish.Stem},
	{Name: "italian", stem: italian.Stem},
	{Name: "norwegian", stem: norwegian.Stem},
	{Name: "portuguese", stem: portuguese.Stem},
	{Name: "romanian", stem: romanian.Stem},
	{Name: "russian", stem: stemRussian, ascii: English},
	{Name: "spanish", stem: spanish.Stem},
	{Name: "swedish", stem: swedish.Stem},
	{Name: "tamil", stem: tamil.Stem},
	{Name: "turkish", stem: turkish.Stem},
}

// stemRussian has a first step that the library lacks.
func stemRussian(env *snowballstem.Env) bool {
	env.SetCurrent(strings.ReplaceAll(env.Current(), "ё", "е"))
	return russian.Stem(env)
}

//go:embed stopwords/*.txt
var stopWords embed.FS

// ConfigNamed returns the configuration with an SQL name, which may be quoted or qualified.
func ConfigNamed(sql string) (*Config, error) {
	name := strings.TrimSpace(sql)
	if schema, rest, ok := strings.Cut(name, "."); ok && identifier(schema) == "pg_catalog" {
		name = rest
	}
	name = identifier(name)
	if i := slices.IndexFunc(Configs, func(c *Config) bool { return c.Name == name }); i >= 0 {
		return Configs[i], nil
	}
	return nil, problem.New(problem.InvalidValue, "text search configuration %q does not exist", problem.Shorten(name)).
		WithState("42704").WithHint("pg_ts_config lists the configurations")
}

// String returns the name of c.
func (c *Config) String() string { return c.Name }

// OID identifies c in the catalog.
func (c *Config) OID() uint32 {
	const simple, beforeLanguages = 3748, 13150
	if i := slices.Index(Configs, c); i > 0 {
		return beforeLanguages + uint32(i)
	}
	return simple
}

func identifier(sql string) string {
	if len(sql) > 2 && sql[0] == '"' && sql[len(sql)-1] == '"' {
		return sql[1 : len(sql)-1]
	}
	return strings.ToLower(sql)
}

const (
	maxStemmed  = 1000 // bytes of a word
	recentWords = 1 << 14
	maxRecent   = 32 // bytes of a word that is remembered
)

func (c *Config) load() {
	list, _ := stopWords.ReadFile("stopwords/" + c.Name + ".txt") // some languages have none
	c.stops, c.recent = map[string]bool{}, make([]atomic.Pointer[stemmed], recentWords)
	for w := range strings.FieldsSeq(string(list)) {
		c.stops[w] = true
	}
}

// Lexize returns the lexeme of a word, or "" for a stop word.
func (c *Config) Lexize(w string) string {
	if c.stem == nil || len(w) > maxStemmed {
		return strings.ToLower(w)
	}
	c.once.Do(c.load)
	slot := &c.recent[xxhash.Sum64String(w)%recentWords]
	if s := slot.Load(); s != nil && s.word == w {
		return s.lexeme
	}
	s := &stemmed{word: strings.Clone(w)}
	if lower := strings.ToLower(s.word); !c.stops[lower] {
		env := snowballstem.NewEnv(lower)
		c.stem(env)
		s.lexeme = cmp.Or(env.Current(), lower)
	}
	if len(w) <= maxRecent {
		slot.Store(s)
	}
	return s.lexeme
}

// lexeme returns "" for a token that is ignored.
func (c *Config) lexeme(t token) string {
	switch {
	case t.kind == asciiWord && c.ascii != nil:
		return c.ascii.Lexize(t.text)
	case t.kind <= word:
		return c.Lexize(t.text)
	case t.isIndexed():
		return strings.ToLower(t.text)
	}
	return ""
}

// lexemes yields a lexeme, or "" for a stop word, for each position of a document.
func (c *Config) lexemes(text string, m Meter) iter.Seq[string] {
	return func(yield func(string) bool) {
		for t := range tokens(text, m) {
			if t.isIndexed() && !yield(c.lexeme(t)) {
				return
			}
		}
	}
}

// Vector returns the lexemes of some texts. No phrase spans two of them.
func (c *Config) Vector(m Meter, texts ...string) (v Vector) {
	places, at := map[string]int{}, 0
	for _, text := range texts {
		gap := 0
		for lexeme := range c.lexemes(text, m) {
			at++
			if lexeme == "" || len(lexeme) > maxLexeme {
				continue
			}
			i, ok := places[lexeme]
			if !ok {
				i, places[lexeme], v = len(v), len(v), append(v, Lexeme{Text: lexeme})
			}
			v[i].add(Position{At: uint16(min(at, maxPosition))}, maxPositions-1)
			gap = 1
		}
		at += gap
	}
	slices.SortFunc(v, compareLexemes)
	return v
}
