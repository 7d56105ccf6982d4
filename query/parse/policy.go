package parse

import (
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
)

// CreatePolicy is CREATE POLICY Name ON Table [AS PERMISSIVE | RESTRICTIVE] [FOR For] [TO To, ...]
// [USING (Using)] [WITH CHECK (Check)].
type CreatePolicy struct {
	Name        string
	Table       TableName
	Restrictive bool
	For         identity.Access // one right, or all four
	To          []string        // empty: everybody
	Using       Part            // empty: none
	Check       Part            // likewise
}

// AlterPolicy is ALTER POLICY Name ON Table, followed by RENAME TO Rename or by new clauses. Clauses
// that are not given stay as they are.
type AlterPolicy struct {
	Name   string
	Table  TableName
	Rename string
	HasTo  bool
	To     []string
	Using  Part
	Check  Part
}

// DropPolicy is DROP POLICY [IF EXISTS] Name ON Table.
type DropPolicy struct {
	Name     string
	Table    TableName
	IfExists bool
}

func (CreatePolicy) statement() {}
func (AlterPolicy) statement()  {}
func (DropPolicy) statement()   {}

// policy reads what follows CREATE, ALTER or DROP and POLICY.
func (n *native) policy(word string) Statement {
	switch word {
	case "create":
		return n.createPolicy()
	case "alter":
		return n.alterPolicy()
	}
	d := DropPolicy{IfExists: n.ifExists()}
	d.Name, d.Table = n.policyName()
	n.cascade()
	return n.finish(d)
}

func (n *native) policyName() (string, TableName) {
	name := n.identifier()
	n.expect("on")
	return name, n.tableName()
}

func (n *native) createPolicy() Statement {
	p := CreatePolicy{For: identity.Select | identity.Write}
	p.Name, p.Table = n.policyName()
	if n.accept("as") {
		p.Restrictive = n.tok.Is("restrictive")
		n.expectOne("permissive", "restrictive")
	}
	if n.accept("for") {
		p.For = n.policyCommand()
	}
	if n.accept("to") {
		p.To = n.policyRoles()
	}
	p.Using, p.Check = n.policyConditions()
	return n.finish(p)
}

func (n *native) policyCommand() identity.Access {
	for word, a := range map[string]identity.Access{
		"all": identity.Select | identity.Write, "select": identity.Select, "insert": identity.Insert, "update": identity.Update, "delete": identity.Delete,
	} {
		if n.accept(word) {
			return a
		}
	}
	n.unexpected()
	return 0
}

// policyRoles reads role, ... Nothing is left of a list with PUBLIC: it stands for everybody.
func (n *native) policyRoles() []string {
	roles := commaSeparated(n, n.roleName)
	if slices.Contains(roles, "public") {
		return nil
	}
	return roles
}

// policyConditions reads [USING (condition)] [WITH CHECK (condition)].
func (n *native) policyConditions() (using, check Part) {
	if n.accept("using") {
		using = n.inBrackets()
	}
	if n.accept("with") {
		n.expect("check")
		check = n.inBrackets()
	}
	return using, check
}

// inBrackets reads what stands between parentheses, without them.
func (n *native) inBrackets() Part {
	if n.err == nil && !n.tok.IsSymbol("(") {
		n.unexpected()
	}
	p, depth := Part{Start: n.tok.End}, 0
	for n.err == nil {
		if n.tok.Kind == TokenEnd {
			n.unexpected()
			break
		}
		depth += n.tok.nesting()
		p.End = n.tok.Start
		n.advance()
		if depth == 0 {
			break
		}
	}
	if n.err == nil && p.Empty() {
		n.fail(problem.New(problem.SyntaxError, "there is nothing between the parentheses").At(CharPosition(n.text, p.Start)))
	}
	return p
}

func (n *native) alterPolicy() Statement {
	p := AlterPolicy{}
	p.Name, p.Table = n.policyName()
	if n.accept("rename") {
		n.expect("to")
		p.Rename = n.identifier()
		return n.finish(p)
	}
	if n.accept("to") {
		p.HasTo, p.To = true, n.policyRoles()
	}
	p.Using, p.Check = n.policyConditions()
	if !p.HasTo && p.Using.Empty() && p.Check.Empty() {
		return nil
	}
	return n.finish(p)
}
