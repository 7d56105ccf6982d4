package parse

import "kalamlog.dev/kalam/internal/problem"

// createView reads [OR REPLACE] VIEW [IF NOT EXISTS] name [(columns)] AS query.
func (n *native) createView() Statement {
	v := CreateView{}
	if n.accept("or") {
		n.expect("replace")
		v.Replace = true
	}
	if n.err == nil && !n.tok.Is("view") {
		n.fail(problem.New(problem.Unsupported, "temporary and recursive views are not supported").
			At(n.position()).WithHint("a plain view is worked out each time it is read"))
		return nil
	}
	n.expect("view")
	v.IfNotExists = n.ifNotExists()
	v.View = n.tableName()
	if n.tok.IsSymbol("(") {
		v.Columns = n.nameList()
	}
	if n.err == nil && n.tok.Is("with") {
		n.fail(problem.New(problem.Unsupported, "options of a view, such as security_invoker and security_barrier, are not supported").
			At(n.position()).
			WithHint("leave out WITH (...): a view reads with the grants of its owner, and applies the row policies of both its owner and its reader"))
		return nil
	}
	n.expect("as")
	if n.err != nil || n.tok.Kind == TokenEnd {
		return nil
	}
	v.Query = parseSelect(n.rest())
	return v
}
