// Package pgerror gives errors the message and the detail that PostgreSQL sends for them. ORMs parse
// both to find the invalid field.
package pgerror

import (
	"fmt"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/call/errorclass"
)

// completionUnknown replaces 57014, which drivers take to mean that the statement had no effect.
const completionUnknown = "40003"

// Translate returns a copy of p with PostgreSQL's message, SQLSTATE and names.
func Translate(p *problem.Error) *problem.Error {
	q := *p
	if p.Code == problem.Raised {
		return &q
	}
	q.Message = message(p)
	if strings.HasPrefix(errorclass.SQLState(p), "22") { // a data exception concerns a value, wherever it is
		q.Schema, q.Table = "", ""
	}
	if q.Table == "" { // PostgreSQL names a column only together with its table
		q.Column = ""
	}
	if q.Schema == catalog.DefaultNamespace {
		q.Schema = "public"
	}
	switch p.Reason {
	case problem.OutcomeUnknown: // the protocol has no idempotency keys
		q.State, q.Hint = completionUnknown, "check whether the write took effect before you repeat it"
	case problem.Incomplete:
		q.State = completionUnknown
	default:
	}
	return &q
}

// message does not escape quotes in names, and neither does PostgreSQL.
func message(p *problem.Error) string {
	switch p.Reason {
	case problem.DuplicateValue:
		return fmt.Sprintf(`duplicate key value violates unique constraint "%s"`, p.Constraint)
	case problem.NullValue:
		return fmt.Sprintf(`null value in column "%s" of relation "%s" violates not-null constraint`, p.Column, p.Table)
	case problem.CheckFailed:
		return fmt.Sprintf(`new row for relation "%s" violates check constraint "%s"`, p.Table, p.Constraint)
	case problem.MissingParent, problem.PartlyNull:
		return fmt.Sprintf(`insert or update on table "%s" violates foreign key constraint "%s"`, p.Table, p.Constraint)
	case problem.StillReferenced:
		return fmt.Sprintf(`update or delete on table "%s" violates foreign key constraint "%s" on table "%s"`, p.Subject, p.Constraint, p.Table)
	case problem.ExistingDuplicate:
		return fmt.Sprintf(`could not create unique index "%s"`, p.Constraint)
	case problem.ExistingNull:
		return fmt.Sprintf(`column "%s" of relation "%s" contains null values`, p.Column, p.Table)
	case problem.ExistingFailure:
		return fmt.Sprintf(`check constraint "%s" of relation "%s" is violated by some row`, p.Constraint, p.Table)
	case problem.VarcharTooLong:
		return "value too long for type character varying(" + p.Subject + ")"
	case problem.CharTooLong:
		return "value too long for type character(" + p.Subject + ")"
	default:
		return p.Message
	}
}
