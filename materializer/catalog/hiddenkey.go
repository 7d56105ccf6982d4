package catalog

import (
	"regexp"
	"slices"
	"strings"
)

var namesKeyColumn = regexp.MustCompile(`(?i)\b` + KeyColumn + `\b`).MatchString

// UsesHiddenKey reports whether a constraint, index, view or policy may use the hidden key of t.
func (c *Catalog) UsesHiddenKey(t *Table) bool {
	s := t.Schema()
	place, ok := s.Column(KeyColumn)
	if !ok {
		return false
	}
	return slices.ContainsFunc(t.Keys, func(k *Key) bool { return k.Mentions(s, place) }) ||
		slices.ContainsFunc(t.ListedIndexes(), func(ix *Index) bool { return t.Declaration(ix).Mentions(s, place) }) ||
		slices.ContainsFunc(t.Checks, func(k Constraint) bool { return slices.Contains(k.Columns(s), KeyColumn) }) ||
		slices.ContainsFunc(textsOn(c, t), namesKeyColumn)
}

// textsOn returns the queries and the conditions of policies that may read t directly.
func textsOn(c *Catalog, t *Table) (all []string) {
	for _, v := range c.Dependents() {
		if _, uses := v.UseOf(t.QualifiedName()); uses && v.Table == nil {
			all = append(all, v.Query)
		} else if uses {
			for _, g := range v.Table.Derived.Generations() {
				all = append(all, g.Query)
			}
		}
	}
	for _, other := range c.AllTables() {
		for _, p := range c.Rights().Policies(other.ID) {
			if text := p.Using + " " + p.Check; other.ID == t.ID || strings.Contains(strings.ToLower(text), strings.ToLower(t.Name)) {
				all = append(all, text)
			}
		}
	}
	return all
}

// FormerKey returns the position of KeyColumn if t still has it after an added primary key has replaced it.
func (t *Table) FormerKey() (place int, ok bool) {
	if !t.KeyAdded {
		return 0, false
	}
	return t.Schema().Column(KeyColumn)
}

// ListedIndexes returns the indexes of t that are not Implicit.
func (t *Table) ListedIndexes() []*Index {
	return slices.DeleteFunc(slices.Clone(t.Indexes), func(ix *Index) bool { return ix.Implicit })
}
