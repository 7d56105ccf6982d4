package forward

import (
	"slices"
	"strings"
	"sync"
	"weak"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/parse/classify"
	"kalamlog.dev/kalam/query/read/groupscope"
	"kalamlog.dev/kalam/query/routine/routinedef"
)

// outlook predicts from its words what a statement needs. A wrong prediction costs only time, except as
// routing.aside describes.
type outlook struct {
	groups  log.GroupSet // whose rows it may need; none if that is unknown
	home    log.GroupID  // in which it probably writes
	writes  bool         // it probably writes or locks
	plain   bool         // it is a write that needs a leader only for its proposal, unless it fires triggers
	dynamic bool         // it may run statements that are not in any text
	resets  bool         // it may call setval
}

// maxOutlookBytes bounds the texts in outlooks, which is emptied when it is full.
const maxOutlookBytes = 1 << 20

// outlooks caches the outlooks for one catalog. It is safe for concurrent use.
type outlooks struct {
	mu      sync.Mutex
	catalog weak.Pointer[catalog.Catalog]
	byText  map[[2]string]outlook // by the search path and the statement
	bytes   int
}

func (all *outlooks) of(cat *catalog.Catalog, c *call.Call, piece parse.Piece) outlook {
	word := piece.FirstWord()
	if parse.TransactionWord(piece) != "" || classify.IsSessionCommand(piece) && word != "lock" || word == "prepare" {
		return outlook{home: 1}
	}
	schemas := slices.Concat(c.Local.Settings.Path(c.Namespace), []string{c.Local.Settings.Schema, c.Namespace, c.Caller.Name})
	if cat.HasNamespace(c.Local.Temporary) {
		schemas = slices.Insert(schemas, 0, c.Local.Temporary)
	}
	key := [2]string{strings.Join(schemas, "\x00"), piece.Text()}
	all.mu.Lock()
	o, found := all.byText[key]
	found = found && all.catalog.Value() == cat
	all.mu.Unlock()
	if !found {
		o = (&survey{catalog: cat, schemas: schemas, seen: map[uint32]bool{}}).statement(piece)
		all.keep(cat, key, o)
	}
	return o
}

func (all *outlooks) keep(cat *catalog.Catalog, key [2]string, o outlook) {
	const overhead = 100
	size := overhead + len(key[0]) + len(key[1])
	if size > maxOutlookBytes/16 {
		return
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.bytes += size; all.catalog.Value() != cat || all.bytes > maxOutlookBytes {
		all.catalog, all.byText, all.bytes = weak.Make(cat), map[[2]string]outlook{}, size
	}
	key[1] = strings.Clone(key[1])
	all.byText[key] = o
}

// survey computes an outlook.
type survey struct {
	outlook
	catalog *catalog.Catalog
	schemas []string
	seen    map[uint32]bool // routines
}

func (s *survey) statement(piece parse.Piece) outlook {
	word, sql := piece.FirstWord(), piece.Text()
	if word == "do" || piece.IsExecuteAs() {
		sql = unquoted(sql)
	}
	if s.groups = groupscope.Named(s.catalog, sql, s.schemas); s.groups == log.AllGroups { // as for the system tables of this node
		s.groups, s.dynamic = 0, true
	}
	s.home = 1
	for g := range s.groups.All() {
		s.home = g
	}
	switch word {
	case "insert", "update", "delete", "merge":
		s.text(sql, false)
		s.target(piece)
		s.plain, s.writes = !s.writes && !piece.Locks(), true
	case "select", "values", "with", "call", "do":
		s.text(sql, word == "with" || word == "do")
		s.target(piece)
		s.writes = s.writes || piece.Locks()
	case "truncate", "lock":
		s.writes, s.plain = true, true
	}
	return s.outlook
}

// unquoted replaces the string constants of a statement with their contents.
func unquoted(sql string) string {
	var b strings.Builder
	for t := range parse.Tokens(sql) {
		b.WriteString(contentOf(t))
		b.WriteByte('\n')
	}
	return b.String()
}

// contentOf returns the text of a token, without the quotes if it is a string. It ignores backslashes.
func contentOf(t parse.Token) string {
	if t.Kind != parse.TokenString {
		return t.Text
	}
	if t.Text[0] == '$' {
		tag := t.Text[:2+strings.IndexByte(t.Text[1:], '$')]
		return strings.TrimSuffix(t.Text[len(tag):], tag)
	}
	_, inner, _ := strings.Cut(t.Text, "'")
	return strings.ReplaceAll(strings.TrimSuffix(inner, "'"), "''", "'")
}

// text looks for sequences and routines in some SQL, and also for writes if it can contain statements.
func (s *survey) text(sql string, statements bool) {
	var last [3]parse.Token // the latest first
	for t := range parse.Tokens(sql) {
		switch {
		case t.IsSymbol("(") && last[1].IsSymbol("."):
			s.routines([]string{last[2].Name()}, last[0].Name())
		case t.IsSymbol("("):
			s.routines(s.schemas, last[0].Name())
		case last[0].IsSymbol("(") && (last[1].Is("nextval") || last[1].Is("setval")):
			s.writes, s.resets = true, s.resets || last[1].Is("setval")
			s.sequence(contentOf(t))
		case !statements:
		case t.Is("execute"):
			s.writes, s.dynamic = true, true
		case t.Is("insert") || t.Is("update") || t.Is("delete") || t.Is("merge"):
			s.writes = true
		}
		last = [3]parse.Token{t, last[0], last[1]}
	}
}

func (s *survey) routines(schemas []string, name string) {
	if name == "" || !s.catalog.Objects().Any() {
		return
	}
	for _, schema := range schemas {
		for _, o := range s.catalog.Objects().Named(catalog.RoutineObject, schema, name) {
			if d, err := catalog.DefinitionOf[routinedef.Definition](o); err == nil && !s.seen[o.ID] {
				s.seen[o.ID] = true
				s.text(d.Body, true)
			}
		}
	}
}

// sequence makes the group of a sequence the home of a statement without tables.
func (s *survey) sequence(name string) {
	parts, _, _ := parse.QualifiedName(name, 0)
	if len(parts) == 0 || s.groups != 0 {
		return
	}
	schemas := s.schemas
	if len(parts) > 1 {
		schemas = parts[:len(parts)-1]
	}
	for _, schema := range slices.Backward(schemas) {
		if q := s.catalog.Sequence(schema, parts[len(parts)-1]); q != nil {
			s.home = q.Counter.Group()
		}
	}
}

// target makes the group of the table that a statement writes its home.
func (s *survey) target(piece parse.Piece) {
	verb, name := piece.WriteTarget()
	schemas := s.schemas
	if name.Namespace != "" {
		schemas = []string{name.Namespace}
	}
	for _, schema := range schemas {
		if t := s.catalog.TableNamed(schema, name.Name); t != nil {
			s.home = s.catalog.GroupOf(log.Partition{Table: t.ID})
			s.writes = s.writes || verb == "insert" && usesDefaultSequence(t, piece)
			return
		}
	}
}

// usesDefaultSequence reports whether an INSERT may leave a column to its sequence.
func usesDefaultSequence(t *catalog.Table, piece parse.Piece) bool {
	var listed []string
	for token := range parse.Tokens(piece.Text()) {
		if token.Is("values") || token.Is("select") {
			break
		}
		listed = append(listed, token.Name())
	}
	for _, c := range t.Schema().Columns {
		if c.Sequence() != "" && (!slices.Contains(listed, c.Name) || parse.Locate(piece.Text(), "default") > 0) {
			return true
		}
	}
	return false
}
