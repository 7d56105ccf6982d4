package parse

import (
	"cmp"
	"reflect"
	"slices"
	"strconv"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
)

// CreateRole is CREATE ROLE or CREATE USER [IF NOT EXISTS] Name with options. A user is a role that
// may log in.
type CreateRole struct {
	Name        string
	IfNotExists bool
	Options     RoleOptions
}

// AlterRole is ALTER ROLE or ALTER USER Name with options.
type AlterRole struct {
	Name    string
	Options RoleOptions
}

// DropRole is DROP ROLE or DROP USER [IF EXISTS] Names.
type DropRole struct {
	Names    []string
	IfExists bool
}

func (CreateRole) statement() {}
func (AlterRole) statement()  {}
func (DropRole) statement()   {}

// RoleOptions are the options of a role. What is nil stays as it is.
type RoleOptions struct {
	Password   *Secret
	CanLogin   *bool
	Superuser  *bool
	AllRows    *bool // BYPASSRLS
	Inherit    *bool
	CreateRole *bool
	CreateDB   *bool
	ValidUntil *string  // empty: for ever
	Limits     []Option // WITH (name = value); an empty value removes the limit
	In         []string // IN ROLE: the roles that it becomes a member of

	// Conflicting reports that an option has several values, of which the last applies. PostgreSQL
	// rejects this, but released versions of Kalam accept it.
	Conflicting bool
}

// role reads what follows CREATE, ALTER or DROP and ROLE or USER.
func (n *native) role(word string, user bool) Statement {
	n.secret = func(t Token) bool { return t.Kind != TokenWord }
	switch word {
	case "create":
		c := CreateRole{IfNotExists: n.ifNotExists(), Name: n.roleName()}
		c.Options = n.roleOptions()
		c.Options.CanLogin = cmp.Or(c.Options.CanLogin, &user)
		return n.finish(c)
	case "alter":
		return n.finish(AlterRole{Name: n.roleName(), Options: n.roleOptions()})
	default:
		return n.finish(DropRole{IfExists: n.ifExists(), Names: commaSeparated(n, n.roleName)})
	}
}

// secretHint returns the hint for an unexpected token that may be a password, without showing it.
func (n *native) secretHint() string {
	before := n.tokens[n.at-1]
	isOneOf := func(words ...string) bool { return slices.ContainsFunc(words, before.Is) }
	touches := before.Kind == TokenWord && before.End == n.tok.Start
	switch {
	case n.tokens[1].Is("storage"):
		return "write CREATE STORAGE name WITH (option = 'value', ...), or ALTER STORAGE name SET (option = 'value', ...)"
	case isConnectorNoun(n.tokens[1]):
		return connectorHints[n.tokens[1].Name()]
	case before.Is("password"):
		return "a password is a text in single quotes"
	case n.tok.Kind == TokenParam:
		return parameterHint
	case isOneOf("user", "role", "group", "exists"), before.IsSymbol(","), touches:
		return `a name is written without quotes, or in double quotes: "ann@example.org"`
	case before.IsSymbol("=") && n.tok.IsSymbol("-"):
		return "a limit is not negative"
	case isOneOf("limit", "until"):
		return "write CONNECTION LIMIT 10, or VALID UNTIL '2030-01-31'"
	}
	return "a password is written PASSWORD 'text', and a quote within it is doubled"
}

// roleName reads the name of a role. As in PostgreSQL, current_user is the caller.
func (n *native) roleName() string {
	if n.accept("current_user") || n.accept("current_role") {
		return CurrentUser
	}
	if n.accept("session_user") {
		return SessionUser
	}
	return n.identifier()
}

// roleOptions reads options up to the end of the statement.
func (n *native) roleOptions() (o RoleOptions) {
	limits := map[string]string{}
	for n.err == nil && n.tok.Kind != TokenEnd {
		n.accept("with")
		before := o
		if !n.flag(&o) {
			n.roleOption(&o)
		}
		o.Conflicting = o.Conflicting || o.contradicts(&before)
		for _, l := range o.Limits[len(before.Limits):] {
			o.Conflicting = o.Conflicting || cmp.Or(limits[l.Name], l.Value) != l.Value // RESET can precede SET
			limits[l.Name] = l.Value
		}
	}
	return o
}

// contradicts reports whether o changes an option that is set in before. It ignores Limits.
func (o *RoleOptions) contradicts(before *RoleOptions) bool {
	return overrides(o.CanLogin, before.CanLogin) || overrides(o.Superuser, before.Superuser) || overrides(o.AllRows, before.AllRows) ||
		overrides(o.Inherit, before.Inherit) || overrides(o.ValidUntil, before.ValidUntil) || overrides(o.Password, before.Password) ||
		overrides(o.CreateRole, before.CreateRole) || overrides(o.CreateDB, before.CreateDB)
}

func overrides[T any](value, before *T) bool {
	return before != nil && !reflect.DeepEqual(value, before)
}

// flag reads an option without a value, such as NOSUPERUSER.
func (n *native) flag(o *RoleOptions) bool {
	for _, f := range []struct {
		word string
		into **bool
	}{
		{"login", &o.CanLogin},
		{"superuser", &o.Superuser},
		{"bypassrls", &o.AllRows},
		{"inherit", &o.Inherit},
		{"createrole", &o.CreateRole},
		{"createdb", &o.CreateDB},
	} {
		if on := n.accept(f.word); on || n.accept("no"+f.word) {
			*f.into = &on
			return true
		}
	}
	return n.accept("noreplication")
}

func (n *native) roleOption(o *RoleOptions) {
	switch {
	case n.accept("encrypted"), n.tok.Is("password"):
		n.expect("password")
		n.secret = func(Token) bool { return true }
		o.Password = n.password()
	case n.accept("valid"):
		n.expect("until")
		until := n.literal()
		if until == "infinity" {
			until = ""
		}
		o.ValidUntil = &until
	case n.accept("connection"):
		n.expect("limit")
		o.Limits = append(o.Limits, Option{Name: "connections", Value: n.connectionLimit()})
	case n.accept("in"):
		n.expectOne("role", "group")
		o.In = append(o.In, commaSeparated(n, n.roleName)...)
	case n.tok.IsSymbol("("), n.accept("set") && n.tok.IsSymbol("("):
		o.Limits = append(o.Limits, n.options()...)
	case n.accept("reset") && n.tok.IsSymbol("("):
		for _, name := range n.nameList() {
			o.Limits = append(o.Limits, Option{Name: name})
		}
	case n.tok.Is("rename"):
		n.fail(problem.New(problem.Unsupported, "a role cannot be renamed").At(n.position()).
			WithHint("create a role with the new name, and grant it the old one"))
	case slices.ContainsFunc([]string{"replication", "sysid", "admin"}, n.tok.Is):
		n.fail(problem.New(problem.Unsupported, "roles have no option like this").At(n.position()).
			WithHint("there are PASSWORD, LOGIN, SUPERUSER, BYPASSRLS, CREATEROLE, CREATEDB, NOINHERIT, VALID UNTIL, CONNECTION LIMIT, IN ROLE and WITH (requests = 100, connections = 10, live_queries = 10)"))
	default:
		n.unexpected()
	}
}

// connectionLimit reads a number, or returns "" for -1, which removes the limit as in PostgreSQL.
func (n *native) connectionLimit() string {
	if n.tok.IsSymbol("-") && n.at+1 < len(n.tokens) && n.tokens[n.at+1].Text == "1" {
		n.advance()
		n.advance()
		return ""
	}
	return n.literal()
}

// password reads a text, a parameter or NULL.
func (n *native) password() *Secret {
	s := &Secret{}
	switch {
	case n.tok.Kind == TokenParam:
		s.param, _ = strconv.Atoi(n.tok.Text[1:])
	case n.tok.Kind == TokenString && n.tok.Text[0] == '\'':
		s.value = datum.TextOf(n.literal())
		return s
	case !n.tok.Is("null"):
		n.unexpected()
		return nil
	}
	n.advance()
	return s
}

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

// DefinesProfile reports whether a statement changes default settings or privileges on the database.
func DefinesProfile(text string) bool { return scan(text).definesProfile() }

func (ts tokens) definesProfile() bool {
	verb := ts.next()
	if verb.Is("grant") || verb.Is("revoke") {
		on := ts.granted()
		return on.next().Is("database") && on.peek().Name() != ""
	}
	if !verb.Is("alter") || !slices.ContainsFunc([]string{"role", "user", "database"}, ts.next().Is) {
		return false
	}
	ts.next()
	action, name := ts.next(), ts.next()
	return action.Is("in") && name.Is("database") || (action.Is("set") || action.Is("reset")) && name.Name() != "" && !name.Is("password")
}
