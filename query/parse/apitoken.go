package parse

// CreateToken is CREATE TOKEN ['Comment'] [FOR Owner] [WITH (name = value, ...)].
type CreateToken struct {
	Comment string
	Owner   string   // empty: the caller
	Options []Option // schemas, privileges, expires
}

// DropToken is DROP TOKEN [IF EXISTS] 'ID'.
type DropToken struct {
	ID       string
	IfExists bool
}

// RotateTokenKey is ALTER TOKEN KEY ROTATE [REVOKE].
type RotateTokenKey struct {
	Revoke bool // the tokens that were signed before
}

func (CreateToken) statement()    {}
func (DropToken) statement()      {}
func (RotateTokenKey) statement() {}

func (n *native) createToken() Statement {
	c := CreateToken{}
	if !n.tok.Is("for") && !n.tok.Is("with") && n.tok.Kind != TokenEnd {
		c.Comment = n.literal()
	}
	if n.accept("for") {
		c.Owner = n.roleName()
	}
	if n.accept("with") {
		c.Options = n.options()
	}
	return n.finish(c)
}

func (n *native) dropToken() Statement {
	return n.finish(DropToken{IfExists: n.ifExists(), ID: n.literal()})
}

func (n *native) rotateTokenKey() Statement {
	n.expect("key", "rotate")
	return n.finish(RotateTokenKey{Revoke: n.accept("revoke")})
}
