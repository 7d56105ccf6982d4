package parse

// Show is SHOW What [FROM Namespace] if What is "tables" or "schemas". If it is "indexes", "stats"
// "policies" or "schema history", Show is SHOW INDEXES FROM, SHOW STATS FOR TABLE, SHOW POLICIES FROM
// or SHOW SCHEMA HISTORY FOR Table. If it is "users", "roles" or "grants", Show is SHOW USERS, SHOW
// ROLES or SHOW GRANTS [FOR Role]. "consumer groups" and "dropped" have no arguments.
type Show struct {
	What, Namespace string
	Table           TableName
	Role            string
}

// ShowCreate is SHOW CREATE Noun Name. Noun is in lower case; "all" has no Name.
type ShowCreate struct {
	Noun string
	Name TableName
}

// Describe is DESCRIBE Table.
type Describe struct{ Table TableName }

func (Show) statement()       {}
func (ShowCreate) statement() {}
func (Describe) statement()   {}

// show reads what follows SHOW.
func (n *native) show() Statement {
	s := Show{}
	switch {
	case n.accept("tables"):
		s.What = "tables"
	case n.accept("indexes"), n.accept("indices"), n.accept("index"), n.accept("keys"):
		n.expectOne("from", "in", "on")
		return n.finish(Show{What: "indexes", Table: n.tableName()})
	case n.accept("policies"):
		n.expectOne("from", "in", "on")
		return n.finish(Show{What: "policies", Table: n.tableName()})
	case n.accept("columns"):
		n.expectOne("in", "from")
		return n.finish(Describe{Table: n.tableName()})
	case n.accept("stats"):
		n.expect("for")
		n.accept("table")
		return n.finish(Show{What: "stats", Table: n.tableName()})
	case n.accept("schema"):
		n.expect("history")
		n.expectOne("for", "from", "of")
		return n.finish(Show{What: "schema history", Table: n.tableName()})
	case n.accept("create"):
		return n.finish(n.showCreate())
	case n.accept("consumer"):
		n.expect("groups")
		return n.finish(Show{What: "consumer groups"})
	case n.accept("dropped"):
		return n.finish(Show{What: "dropped"})
	case n.accept("users"):
		return n.finish(Show{What: "users"})
	case n.accept("roles"):
		return n.finish(Show{What: "roles"})
	case n.accept("grants"):
		if s.What = "grants"; n.accept("for") {
			s.Role = n.roleName()
		}
		return n.finish(s)
	case n.accept("schemas"), n.accept("namespaces"), n.accept("databases"):
		return n.finish(Show{What: "schemas"})
	default:
		return nil
	}
	if n.accept("from") || n.accept("in") {
		s.Namespace = n.identifier()
	}
	return n.finish(s)
}

func (n *native) showCreate() ShowCreate {
	noun := n.tok.Name()
	switch {
	case n.accept("all"):
		return ShowCreate{Noun: noun}
	case n.accept("topic"):
		return ShowCreate{Noun: noun, Name: n.topicName()}
	case n.accept("materialized"):
		n.expect("view")
		noun += " view"
	default:
		n.expectOne("table", "view", "queue", "index", "sequence", "function", "procedure", "domain", "type")
	}
	return ShowCreate{Noun: noun, Name: n.tableName()}
}

// describe reads DESCRIBE table. DESCRIBE of a query is a query itself.
func (n *native) describe() Statement {
	if n.atQuery() {
		return parseSelect(n.Piece)
	}
	n.accept("table")
	return n.finish(Describe{Table: n.tableName()})
}

// atQuery reports whether a query begins at the next token.
func (n *native) atQuery() bool {
	return n.tok.Is("select") || n.tok.Is("with") || n.tok.Is("from") || n.tok.IsSymbol("(")
}
