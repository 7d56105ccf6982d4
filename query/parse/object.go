package parse

import (
	"slices"
	"strings"
)

// Postgres is a statement for which Piece.IsPostgres is true. Only its syntax has been checked.
type Postgres struct{}

func (Postgres) statement() {}

// The statements that begin with one of postgresCommands, or define one of postgresNouns, have
// PostgreSQL's syntax and meaning in both dialects.
var (
	postgresCommands = []string{"do", "call", "listen", "unlisten", "notify"}
	routineNouns     = []string{"function", "procedure", "routine"}
	postgresNouns    = append([]string{"trigger", "domain", "extension"}, routineNouns...)
)

// IsPostgres reports whether a statement is in PostgreSQL's dialect, whatever that of its request.
func (p Piece) IsPostgres() bool { return p.tokens.isPostgres() }

// DefinesExpression reports whether a statement defines a policy or an index, or begins by adding a
// check or a default to a table. It is false if the expression is the stored form of a translation.
func (p Piece) DefinesExpression() bool {
	rest := p.tokens.defined()
	rest.skip("unique")
	switch noun := rest.next(); {
	case !noun.Is("policy") && !noun.Is("index") && !noun.Is("table"), strings.Contains(p.text, SourceFunction+"("), strings.Contains(p.text, "/* PostgreSQL"):
		return false
	case !noun.Is("table"):
		return true
	}
	rest = rest[len(rest.qualifiedName()):]
	verb := rest.next()
	if verb.Is("alter") || rest.peek().Is("constraint") {
		rest.skip("column", "constraint")
		rest.next()
	}
	return verb.Is("add") && rest.next().Is("check") || verb.Is("alter") && rest.next().Is("set") && rest.next().Is("default")
}

// MayDefineObject reports whether a statement may create, alter or drop a catalog.Object.
func (p Piece) MayDefineObject() bool {
	return p.tokens.defined().peek().Is("type") || p.tokens.definesPostgresObject()
}

func (ts tokens) isPostgres() bool {
	return slices.ContainsFunc(postgresCommands, ts.peek().Is) || ts.definesPostgresObject() || ts.callsCron()
}

// callsCron reports whether a statement begins with SELECT and a function of the schema cron.
func (ts tokens) callsCron() bool {
	return len(ts) > 4 && ts[0].Is("select") && ts[1].Is("cron") && ts[2].IsSymbol(".") && ts[4].IsSymbol("(") &&
		slices.ContainsFunc([]string{"schedule", "schedule_in_database", "unschedule", "alter_job"}, ts[3].Is)
}

func (ts tokens) definesPostgresObject() bool {
	rest := ts.defined()
	switch noun := rest.next(); {
	case ts.definesProfile(), noun.Is("owned"), ts.peek().Is("reassign"):
		return true
	case ts.peek().Is("grant"), ts.peek().Is("revoke"):
		return ts.granted().namesRoutines()
	case ts.movesRelation():
		return true
	case noun.Is("table"):
		return ts.peek().Is("alter") && rest.switchesTriggers()
	case noun.Is("schema"):
		return ts.peek().Is("comment")
	case !noun.Is("type"):
		return slices.ContainsFunc(postgresNouns, noun.Is)
	}
	rest = rest[len(rest.qualifiedName()):]
	verb := rest.next()
	return !ts.peek().Is("drop") && !verb.Is("owner") && !rest.peek().Is("enum") && (!verb.Is("add") || !rest.peek().Is("value")) // enums have those
}

// movesRelation reports whether a statement is ALTER ... SET SCHEMA for a table, a view or a sequence.
func (ts tokens) movesRelation() bool {
	n := len(ts)
	return n > 5 && ts[0].Is("alter") && ts[n-3].Is("set") && ts[n-2].Is("schema") &&
		slices.ContainsFunc([]string{"table", "view", "materialized", "sequence"}, ts[1].Is)
}

// switchesTriggers reports whether the tokens of ALTER TABLE have ENABLE or DISABLE TRIGGER.
func (ts tokens) switchesTriggers() bool {
	for len(ts) > 0 {
		if t := ts.next(); t.Is("enable") || t.Is("disable") {
			ts.skip("replica", "always")
			return ts.peek().Is("trigger")
		}
	}
	return false
}

// defined returns the tokens of CREATE, ALTER, DROP or COMMENT from the kind of the object on.
func (ts tokens) defined() tokens {
	if first := ts.next(); !first.Is("create") && !first.Is("alter") && !first.Is("drop") && !first.Is("comment") {
		return nil
	}
	ts.skip("or", "replace", "on")
	if len(ts) > 1 && ts[0].Is("constraint") && ts[1].Is("trigger") {
		ts.next()
	}
	return ts
}

// namesRoutines reports whether the tokens after ON in a GRANT name routines.
func (ts tokens) namesRoutines() bool {
	all := ts.peek().Is("all")
	ts.skip("all")
	noun := ts.next()
	return slices.ContainsFunc(routineNouns, func(n string) bool { return noun.Is(n) && ts.peek().Name() != "" || all && noun.Is(n+"s") })
}

func (ts tokens) createsRoutine() bool {
	return ts.peek().Is("create") && slices.ContainsFunc(routineNouns, ts.defined().peek().Is)
}

// InRoutineBody reports whether the beginning of a statement ends between BEGIN ATOMIC and END.
func InRoutineBody(text string) bool { return scan(text).inAtomicBody() }

// inAtomicBody reports whether a semicolon after the tokens belongs to the body of a routine.
func (ts tokens) inAtomicBody() bool {
	if !ts.createsRoutine() {
		return false
	}
	last := len(ts) - 1
	if ts[last].Is("end") && (ts[last-1].IsSymbol(";") || ts[last-2].Is("begin")) {
		return false
	}
	for i := last; i > 0; i-- {
		if ts[i].IsSymbol(";") || ts[i].Is("atomic") && ts[i-1].Is("begin") {
			return true
		}
	}
	return false
}
