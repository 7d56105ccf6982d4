// Package syntax parses the body of a routine into statements whose variables are resolved.
//
// pg_query parses PL/pgSQL without a catalog. It cannot tell rows from scalars, and its tree omits
// declarations and the variable of RETURN NEXT. The declarations are therefore read here, and pg_query
// gets a text with placeholder types (stub.go). Its tree is then converted (convert.go).
package syntax

import "kalamlog.dev/kalam/internal/sql/pgvalue"

// Header is what a body needs to know of its routine.
type Header struct {
	Name   string
	Params []Param // including variables such as NEW
	// Set, Void and Procedure describe the result. Void is also true for a procedure.
	Set, Void, Procedure bool
}

// Param is a variable that exists before the body begins.
type Param struct {
	Names   []string // such as its name and $1
	Type    pgvalue.Type
	In, Out bool
}

// Types resolves the types of declarations.
type Types interface {
	// Named returns the type that a text such as "varchar(5)[]" stands for.
	Named(text string) (pgvalue.Type, error)
	// Row returns the row type of a relation. schema may be empty.
	Row(schema, name string) (pgvalue.Type, error)
}

// Function is a parsed body. It is immutable.
type Function struct {
	Header
	Variables       []*Variable
	Inputs, Outputs []*Variable
	Found           *Variable // nil in an SQL function
	Body            []Statement
	Conflict        string // the option variable_conflict
}

// Variable is a declared or implicit variable.
type Variable struct {
	Slot              int // its place in Function.Variables
	Name              string
	Type              pgvalue.Type // the zero Type accepts any value
	Constant, NotNull bool
	Line              int
	Default           *SQL
	Cursor            *Cursor // of a bound cursor
}

// Cursor is the declaration of a bound cursor.
type Cursor struct {
	Query    *SQL
	Args     []Target
	NoScroll bool
}

// SQL is an embedded statement. An expression is a SELECT.
type SQL struct {
	Text  string
	Scope *Scope
	Path  []string // of an expression that is only a name
}

// Target is a variable, or a part of one, that is assigned.
type Target struct {
	*Variable
	Steps []Step
}

// Step selects a field, an element or a slice.
type Step struct {
	Field  string
	Index  *SQL
	Bounds []*SQL // of a slice; each may be nil
}

// Source is a static statement, or the expression and parameters of EXECUTE.
type Source struct {
	Static, Dynamic *SQL
	Using           []*SQL
}

// Statement is an action with its place in the body.
type Statement struct {
	Line   int
	Name   string // as in the context of an error
	Action any    // a pointer to one of the following types
}

// The actions of statements. Optional parts are nil or empty.
type (
	// Block is DECLARE ... BEGIN ... EXCEPTION ... END.
	Block struct {
		Label          string
		Variables      []*Variable
		Body           []Statement
		Handlers       []Handler
		State, Message *Variable // SQLSTATE and SQLERRM
	}
	// Assign is an assignment.
	Assign struct {
		Target Target
		Value  *SQL
	}
	// Append is an Assign that adds to the end of its own array.
	Append struct {
		*Assign
		Tail    *SQL
		General string // the query that computes the value from the array $1 and the tail $2
	}
	// Choice is IF or CASE.
	Choice struct {
		Operand  *Assign // of a simple CASE
		Branches []Branch
		Else     []Statement
		Required bool // a branch must match
	}
	// Loop is LOOP or WHILE, and a part of the other loops.
	Loop struct {
		Label string
		While *SQL
		Body  []Statement
	}
	// ForRange is FOR over integers.
	ForRange struct {
		Loop
		Variable     *Variable
		From, To, By *SQL
		Reverse      bool
	}
	// ForRows is FOR over a statement, or over a bound cursor.
	ForRows struct {
		Loop
		Into   []Target
		Source Source
		Cursor *Open
	}
	// ForEach is FOREACH.
	ForEach struct {
		Loop
		Into  []Target
		Slice int
		Array *SQL
	}
	// Exit is EXIT or CONTINUE.
	Exit struct {
		Continue bool
		Label    string
		When     *SQL
	}
	// Return is RETURN or RETURN NEXT.
	Return struct {
		Next  bool
		Value *SQL
	}
	// ReturnQuery is RETURN QUERY.
	ReturnQuery struct{ Source }
	// Result is the last statement of an SQL function.
	Result struct{ Source }
	// Execute is an SQL statement, PERFORM or EXECUTE.
	Execute struct {
		Source
		Into             []Target
		Strict, Discards bool
	}
	// Call is CALL or DO.
	Call struct{ Source }
	// Raise is RAISE.
	Raise struct {
		Level, Condition string
		Format           *string
		Args             []*SQL
		Options          []Option
	}
	// Assert is ASSERT.
	Assert struct{ Condition, Message *SQL }
	// Diagnostics is GET DIAGNOSTICS.
	Diagnostics struct {
		Stacked bool
		Items   []string
		Into    []Target
	}
	// Open is OPEN.
	Open struct {
		Cursor   *Variable
		Args     *SQL
		Source   Source
		NoScroll bool
	}
	// Fetch is FETCH, or MOVE if it has no targets.
	Fetch struct {
		Cursor    *Variable
		Direction int // FORWARD, BACKWARD, ABSOLUTE or RELATIVE, from 0
		Count     int64
		CountBy   *SQL
		Into      []Target
	}
	// Close is CLOSE.
	Close struct{ Cursor *Variable }
	// Finish is COMMIT or ROLLBACK.
	Finish struct{ Commit, Chain bool }
)

// Handler is a WHEN clause of EXCEPTION. A condition is a name or an SQLSTATE.
type Handler struct {
	Conditions []string
	Body       []Statement
}

// Branch is a branch of a Choice.
type Branch struct {
	When *SQL
	Body []Statement
}

// Option is an item of RAISE ... USING.
type Option struct {
	Name  string // in upper case
	Value *SQL
}
