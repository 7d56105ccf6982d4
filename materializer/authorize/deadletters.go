package authorize

import (
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/rights"
)

// deniesDeadLetters reports whether t is the dead-letter topic of a table that hides rows or
// columns from the caller.
func (k *Checker) deniesDeadLetters(t *catalog.Table) bool {
	source := k.catalog.Topics().SourceOfDeadLetters(t)
	return source != nil &&
		(!k.ShowsAllRows(source) || k.StreamedColumns(source) != nil || k.readsBySchemaOnly(t, source))
}

// readsBySchemaOnly reports whether a grant on the topic schema is the caller's only privilege to
// read the dead letters of source. That is not sufficient: the caller must also be able to read
// source.
func (k *Checker) readsBySchemaOnly(topic, source *catalog.Table) bool {
	k = k.unscoped() // a token limited to topics shows what its user may read
	onSchema := k.on(catalog.TopicNamespace, 0)
	if onSchema&readPrivileges == 0 || onSchema&identity.Own != 0 || k.on(source.Namespace, source.ID)&readPrivileges != 0 {
		return false
	}
	return !slices.ContainsFunc(k.catalog.Rights().RolesOf(&k.caller), func(role string) bool {
		g := k.catalog.Rights().GrantOf(role, topic.Object())
		return g != nil && g.Access&(readPrivileges|identity.Own) != 0
	})
}

// HidesDeadLetters reports whether t prevents any role from reading topic, its dead-letter topic.
func HidesDeadLetters(c *catalog.Catalog, t, topic *catalog.Table) bool {
	onColumn := func(g *rights.Grant) bool { return g.Column != 0 }
	withheld := func(g *rights.Grant) bool { return For(c, identity.Caller{Name: g.Role}).readsBySchemaOnly(topic, t) }
	return t.Kind == catalog.User || c.HasRowSecurity(t) || slices.ContainsFunc(c.Rights().GrantsOn(t.Object()), onColumn) ||
		slices.ContainsFunc(c.Rights().GrantsOn(rights.Object{Schema: catalog.TopicNamespace}), withheld)
}

// MayOwnDeadLetters reports whether a role may own the dead-letter topic of t, whose owner is
// tableOwner. The owner of a topic can read it, grant it and rename it, so the role must be a
// superuser or have the rights of the table's owner.
func MayOwnDeadLetters(c *catalog.Catalog, role string, t *catalog.Table, tableOwner string) bool {
	if r := c.Rights().Role(role); role == rights.Root || role == tableOwner || r != nil && r.Superuser {
		return true
	}
	caller := identity.Caller{Name: role}
	return c.Rights().IsMember(&caller, tableOwner) ||
		c.Rights().OnObject(&caller, rights.Object{Schema: t.Namespace})&identity.Own != 0
}

// CheckDeadLetters returns an error if the dead-letter topic of t exists and its owner may not own
// it.
func CheckDeadLetters(c *catalog.Catalog, t *catalog.Table, tableOwner string) error {
	topic := c.Topics().TopicNamed(t.DeadLetterTopic())
	if topic == nil || MayOwnDeadLetters(c, c.OwnerOf(topic.Object()), t, tableOwner) {
		return nil
	}
	return problem.New(problem.DuplicateTable, "the Kafka topic %q already exists, and its owner does not own table %s", topic.Name, t.QualifiedName()).
		WithHint("drop the topic, or change its owner: ALTER TABLE %s.%q OWNER TO ...", catalog.TopicNamespace, topic.Name)
}

// CheckDeadLetterName returns an error if a topic of owner would have the name that is reserved for
// the dead letters of another role's table.
func CheckDeadLetterName(c *catalog.Catalog, topic *catalog.Table, owner string) error {
	t := c.Topics().SourceOfDeadLetters(topic)
	if t == nil || !c.Topics().HasDeadLetters(t) || MayOwnDeadLetters(c, owner, t, c.OwnerOf(t.Object())) {
		return nil
	}
	return problem.New(problem.Forbidden, "the topic %q is reserved for the owner of table %s", topic.Name, t.QualifiedName())
}
