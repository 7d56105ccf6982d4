package pgcatalog

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/parse"
)

// privileges has PostgreSQL's privileges by their letters in an aclitem, and what they require in Kalam.
var privileges = map[rune]struct {
	name   string
	access identity.Access
}{
	'a': {"INSERT", identity.Insert}, 'r': {"SELECT", identity.Select}, 'w': {"UPDATE", identity.Update}, 'd': {"DELETE", identity.Delete},
	'D': {"TRUNCATE", identity.Own}, 'x': {"REFERENCES", identity.Own}, 't': {"TRIGGER", identity.Own},
	'U': {"USAGE", identity.Insert}, 'C': {"CREATE", identity.Create},
	'T': {"TEMPORARY", temporaryObjects}, 'c': {"CONNECT", identity.Connect}, 'X': {"EXECUTE", identity.Connect},
}

// The privileges of each kind of object.
const (
	onTables    = "arwdDxt"
	onColumns   = "arwx"
	onSequences = "rwU"
	onSchemas   = "UC"
	onDatabases = "CTc"
)

// letters returns those of the possible privileges that a includes.
func letters(a identity.Access, possible string) string {
	return strings.Map(func(r rune) rune { return either(a&(privileges[r].access|identity.Own) != 0, r, -1) }, possible)
}

// grantKey removes the schema of a table, which its ID determines.
func grantKey(o rights.Object) rights.Object {
	o.Schema = when(o.Table == 0, o.Schema)
	return o
}

func (l loader) loadGrants() {
	l.grants = map[rights.Object][]*rights.Grant{}
	roles := append(each(l.Catalog.Rights().Roles(), func(r *rights.Role) string { return r.Name }),
		rights.Root, rights.Everybody, rights.Authenticated, rights.Anonymous, rights.Monitor, rights.Impersonator)
	for _, role := range append(roles, l.Catalog.Rights().StandardRoles()...) {
		for _, g := range l.Catalog.Rights().Grants(role) {
			l.grants[grantKey(g.On())] = append(l.grants[grantKey(g.On())], g)
		}
	}
}

func (in *inventory) ownerOf(o rights.Object) string {
	for _, g := range in.grants[grantKey(o)] {
		if g.Access&identity.Own != 0 {
			return g.Role
		}
	}
	return rights.Root
}

func (s *snapshot) owns(o rights.Object) bool {
	return authorize.For(s.Catalog, s.Caller).RequireOwner(o) == nil
}

// grantsOn adds to all the privileges in mask that were granted on an object and that the caller may see.
func (s *snapshot) grantsOn(all map[string]identity.Access, o rights.Object, mask identity.Access) map[string]identity.Access {
	whole := rights.Object{Schema: o.Schema, Table: o.Table, View: o.View}
	for _, g := range s.grants[grantKey(o)] {
		if g.Access&mask != 0 && g.Access&identity.Own == 0 && (s.showsRole(g.Role) || s.owns(whole)) {
			if all == nil {
				all = map[string]identity.Access{}
			}
			all[g.Role] |= g.Access & mask
		}
	}
	return all
}

// granted returns the privileges on a class by role. In Kalam, those on its schema apply too.
func (s *snapshot) granted(c *class) map[string]identity.Access {
	mask := either(c.query != nil && !s.dumpsAsQueue(c.table), identity.Select, identity.Select|identity.Write)
	inherited := s.grantsOn(nil, rights.Object{Schema: c.object.Schema}, either(c.sequence != nil, identity.Select|identity.Insert, mask))
	return s.grantsOn(inherited, c.object, mask)
}

func (s *snapshot) grantedOnColumn(all map[string]identity.Access, c *class, stored *row.Column) map[string]identity.Access {
	on := c.object
	on.Column = stored.ID
	return s.grantsOn(all, on, when(c.table != nil, rights.ColumnPrivileges))
}

func aclItem(role, granted, owner string) string {
	quoted := func(name string) string {
		return either(Identifier("_" + strings.ToLower(name))[0] == '"', sqlquote.Ident(name), name)
	}
	return when(role != rights.Everybody, quoted(role)) + "=" + granted + "/" + quoted(owner)
}

// acl returns nil, which means the default, if only the owner has privileges.
func acl(granted map[string]identity.Access, possible, owner string) (all []string) {
	if delete(granted, owner); len(granted) == 0 {
		return nil
	}
	if possible != onColumns {
		all = append(all, aclItem(owner, possible, owner))
	}
	for _, role := range slices.Sorted(maps.Keys(granted)) {
		all = append(all, aclItem(role, letters(granted[role], possible), owner))
	}
	return all
}

// omitsGrants reports whether a dump must not contain the privileges on c. pg_dump omits topics,
// and the policies of a materialized view, which its grantees would then read in full.
func (s *snapshot) omitsGrants(c *class) bool {
	t := c.table
	return s.Dumping && t != nil && (t.Topic != nil || t.IsQueue() && !s.dumpsAsQueue(t) || t.Derived != nil && s.Catalog.HasRowSecurity(t))
}

func (s *snapshot) classACL(c *class) []string {
	if s.omitsGrants(c) {
		return nil
	}
	return acl(s.granted(c), either(c.sequence != nil, onSequences, onTables), c.owner)
}

func (s *snapshot) columnACL(c *class, stored *row.Column) []string {
	if s.omitsGrants(c) {
		return nil
	}
	return acl(s.grantedOnColumn(nil, c, stored), onColumns, c.owner)
}

func (s *snapshot) schemaACL(namespace string) []string {
	owner := s.schemaOwner(namespace)
	granted := s.grantsOn(map[string]identity.Access{}, rights.Object{Schema: namespace}, identity.Create)
	schema, isOpen := rights.Object{Schema: namespace}, s.Schema(namespace) == public
	for _, g := range s.Catalog.Rights().UsageOn(schema) {
		if g.Role == rights.Everybody && s.Schema(namespace) == public {
			isOpen = !g.RevokesUsage()
		} else if !g.RevokesUsage() && (s.showsRole(g.Role) || s.owns(schema)) {
			granted[g.Role] |= privileges['U'].access
		}
	}
	all := acl(granted, onSchemas, owner)
	if s.Schema(namespace) != public {
		return all
	}
	return append(defaultACL(onSchemas, "", owner), append(when(isOpen, []string{aclItem(rights.Everybody, "U", owner)}), all[min(1, len(all)):]...)...)
}

func defaultACL(own, everybody, owner string) []string {
	return append(when(everybody != "", []string{aclItem(rights.Everybody, everybody, owner)}), when(own != "", []string{aclItem(owner, own, owner)})...)
}

func aclDefault(s *snapshot, a arguments) (any, error) {
	own := map[string]string{"r": onTables, "s": onSequences, "n": onSchemas, "d": onDatabases, "f": "X", "l": "U", "T": "U", "F": "U", "S": "U", "t": "C", "L": "rw"}
	everybody := map[string]string{"d": "Tc", "f": "X", "l": "U", "T": "U"}
	return defaultACL(own[a.text(0)], everybody[a.text(0)], cmp.Or(s.knownRoles()[a.oid(1)], a.text(1))), nil
}

// aclExplode returns the grantor, the grantee, the name and the grant option of each privilege.
func aclExplode(_ *snapshot, a arguments) (any, error) {
	var all [][]any
	for _, item := range a.list(0) {
		m := aclPattern().FindStringSubmatch(item)
		if m == nil {
			return nil, problem.New(problem.InvalidValue, "invalid aclitem %q", item)
		}
		for _, letter := range m[2] {
			all = append(all, []any{RoleOID(aclRole(m[3])), RoleOID(aclRole(m[1])), privileges[letter].name, false})
		}
	}
	return all, nil
}

var aclPattern = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^(\w*|(?:"[^"]*")+)=([a-zA-Z]*)/(.+)$`) })

func aclRole(text string) string {
	if strings.HasPrefix(text, `"`) {
		return parse.TokenAt(text, 0).Name()
	}
	return cmp.Or(text, rights.Everybody)
}

// addPrivileges adds a row of information_schema for each privilege, and calls finish for it.
func (s *snapshot) addPrivileges(r *rows, c *class, granted map[string]identity.Access, possible string, finish func(letter rune)) {
	all := map[string]identity.Access{}
	if maps.Copy(all, granted); c.builtin == nil && s.showsRole(c.owner) {
		all[c.owner] = identity.Own
	}
	for _, role := range slices.Sorted(maps.Keys(all)) {
		for _, letter := range letters(all[role], possible) {
			r.add("grantor", c.owner, "grantee", either(role == rights.Everybody, "PUBLIC", role), "table", s.standard(c),
				"privilege_type", privileges[letter].name, "is_grantable", role == c.owner)
			finish(letter)
		}
	}
}

func tablePrivileges(s *snapshot, r *rows) {
	for _, c := range r.classes("rv") {
		s.addPrivileges(r, c, s.granted(c), onTables, func(letter rune) { r.set("with_hierarchy", letter == 'r') })
	}
}

func columnPrivileges(s *snapshot, r *rows) {
	for _, c := range r.classes("rv") {
		for _, a := range s.columnsOf(c) {
			s.addPrivileges(r, c, s.grantedOnColumn(s.granted(c), c, c.stored(a)), onColumns, func(rune) { r.set("column_name", catalog.UnescapedName(a.Name)) })
		}
	}
}

// defaultPrivileges returns the default privileges that PostgreSQL has and the caller may see.
func (s *snapshot) defaultPrivileges() []*rights.Grant {
	return s.Catalog.Rights().Defaults(func(g *rights.Grant) bool {
		return g.Access&(identity.Select|identity.Write|identity.Connect) != 0 && g.Role != g.Creator() &&
			(s.showsRole(g.Role) || s.showsRole(g.Creator())) && (g.Schema == "" || s.knows(g.Schema))
	})
}

func pgDefaultACL(s *snapshot, r *rows) {
	for rest := s.defaultPrivileges(); len(rest) > 0; {
		on, creator, granted := rest[0].On(), rest[0].Creator(), map[string]identity.Access{}
		for ; len(rest) > 0 && rest[0].On() == on; rest = rest[1:] {
			granted[rest[0].Role] = rest[0].Access
		}
		sequences := on.Table == rights.FutureSequences
		items, schema := acl(granted, either(sequences, onSequences, onTables), creator), uint32(0)
		if on.Schema != "" { // such an entry adds to the general one, so it omits the owner
			items, schema = items[1:], s.schemaOID(on.Schema)
		}
		r.add("oid", hashedOID("default privileges", creator, on.Schema, sequences), "defaclrole", RoleOID(creator),
			"defaclnamespace", schema, "defaclobjtype", either(sequences, "S", "r"), "defaclacl", items)
		if on.Table == rights.FutureRoutines {
			r.set("oid", hashedOID("default privileges", creator, on.Schema), "defaclobjtype", "f", "defaclacl", futureRoutinesACL(on, granted))
		}
	}
}
