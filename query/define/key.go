package define

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/validate"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/define/proposal"
	"kalamlog.dev/kalam/query/describe/dump"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/policy"
	"kalamlog.dev/kalam/query/write"
)

// withKeys returns def with the keys of CREATE TABLE.
func (s *statement) withKeys(ctx context.Context, c *catalog.Catalog, def *catalog.Table, st parse.CreateTable) (*catalog.Table, error) {
	if s.Translated && st.KeyName == "" && len(st.Key) > 0 { // a renamed table keeps the name of its key
		for i := 1; c.IndexedTable(def.Namespace, cmp.Or(st.KeyName, def.PrimaryKeyName())) != nil; i++ {
			st.KeyName = defaultKeyName(def, parse.Key{}, "pkey", i)
		}
	}
	if len(st.Keys) == 0 && st.KeyName == "" {
		return def, nil
	}
	if err := s.MayCreateIn(c, def.Namespace); err != nil {
		return nil, err
	}
	if _, _, err := ddl.Edit(c).CreateTable(def, s.Now); err != nil {
		return nil, call.At(err, st.Table.Position)
	}
	a := &alteration{statement: s, Alteration: ddl.Alter(def)}
	if st.KeyName != def.PrimaryKeyName() && s.requireKeys(ctx) == nil { // earlier releases ignore the name
		a.NamePrimaryKey(st.KeyName)
	}
	err := a.addKeys(ctx, c, parse.Alteration{Keys: st.Keys})
	return a.Table(), err
}

func (s *statement) requireKeys(ctx context.Context) error {
	return s.Writer.Require(ctx, feature.Transactions, "a unique constraint or foreign key")
}

// addKeys adds the unique keys of an action, and then the foreign keys, which may reference them.
func (a *alteration) addKeys(ctx context.Context, c *catalog.Catalog, action parse.Alteration) error {
	for _, unique := range []bool{true, false} {
		for _, k := range action.Keys {
			if unique != (k.References == nil) {
				continue
			}
			if err := a.checkKey(ctx, unique); err != nil {
				return err
			}
			err := a.addKey(c, k)
			if exists := k.IsIndex && action.Lenient && problem.Is(err, problem.DuplicateTable); err != nil && !exists {
				return call.At(err, k.Position)
			}
		}
	}
	return nil
}

// checkKey returns an error if the table cannot get a unique constraint, or else a foreign key.
func (a *alteration) checkKey(ctx context.Context, unique bool) error {
	t := a.Table()
	if err := cmp.Or(a.requireKeys(ctx), validate.KeyKind(t, unique)); err != nil || t.Kind != catalog.Events {
		return err
	}
	return a.Writer.Require(ctx, feature.Safeguards, "a unique constraint of an event table")
}

func (a *alteration) addKey(c *catalog.Catalog, st parse.Key) (err error) {
	if st.Index != "" {
		return a.adoptIndex(c, st)
	}
	t := a.Table()
	k := catalog.Key{
		IsIndex: st.IsIndex, NullsEqual: st.NullsEqual, Unproven: st.NotValid,
		Deferrable: st.Deferrable, Deferred: st.Deferred, Created: a.Now, Primary: st.Primary,
	}
	if err := a.preparePrimaryKey(st); err != nil {
		return err
	}
	if k.Name, err = a.keyName(c, st); err != nil {
		return err
	}
	if err := a.resolveParts(t, &k, st); err != nil {
		return a.Locate(err)
	}
	for i, p := range k.Parts {
		if !st.IsIndex && slices.ContainsFunc(k.Parts[:i], isColumn(p.Column)) {
			return problem.New(problem.DuplicateColumn, "column %q appears twice in constraint %q", t.ColumnOf(p).Name, k.Name)
		}
	}
	if st.References == nil {
		k.Parts = write.PerUser(t, k.Parts)
	} else if err := a.reference(c, t, &k, st.References); err != nil {
		return err
	} else {
		a.matchPadding(c, t, &k)
	}
	a.putUnbuilt(k)
	return nil
}

// putUnbuilt adds a key that lacks the existing rows.
func (a *alteration) putUnbuilt(k catalog.Key) {
	if i := slices.IndexFunc(a.guards, func(g *catalog.Key) bool { return guards(*g, k) }); i >= 0 {
		k.ID = a.guards[i].ID
	}
	a.unbuilt = append(a.unbuilt, a.PutKey(k).ID)
}

// preparePrimaryKey makes the columns of a key NOT NULL if it is to become the primary key.
func (a *alteration) preparePrimaryKey(st parse.Key) (err error) {
	if !st.Primary {
		return nil
	}
	if t := a.Table(); slices.ContainsFunc(t.DeclaredKeys(), (*catalog.Key).IsPrimary) {
		return problem.New(problem.InvalidDefinition, "%s already has a primary key", t.QualifiedName())
	}
	for _, part := range st.Parts {
		column, _ := part.(expr.Column)
		err = cmp.Or(err, a.setNotNull(column.Name))
	}
	return err
}

func isColumn(id uint32) func(catalog.KeyPart) bool {
	return func(p catalog.KeyPart) bool { return p.Column == id }
}

// keyName returns the given name of a key, or the one that PostgreSQL would choose.
func (a *alteration) keyName(c *catalog.Catalog, st parse.Key) (string, error) {
	unique, suffix := st.References == nil, "fkey"
	switch {
	case st.Name != "":
		return st.Name, a.CheckKeyName(c, st.Name, unique)
	case st.Primary:
		suffix, st.Parts = "pkey", nil
	case st.IsIndex:
		suffix = "idx"
	case unique:
		suffix = "key"
	}
	for i := 0; ; i++ {
		name := defaultKeyName(a.Table(), st, suffix, i)
		if err := a.CheckKeyName(c, name, unique); !problem.Is(err, problem.DuplicateTable) && !problem.Is(err, problem.DuplicateObject) {
			return name, err
		}
	}
}

// defaultKeyName returns the name that PostgreSQL tries after n others were taken.
func defaultKeyName(t *catalog.Table, k parse.Key, suffix string, n int) string {
	var columns []string
	for i, n := range k.Parts {
		if i < len(k.Written) && k.Written[i] != "" {
			n = expr.Column{Name: k.Written[i]}
		}
		switch n := n.(type) {
		case expr.Column:
			columns = append(columns, n.Name)
		case expr.Call:
			columns = append(columns, strings.TrimPrefix(n.Name, "pg_"))
		default:
			columns = append(columns, "expr")
		}
	}
	return catalog.DefaultName(t.Name, columns, suffix+strings.TrimPrefix(strconv.Itoa(n), "0"))
}

// applyWithKeys applies any action.
func (a *alteration) applyWithKeys(ctx context.Context, c *catalog.Catalog, action parse.Alteration) (err error) {
	t := a.Table()
	k, keys := t.KeyNamed(action.Name), t.DeclaredKeys()
	if _, missing := a.FindCheck(action.Name); missing != nil && k == nil && len(keys) > 0 && keys[0].Name == action.Name {
		k = keys[0]
	}
	_, exists := a.Schema().Column(action.Name)
	switch kind := action.Kind; {
	case kind == parse.AddColumn && exists && action.Lenient:
		return nil
	case kind == parse.TuneStorage:
		return a.tune(action)
	case repeatsRequiredKey(t, action):
		if name := action.Keys[0].Name; name != "" && name != t.PrimaryKeyName() {
			return a.changeKey(ctx, c, *keys[0], parse.Alteration{Kind: parse.RenameConstraint, To: name})
		}
		return nil
	case kind == parse.AlterConstraint:
		return a.setDeferrable(k, action)
	case k != nil && !k.IsIndex && (kind == parse.DropConstraint || kind == parse.RenameConstraint || kind == parse.ValidateConstraint):
		err = a.changeKey(ctx, c, *k, action)
	case kind != parse.AddKey:
		err = a.generated.alter(ctx, a, action)
	}
	if err == nil {
		err = a.dropReferrers(c, action.Cascade)
	}
	if err != nil {
		return err
	}
	a.SyncPrimaryIndex(false)
	return a.addKeys(ctx, c, action)
}

// repeatsRequiredKey reports whether an action adds the primary key that t has got from dump.KeyOption.
func repeatsRequiredKey(t *catalog.Table, action parse.Alteration) bool {
	if action.Kind != parse.AddKey || len(action.Keys) != 1 {
		return false
	}
	k := action.Keys[0]
	return k.Primary && !k.Deferrable && len(k.Parts) > 0 && slices.EqualFunc(k.Parts, dump.RequiredKey(t), func(n expr.Node, name string) bool {
		column, _ := n.(expr.Column)
		return column.Name == name
	})
}

// setDeferrable applies ALTER CONSTRAINT to k, which is nil if no key has the name.
func (a *alteration) setDeferrable(k *catalog.Key, action parse.Alteration) error {
	if _, err := a.FindCheck(action.Name); err != nil && k == nil {
		return err
	}
	if k == nil || k.IsUnique() {
		return problem.New(problem.Unsupported, "constraint %q is not a foreign key", action.Name).WithState(proposal.WrongObjectType)
	}
	k = a.PutKey(*k)
	k.Deferrable, k.Deferred = action.Keys[0].Deferrable, action.Keys[0].Deferred
	return nil
}

// changeKey drops, renames or validates a constraint, which may be the primary key.
func (a *alteration) changeKey(ctx context.Context, c *catalog.Catalog, k catalog.Key, action parse.Alteration) (err error) {
	switch {
	case action.Kind == parse.RenameConstraint:
		err = cmp.Or(a.requireKeys(ctx), a.CheckKeyName(c, action.To, k.IsUnique()))
		if k.Name = action.To; k.ID == 0 {
			a.NamePrimaryKey(k.Name)
		} else {
			a.PutKey(k)
		}
	case action.Kind == parse.DropConstraint && k.ID == 0:
		err = problem.New(problem.Unsupported, "the primary key cannot be dropped")
	case action.Kind == parse.DropConstraint:
		a.DropKeys(func(o *catalog.Key) bool { return o.ID == k.ID })
		err = policy.CheckKeys(c, a.Table())
	case k.Unproven:
		k.Unproven = false
		a.unbuilt = append(a.unbuilt, a.PutKey(k).ID)
	}
	return err
}

// dropReferrers drops the foreign keys whose unique key the last action has dropped.
func (a *alteration) dropReferrers(c *catalog.Catalog, cascade bool) error {
	t, known := a.Table(), len(a.orphans)
	for _, r := range c.OtherReferrers(t.ID) {
		if t.KeyByID(r.Key.References.Key) == nil && !slices.Contains(a.orphans, r) {
			a.orphans = append(a.orphans, r)
		}
	}
	lost := slices.Clone(a.orphans[known:])
	for _, k := range t.Keys {
		if !k.IsUnique() && c.Target(t, k).Key == nil {
			lost = append(lost, catalog.TableKey{Table: t, Key: k})
			a.DropKeys(func(o *catalog.Key) bool { return o == k })
		}
	}
	if cascade {
		return nil
	}
	return ddl.Edit(c).DropForeignKeys(lost, false).Err()
}

// dropUniqueIndex returns the mutations of DROP INDEX for a key of t.
func (s *statement) dropUniqueIndex(c *catalog.Catalog, t *catalog.Table, st parse.DropIndex) ([]mutation.Mutation, error) {
	if err := authorize.For(c, s.Caller).RequireOwner(t.Object()); err != nil {
		return nil, err
	}
	k, a := t.KeyNamed(st.Index.Name), &alteration{statement: s, Alteration: ddl.Alter(t)}
	if !k.IsIndex {
		return nil, problem.New(problem.DependentObjects, "%q is a constraint of %s", k.Name, t.QualifiedName()).WithHint("use ALTER TABLE ... DROP CONSTRAINT")
	}
	a.DropKeys(func(o *catalog.Key) bool { return o == k })
	if err := cmp.Or(a.dropReferrers(c, st.Cascade), policy.CheckKeys(c, a.Table())); err != nil {
		return nil, err
	}
	return a.replace(c).Result()
}

// replace plans the replacement of the table, after dropping the foreign keys that lose their target.
func (a *alteration) replace(c *catalog.Catalog) *ddl.Editor {
	return ddl.Edit(c).DropForeignKeys(a.orphans, true).ReplaceTable(a.Table(), a.Now)
}
