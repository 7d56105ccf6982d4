// Package extension runs CREATE, ALTER and DROP EXTENSION. The code of all extensions is built in, so an
// installed one is only a name in a schema, and stored expressions do not depend on it.
package extension

import (
	"cmp"
	"context"
	"slices"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/query/define/cron"
	"kalamlog.dev/kalam/query/define/object"
	"kalamlog.dev/kalam/query/define/proposal"
	"kalamlog.dev/kalam/query/postgres/pgcatalog"
)

// Kind returns the statements about extensions.
func Kind() object.Kind {
	return object.Kind{Define: define, Types: []pg.ObjectType{pg.ObjectType_OBJECT_EXTENSION}, Find: find, OnChange: onChange}
}

func nothing(context.Context) error { return nil }

func define(s *object.Statement, n *pg.Node) object.Action {
	switch st, update, comment := n.GetCreateExtensionStmt(), n.GetAlterExtensionStmt(), n.GetCommentStmt(); {
	case st != nil && isImplied(s, st.Extname):
		return nothing
	case st != nil:
		return func(ctx context.Context) error {
			return s.Edit(ctx, func(d *ddl.Editor) error { return create(ctx, s, d, st) })
		}
	case update != nil:
		return func(context.Context) error { return checkUpdate(s, update) }
	case comment.GetObjtype() == pg.ObjectType_OBJECT_EXTENSION:
		if name := comment.Object.GetString_().GetSval(); slices.Contains([]string{pgcatalog.Database, pgcatalog.LanguageExtension, pgcatalog.StatementsExtension}, name) {
			return nothing
		}
	}
	return nil
}

// isImplied reports whether creating an extension succeeds without an effect. Schema dumps of earlier
// releases name kalam, and those releases let anyone create pg_stat_statements at any time.
func isImplied(s *object.Statement, name string) bool {
	return name == pgcatalog.Database ||
		name == pgcatalog.StatementsExtension && (!s.Caller.Admin || !s.Writer.Has(feature.Routines) || s.View().Installed(name) != nil)
}

func optionOf(options []*pg.Node, name string) string {
	for _, n := range options {
		if o := n.GetDefElem(); o.Defname == name {
			return o.Arg.GetString_().GetSval()
		}
	}
	return ""
}

// available returns an extension if it has a version, which may be empty.
func available(name, version string) (e pgcatalog.Extension, _ error) {
	var names []string
	for _, e := range pgcatalog.Extensions {
		switch {
		case e.Name != name:
			names = append(names, e.Name)
		case cmp.Or(version, e.Version) != e.Version:
			return e, problem.New(problem.InvalidValue, "extension %q has only version %q", name, e.Version).WithState("22023")
		default:
			return e, nil
		}
	}
	hint := cmp.Or(alternatives[name], "the extensions are "+strings.Join(names, ", "))
	return e, problem.New(problem.Unsupported, "extension %q is not available", name).WithHint("%s", hint)
}

// alternatives tells what replaces some missing extensions.
var alternatives = map[string]string{
	"hstore": "use jsonb; to_jsonb(NEW) converts a row",
}

func create(ctx context.Context, s *object.Statement, d *ddl.Editor, st *pg.CreateExtensionStmt) error {
	e, err := available(st.Extname, optionOf(st.Options, "new_version"))
	switch exists := s.View().Installed(st.Extname) != nil; {
	case exists && st.IfNotExists:
		s.Noticef("extension %q already exists, skipping", st.Extname)
		return nil
	case exists:
		return problem.New(problem.DuplicateTable, "extension %q already exists", st.Extname).WithState(proposal.DuplicateObject)
	case err != nil:
		return err
	}
	o := catalog.Object{Kind: catalog.ExtensionObject, Name: e.Name}
	if o.Namespace, err = target(s, e, optionOf(st.Options, "schema")); err != nil {
		return err
	}
	if o.Owner, err = s.Owner(); err != nil {
		return err
	}
	return s.Put(ctx, d, o, struct{}{})
}

// target returns the namespace of a new extension, if the caller may create it there.
func target(s *object.Statement, e pgcatalog.Extension, schema string) (string, error) {
	if e.Fixed || schema == "pg_catalog" {
		if !s.Caller.Admin {
			return "", problem.New(problem.Forbidden, "permission denied to create extension %q", e.Name).WithHint("only an administrator can create it in pg_catalog")
		}
		return "", nil
	}
	namespace, err := s.View().Target(schema)
	if identity.IsTemporary(namespace) {
		err = problem.New(problem.Unsupported, "an extension cannot be temporary")
	}
	return namespace, cmp.Or(err, s.MayCreateIn(s.View().Catalog, namespace))
}

func missing(name string) error { return object.Missing("extension %q does not exist", name) }

// checkUpdate runs ALTER EXTENSION UPDATE. An extension always has its latest version.
func checkUpdate(s *object.Statement, st *pg.AlterExtensionStmt) error {
	if s.View().Installed(st.Extname) == nil {
		return missing(st.Extname)
	}
	e, err := available(st.Extname, optionOf(st.Options, "new_version"))
	s.Noticef("version %q of extension %q is already installed", e.Version, e.Name)
	return err
}

func find(s *object.Statement, _ pg.ObjectType, n *pg.Node) (*catalog.Object, error) {
	name := n.GetString_().GetSval()
	if name == pgcatalog.LanguageExtension {
		return nil, problem.New(problem.Unsupported, "extension %q is a part of the server", name)
	}
	if o := s.View().Installed(name); o != nil {
		return o, nil
	}
	return nil, missing(name)
}

// onChange removes the jobs together with pg_cron, and refuses to move an extension whose schema is fixed.
func onChange(_ context.Context, s *object.Statement, d *ddl.Editor, c object.Change) error {
	if c.Old.Kind == catalog.ExtensionObject && c.Old.Name == "pg_cron" && c.New == nil {
		return cron.DropJobs(s, d, func(*catalog.Object) bool { return true })
	}
	if c.Old.Kind != catalog.ExtensionObject || c.New == nil || c.New.Namespace == c.Old.Namespace {
		return nil
	}
	if e, err := available(c.Old.Name, ""); !e.Fixed {
		return err
	}
	return problem.New(problem.Unsupported, "extension %q does not support SET SCHEMA", c.Old.Name)
}
