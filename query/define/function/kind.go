// Package function runs the statements that define functions and procedures, and their privileges.
package function

import (
	"context"
	"slices"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/define/object"
)

var objectTypes = []pg.ObjectType{pg.ObjectType_OBJECT_FUNCTION, pg.ObjectType_OBJECT_PROCEDURE, pg.ObjectType_OBJECT_ROUTINE}

// Kind returns the statements about routines.
func Kind() object.Kind { return object.Kind{Define: define, Types: objectTypes, Find: find} }

// definer runs one statement.
type definer struct{ *object.Statement }

func define(of *object.Statement, n *pg.Node) object.Action {
	s := definer{of}
	switch {
	case n.GetCreateFunctionStmt() != nil:
		return func(ctx context.Context) error { return s.create(ctx, n.GetCreateFunctionStmt()) }
	case n.GetAlterFunctionStmt() != nil:
		return func(ctx context.Context) error { return s.alter(ctx, n.GetAlterFunctionStmt()) }
	case slices.Contains(objectTypes, n.GetGrantStmt().GetObjtype()):
		return func(ctx context.Context) error { return s.grant(ctx, n.GetGrantStmt()) }
	}
	return nil
}

func find(s *object.Statement, t pg.ObjectType, name *pg.Node) (*catalog.Object, error) {
	r, err := s.View().FindRoutine(t, name.GetObjectWithArgs())
	if err != nil {
		return nil, err
	}
	return r.Object, nil
}

func invalid(format string, args ...any) *problem.Error {
	return problem.New(problem.InvalidDefinition, format, args...).WithState("42P13")
}
