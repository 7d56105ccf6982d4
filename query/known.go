package query

import (
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/parse"
)

// mayKnow returns an error if a definition is about something that the caller may not know of. It
// comes before all others, which would tell whether that exists. Statements that make something new
// ask for CREATE on its schema first.
func mayKnow(c *catalog.Catalog, st call.Statement, statement parse.Statement) error {
	if st.Caller.Admin {
		return nil
	}
	tables, schemas := subjects(statement)
	for _, t := range tables {
		namespace := st.NamespaceOf(t)
		if !authorize.For(c, st.Caller).SeesSchema(namespace) && !authorize.For(c, st.Caller).SeesName(namespace, t.Name) {
			return call.At(authorize.For(c, st.Caller).Missing(identity.Own, namespace, t.Name, nil), t.Position)
		}
	}
	for _, s := range schemas {
		if !authorize.For(c, st.Caller).SeesPartOf(s) {
			return authorize.For(c, st.Caller).RequireOnSchema(identity.Own, s)
		}
	}
	return nil
}

// subjects returns the tables, views and schemas that a definition changes or drops.
func subjects(statement parse.Statement) (tables []parse.TableName, schemas []string) {
	switch x := statement.(type) {
	case parse.DropSeveral:
		for _, one := range x.Drops {
			t, s := subjects(one)
			tables, schemas = append(tables, t...), append(schemas, s...)
		}
		return tables, schemas
	case parse.AlterTable:
		if x.Noun != "index" {
			return []parse.TableName{x.Table}, nil
		}
	case parse.DropTable:
		return []parse.TableName{x.Table}, nil
	case parse.CreateIndex:
		return []parse.TableName{x.Table}, nil
	case parse.Comment:
		if x.Noun != "index" {
			return []parse.TableName{x.Name}, nil
		}
	case parse.Rebuild:
		return []parse.TableName{x.View}, nil
	case parse.AlterView:
		return []parse.TableName{x.View}, nil
	case parse.DropView:
		return []parse.TableName{x.View}, nil
	case parse.DropSchema:
		return nil, []string{x.Name}
	case parse.CreatePolicy:
		return []parse.TableName{x.Table}, nil
	case parse.AlterPolicy:
		return []parse.TableName{x.Table}, nil
	case parse.DropPolicy:
		return []parse.TableName{x.Table}, nil
	case parse.SetOwner:
		if x.Type != nil {
			break
		}
		if x.Schema != "" {
			return nil, []string{x.Schema}
		}
		return []parse.TableName{x.Table}, nil
	case parse.DefaultPrivileges:
		return nil, x.Schemas
	case parse.Grant:
		return x.Tables, x.Schemas
	}
	return nil, nil
}

// checkTemporary keeps permanent definitions independent of temporary objects. A statement can reach
// those only by the random name of their schema.
func checkTemporary(st call.Statement, statement parse.Statement) error {
	schema := st.Caller.Login.Temporary
	if schema == "" || st.Namespace != schema && !strings.Contains(strings.ToLower(st.Text), schema) {
		return nil
	}
	var defined parse.TableName
	switch x := statement.(type) {
	case parse.CreateDerived:
		return problem.New(problem.Unsupported, "materialized views and queues cannot be or use temporary objects")
	case parse.CreateTable:
		defined = x.Table
	case parse.CreateView:
		defined = x.View
	case parse.AlterTable:
		defined = x.Table
	case parse.CreatePolicy, parse.AlterPolicy:
		tables, _ := subjects(x)
		defined = tables[0]
	default:
		return nil
	}
	if st.NamespaceOf(defined) != schema {
		return problem.New(problem.Unsupported, "the definition of %s cannot use temporary objects", defined.Name).WithHint("make it TEMPORARY too")
	}
	return nil
}
