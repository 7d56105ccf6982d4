package catalog

import (
	"bytes"
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/credential"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/suggest"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rights"
)

// The methods of Catalog in this file are the counterparts for roles of those in ddl.go.

// CreateRole returns the mutations of CREATE ROLE.
func (c *Catalog) CreateRole(r *rights.Role) ([]mutation.Mutation, error) {
	if err := checkRoleName(r.Name); err != nil {
		return nil, err
	}
	if c.rights.Exists(r.Name) {
		return nil, problem.New(problem.DuplicateRole, "role %q already exists", r.Name)
	}
	row, err := r.Row()
	if err != nil {
		return nil, err
	}
	m, err := c.TableByID(SystemRoles).RowMutation(mutation.Insert, row)
	return []mutation.Mutation{m}, err
}

// checkRoleName rejects names that are reserved or cannot be used to sign in.
func checkRoleName(name string) error {
	switch {
	case name == "":
		return invalid("an empty name of a role")
	case len(name) > MaxNameBytes:
		return invalid("a role's name is longer than %d bytes", MaxNameBytes)
	case !utf8.ValidString(name) || strings.ContainsFunc(name, func(r rune) bool { return r == ':' || unicode.IsControl(r) }):
		return invalid("role name %q holds a colon or a control character", name)
	case name == "none":
		return invalid("role name %q is reserved", name)
	}
	return nil
}

// FindRole returns a role that was created by a user. It returns an error if the role does not
// exist or is predefined, because predefined roles cannot be changed.
func (c *Catalog) FindRole(name string) (*rights.Role, error) {
	if rights.IsPredefined(name) {
		return nil, problem.New(problem.Forbidden, "role %q is predefined and cannot be changed", name)
	}
	if r := c.rights.Role(name); r != nil {
		return r, nil
	}
	return nil, c.CheckRole(name)
}

// CheckRole returns an error if there is no role of that name, created or predefined.
func (c *Catalog) CheckRole(name string) error {
	if c.rights.Exists(name) {
		return nil
	}
	var names []string
	for _, r := range c.rights.Roles() {
		names = append(names, r.Name)
	}
	p := problem.New(problem.UnknownRole, "role %q does not exist", name)
	if closest := suggest.Closest(name, names); closest != "" {
		return p.WithHint("did you mean %q?", closest)
	}
	return p
}

// ChangeRole returns the mutations of ALTER ROLE: r replaces the role of its name. NOLOGIN ends the
// user's sessions, connections and tickets. now is in microseconds.
func (c *Catalog) ChangeRole(r *rights.Role, now int64) ([]mutation.Mutation, error) {
	old, err := c.FindRole(r.Name)
	if err != nil {
		return nil, err
	}
	before, err := old.Row()
	if err != nil {
		return nil, err
	}
	after, err := r.Row()
	if err != nil {
		return nil, err
	}
	d := removals{catalog: c}
	d.all, d.err = c.TableByID(SystemRoles).patch(before, after)
	if !r.CanLogin {
		d.sessions(c.rights.TokensOf(r.Name))
	}
	if r.CanLogin || !old.CanLogin || r.Name == rights.Anonymous {
		return d.all, d.err
	}
	at := max(now, c.rights.Lockout(r.Name)+1) // the clock may have been set back
	lockout, err := c.PutCredential(credential.Lockout, r.Name, strconv.FormatInt(at, 10))
	return append(d.all, lockout), cmp.Or(d.err, err)
}

// patch returns the Patch that changes the row before into after, or no mutation if they are equal.
func (t *Table) patch(before, after []expr.Value) ([]mutation.Mutation, error) {
	key := len(t.Schema().Key) // the key of a system table is its first columns
	m, err := t.KeyMutation(mutation.Patch, before[:key])
	for i := key; i < len(before); i++ {
		if !bytes.Equal(expr.AppendValue(nil, before[i]), expr.AppendValue(nil, after[i])) {
			m.Set = append(m.Set, mutation.Assignment{Column: i, Expr: expr.Literal{Value: after[i]}})
		}
	}
	if m.Set == nil {
		return nil, err
	}
	return []mutation.Mutation{m}, err
}

// DropRole returns the mutations of DROP ROLE. They also remove the role's memberships, grants,
// ACLs, tokens and password. It is an error if the role owns an object or is named in a policy.
func (c *Catalog) DropRole(name string) ([]mutation.Mutation, error) {
	if _, err := c.FindRole(name); err != nil {
		return nil, err
	}
	if err := c.checkOwnsNothing(name); err != nil {
		return nil, err
	}
	d := removals{catalog: c}
	for _, group := range c.rights.Groups(name) {
		d.member(group, name)
	}
	for _, member := range c.rights.Members(name) {
		d.member(name, member)
	}
	d.grants(c.rights.Grants(name))
	for _, g := range c.rights.DefaultsNaming(name) {
		d.grants([]*rights.Grant{g})
		d.skip() // one statement may drop both the creator and the grantee
	}
	for _, t := range c.rights.TokensOf(name) {
		d.token(t.ID)
	}
	for _, a := range c.rights.ACLsOf(name) {
		d.remove(SystemACLs, a.Key()...)
	}
	d.password(name)
	d.credential(credential.Lockout, name)
	d.remove(SystemRoles, expr.TextOf(name))
	kind, key := DroppedRoleKey(name)
	dropped, err := c.PutCredential(kind, key, "true")
	return append(d.all, dropped), cmp.Or(d.err, err)
}

// checkOwnsNothing returns an error that lists the objects that a role owns and the policies that
// name it, if there are any.
func (c *Catalog) checkOwnsNothing(role string) error {
	var needs []string
	for _, g := range c.rights.Grants(role) {
		if g.Access&identity.Own != 0 {
			needs = append(needs, "owner of "+c.nameOf(g.On()))
		}
	}
	for _, p := range c.rights.PoliciesTo(role) {
		if t := c.TableByID(p.Table); t != nil {
			needs = append(needs, "target of policy "+p.Name+" on table "+t.QualifiedName())
		}
	}
	if len(needs) == 0 {
		return nil
	}
	const most = 5
	if len(needs) > most {
		needs = append(needs[:most], fmt.Sprintf("and %d more", len(needs)-most))
	}
	return problem.New(problem.DependentObjects, "role %q cannot be dropped: it is %s", role, strings.Join(needs, ", ")).
		WithHint("drop these first, or write ALTER TABLE ... OWNER TO")
}

// nameOf describes the object of a grant: "table app.t", "view app.v" or "schema app".
func (c *Catalog) nameOf(o rights.Object) string {
	kind, name := c.Describe(o)
	return kind + " " + name
}

// Describe returns the kind and the name of the object of a grant, such as "table" and "app.t".
func (c *Catalog) Describe(o rights.Object) (kind, name string) {
	if t := c.TableByID(o.Table); t != nil {
		return "table", t.QualifiedName()
	}
	if q := c.Sequence(o.Schema, o.View); q != nil {
		return "sequence", q.QualifiedName()
	}
	if o.View != "" {
		return "view", o.Schema + "." + o.View
	}
	return "schema", o.Schema
}
