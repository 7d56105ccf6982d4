package define

import (
	"cmp"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/validate"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/parse"
)

// reference makes k a foreign key of t, and puts its parts in the order of the referenced key.
func (s *statement) reference(c *catalog.Catalog, t *catalog.Table, k *catalog.Key, st *parse.Reference) error {
	parent, err := s.referencedTable(c, t, st.Table)
	if err != nil {
		return call.At(err, st.Table.Position)
	}
	target, order, err := referencedKey(parent, st.Columns)
	if err != nil {
		return err
	}
	if len(order) != len(k.Parts) {
		return problem.New(problem.InvalidForeignKey, "foreign key %q has %d columns and references %d", k.Name, len(k.Parts), len(order))
	}
	k.References = &catalog.Reference{
		Key: target.ID, Order: order, MatchFull: st.MatchFull, OnDelete: catalog.Action(st.OnDelete), OnUpdate: catalog.Action(st.OnUpdate),
	}
	if parent != t {
		k.References.Table = parent.ID
	}
	// Only the user column of a user table is not declared.
	parts := slices.Repeat([]catalog.KeyPart{{Column: t.Schema().Columns[0].ID}}, len(target.Parts))
	for i, place := range order {
		parts[place] = catalog.KeyPart{Column: k.Parts[i].Column}
	}
	k.Parts = parts
	return cmp.Or(checkReferenceTypes(t, k, catalog.TableKey{Table: parent, Key: target}), resolveActions(t, k, st.Sets))
}

func checkReferenceTypes(t *catalog.Table, k *catalog.Key, target catalog.TableKey) error {
	for _, i := range k.References.Order {
		from, to := t.ColumnOf(k.Parts[i]), target.Table.ColumnOf(target.Key.Parts[i])
		if to.Type.IgnoresCase() {
			return problem.New(problem.Unsupported, "a foreign key cannot reference the citext column %q", to.Name)
		}
		if !validate.KeepsKeys(from.Type, to.Type) && !validate.KeepsKeys(to.Type, from.Type) {
			return problem.New(problem.TypeMismatch, "column %q of type %s cannot reference column %q of type %s", from.Name, from.Type, to.Name, to.Type)
		}
	}
	return nil
}

// referencedTable resolves the parent of t. The caller must own it, because a foreign key reveals its
// values and blocks its deletions.
func (s *statement) referencedTable(c *catalog.Catalog, t *catalog.Table, name parse.TableName) (*catalog.Table, error) {
	if s.NamespaceOf(name) == t.Namespace && name.Name == t.Name {
		return t, nil
	}
	parent, err := s.Known(c, name)
	if err == nil {
		err = cmp.Or(validate.Keyable(parent), authorize.For(c, s.Caller).RequireOwner(parent.Object()))
	}
	if err == nil && identity.IsTemporary(parent.Namespace) != identity.IsTemporary(t.Namespace) {
		err = problem.New(problem.InvalidDefinition, "a foreign key cannot connect a temporary and a permanent table")
	}
	if err == nil && parent.Kind == catalog.User && t.Kind != catalog.User {
		err = problem.New(problem.InvalidForeignKey, "only a user table can reference the user table %s", parent.QualifiedName())
	}
	return parent, err
}

// referencedKey returns the unique key with some columns, and their positions in it.
func referencedKey(parent *catalog.Table, columns []string) (*catalog.Key, []int, error) {
	ids, err := columnIDs(parent, columns)
	if err != nil {
		return nil, nil, err
	}
	for _, k := range parent.DeclaredKeys() {
		if len(ids) == 0 && k.IsPrimary() && k.IsStrict() {
			return k, parent.ShownParts(k), nil
		}
		var order []int
		for _, id := range ids {
			order = append(order, slices.IndexFunc(k.Parts, isColumn(id)))
		}
		if k.IsStrict() && k.HasOnlyColumns() && slices.Equal(slices.Sorted(slices.Values(order)), parent.ShownParts(k)) {
			return k, order, nil
		}
	}
	return nil, nil, problem.New(problem.InvalidForeignKey, "%s has no primary key or unique constraint on the referenced columns", parent.QualifiedName()).
		WithHint("a deferrable constraint or a partial index cannot be referenced")
}

func columnIDs(t *catalog.Table, names []string) (ids []uint32, err error) {
	for _, name := range names {
		place, ok := t.Schema().Column(name)
		if !ok {
			return nil, call.UnknownColumn(t.Schema().Fields(), name, 0)
		}
		ids = append(ids, t.Schema().Columns[place].ID)
	}
	return ids, nil
}

// resolveActions checks the columns that the actions of k set.
func resolveActions(t *catalog.Table, k *catalog.Key, sets []string) (err error) {
	r := k.References
	if r.Sets, err = columnIDs(t, sets); err != nil {
		return err
	}
	for i, id := range r.Sets {
		if !slices.ContainsFunc(k.Parts, isColumn(id)) {
			return problem.New(problem.InvalidForeignKey, "column %q is not part of foreign key %q", sets[i], k.Name)
		}
	}
	for _, p := range k.Parts {
		if c := t.ColumnOf(p); c.Generated != nil && (r.OnUpdate.Writes() || r.OnDelete.Writes() && r.OnDelete != catalog.Cascade) {
			return problem.New(problem.SyntaxError, "a referential action cannot set the generated column %q", c.Name)
		}
		if c := t.ColumnOf(p); (r.OnDelete == catalog.SetDefault || r.OnUpdate == catalog.SetDefault) && c.Default != nil && c.Default.Func != "" {
			return problem.New(problem.Unsupported, "SET DEFAULT needs a constant default in column %q", c.Name)
		}
	}
	return nil
}
