package define

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/write"
)

// maxComment limits a comment, because every change of a definition rewrites all its comments.
const maxComment = 4 << 10

// Comment runs COMMENT ON.
func (e *Engine) Comment(ctx context.Context, of call.Statement, once write.Once, st parse.Comment) (result.Summary, error) {
	s := e.begin(of, once)
	if len(st.Text) > maxComment {
		return result.Summary{}, problem.New(problem.OutOfRange, "a comment can have at most %d bytes", maxComment)
	}
	if err := s.Writer.Require(ctx, feature.Transactions, "COMMENT ON"); err != nil {
		return result.Summary{}, err
	}
	if st.Noun == "policy" {
		return e.Security(of, once).CommentOnPolicy(ctx, st)
	}
	return s.Edit(s.admitWriters(ctx), func(d *ddl.Editor) error { return call.At(s.comment(ctx, d, st), st.Name.Position) })
}

func (s *statement) comment(ctx context.Context, d *ddl.Editor, st parse.Comment) error {
	c, namespace := d.Catalog, s.NamespaceOf(st.Name)
	switch v := c.StoredView(namespace, st.Name.Name); {
	case st.Noun == "sequence":
		old, err := s.OwnSequence(c, st.Name)
		if err != nil {
			return err
		}
		q := *old
		q.Comment = st.Text
		return d.PutSequence(q)
	case st.Noun == "index":
		t := c.IndexedTable(namespace, st.Name.Name)
		if t == nil || t.Index(st.Name.Name) == nil && t.KeyNamed(st.Name.Name) == nil && t.PrimaryKeyName() != st.Name.Name ||
			!authorize.For(c, s.Caller).Sees(t) {
			return problem.New(problem.UnknownTable, "index %q does not exist in schema %q", st.Name.Name, namespace)
		}
		st.Part, st.Name.Name = st.Name.Name, t.Name
	case v != nil && st.Noun == "view":
		next := *v
		next.Comment = st.Text
		return cmp.Or(authorize.For(c, s.Caller).RequireOwner(v.Object()), d.CreateView(&next, true, v.Created).Apply())
	case v != nil:
		return problem.New(problem.Unsupported, "%s is a view, which only accepts COMMENT ON VIEW", st.Name)
	}
	t, err := s.OwnTable(c, st.Name)
	switch {
	case err != nil:
	case namesStoredKey(t, st):
		t = t.Copy()
		t.KeyComment, err = st.Text, s.Writer.Require(ctx, feature.Recovery, "a comment on a primary key")
	default:
		t, err = withComment(t, st)
	}
	if err != nil {
		return err
	}
	return d.ReplaceTable(t, s.Now).Apply()
}

// namesStoredKey reports whether st is about the primary key by which the rows of t are stored.
func namesStoredKey(t *catalog.Table, st parse.Comment) bool {
	_, noCheck := ddl.Alter(t).FindCheck(st.Part)
	return t.HasStoredPrimaryKey() && st.Part == t.PrimaryKeyName() && t.KeyNamed(st.Part) == nil &&
		(st.Noun == "constraint" && noCheck != nil || st.Noun == "index" && t.Index(st.Part) == nil)
}

// withComment returns t with a comment on itself or on one of its parts.
func withComment(old *catalog.Table, st parse.Comment) (*catalog.Table, error) {
	a := ddl.Alter(old)
	t, id := a.Table(), uint32(0)
	if k := t.KeyNamed(st.Part); k != nil && st.Noun != "column" {
		next := *k
		next.Comment = st.Text
		a.PutKey(next)
		return a.Table(), nil
	}
	switch st.Noun {
	case "constraint":
		k, err := a.FindCheck(st.Part)
		if err == nil {
			k.Comment = st.Text
		}
		return a.Table(), err
	case "index":
		i := slices.IndexFunc(t.Indexes, func(ix *catalog.Index) bool { return ix.Name == st.Part })
		t.Indexes = slices.Clone(t.Indexes)
		t.Indexes[i] = new(*t.Indexes[i])
		t.Indexes[i].Comment = st.Text
		return t, nil
	case "column":
		c, _, err := visibleColumn(t.Schema(), st.Part)
		if err != nil {
			return nil, err
		}
		id = c.ID
	case "table", t.Noun():
	default:
		if !t.IsQueue() || st.Noun != "materialized view" { // as which pg_class lists it
			return nil, problem.New(problem.Unsupported, "%s is a %s, not a %s", st.Name, t.Noun(), st.Noun)
		}
	}
	t.Comments = map[uint32]string{}
	maps.Copy(t.Comments, old.Comments)
	t.Comments[id] = st.Text
	maps.DeleteFunc(t.Comments, func(id uint32, text string) bool { return text == "" || id != 0 && t.Schema().ColumnByID(id) < 0 })
	return t, nil
}
