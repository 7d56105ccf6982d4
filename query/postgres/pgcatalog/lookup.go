package pgcatalog

import (
	"slices"
	"strings"
	"sync"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/query/call/hosted"
)

// contents has the rows of a projection that were generated so far. It is safe for concurrent use.
type contents struct {
	*layout
	mu      sync.Mutex
	whole   bool
	all     [][]datum.Value // if whole
	indexed []bool          // by column: found has all its values
	found   map[match][][]datum.Value
}

// match is a value of a column.
type match struct {
	column int
	number int64
	text   string
}

func matchOf(column int, v datum.Value) match {
	if v.Kind() == datum.Text {
		return match{column: column, text: v.Str()}
	}
	return match{column: column, number: v.Int()}
}

// contentsOf returns the contents of a projection, which only the same read shares if they are live.
func (s *snapshot) contentsOf(p *hosted.Projection) *contents {
	if c := s.opened[p]; c != nil {
		return c
	}
	create := func() *contents {
		return &contents{layout: newLayout(p), indexed: make([]bool, len(p.Places)), found: map[match][][]datum.Value{}}
	}
	if s.opened == nil {
		s.opened = map[*hosted.Projection]*contents{}
	}
	if liveGenerators[p.Name] != nil {
		s.opened[p] = create()
	} else {
		s.opened[p] = s.projections.get(p.ID, create)
	}
	return s.opened[p]
}

// Table implements duck.Host. A translation quotes all column names and has no stars.
func (s *snapshot) Table(name, query string) (fields []datum.Field, _ [][]datum.Value, _ error) {
	relation := relations()[name]
	var places []int
	for i, f := range relation.Fields {
		if i == 0 || strings.Contains(query, sqlquote.Ident(f.Name)) {
			places, fields = append(places, i), append(fields, f)
		}
	}
	all, err := s.Rows(relation.Project(places))
	return fields, all, err
}

// Rows implements hosted.Source.
func (s *snapshot) Rows(p *hosted.Projection) ([][]datum.Value, error) {
	c := s.contentsOf(p)
	c.mu.Lock()
	defer c.mu.Unlock()
	err := c.complete(s)
	return c.all, err
}

// Lookup implements hosted.Source. By a key, it generates only the rows of the objects that the value
// can mean, until a join has asked for a good part of all objects.
func (s *snapshot) Lookup(p *hosted.Projection, column int, value datum.Value) ([][]datum.Value, error) {
	c, m := s.contentsOf(p), matchOf(column, value)
	c.mu.Lock()
	defer c.mu.Unlock()
	if all, ok := c.found[m]; ok || c.indexed[column] {
		return all, nil
	}
	const classesPerLookup = 8
	m.text = strings.Clone(m.text)
	key := &lookupKey{column: c.fields[column].Name, oid: uint32(m.number), name: m.text}
	if c.whole || !s.narrows(c.declaration, key) || len(c.found) > len(s.classes)/classesPerLookup {
		err := c.index(s, column)
		return c.found[m], err
	}
	all, err := c.generate(s, key)
	if err != nil {
		return nil, err
	}
	c.found[m] = slices.DeleteFunc(all, func(row []datum.Value) bool { return row[column].IsNull() || matchOf(column, row[column]) != m })
	c.charge(s, len(m.text)+bytesPerEntry+sizeOf(c.found[m]))
	return c.found[m], nil
}

// index adds all values of a column to found.
func (c *contents) index(s *snapshot, column int) error {
	if err := c.complete(s); err != nil {
		return err
	}
	for _, row := range c.all {
		if !row[column].IsNull() {
			m := matchOf(column, row[column])
			c.found[m] = append(c.found[m], row)
		}
	}
	c.indexed[column] = true
	c.charge(s, bytesPerEntry*len(c.all))
	return nil
}

func (c *contents) complete(s *snapshot) error {
	if c.whole {
		return nil
	}
	all, err := c.generate(s, nil)
	if err != nil {
		return err
	}
	c.all, c.whole = all, true
	clear(c.found)
	c.charge(s, sizeOf(all))
	return nil
}

// generate returns all rows, or with a key at least those that match it.
func (c *contents) generate(s *snapshot, key *lookupKey) ([][]datum.Value, error) {
	r := &rows{layout: c.layout, of: s.inventory, wanted: key}
	if fill := generatorOf(c.key); fill != nil {
		fill(s, r)
	}
	return r.all, r.err
}

func (c *contents) charge(s *snapshot, bytes int) {
	if liveGenerators[c.key] == nil {
		s.bytes.Add(int64(bytes))
	}
}

// bytesPerEntry estimates the memory of an entry in a map.
const bytesPerEntry = 96

func sizeOf(all [][]datum.Value) (bytes int) {
	for _, row := range all {
		for _, v := range row {
			bytes += v.Size()
		}
	}
	return bytes
}

// memo is a map that is safe for concurrent use. Its zero value is empty.
type memo[V any] struct {
	mu     sync.Mutex
	values map[string]V
}

func (m *memo[V]) load(key string) (v V, ok bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	v, ok = m.values[key]
	return v, ok
}

func (m *memo[V]) store(key string, v V) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.values == nil {
		m.values = map[string]V{}
	}
	m.values[key] = v
}

// get returns the value of a key. Concurrent callers may each compute it.
func (m *memo[V]) get(key string, compute func() V) V {
	v, ok := m.load(key)
	if !ok {
		v = compute()
		m.store(key, v)
	}
	return v
}
