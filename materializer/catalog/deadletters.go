package catalog

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rights"
)

// DeadLetterTopic returns the name of the topic that receives the invalid records of t if the table
// has dead letters enabled.
func (t *Table) DeadLetterTopic() string { return t.QualifiedName() + deadLetterSuffix }

const deadLetterSuffix = ".dead_letters"

// IsDeadLetters reports whether t is the dead-letter topic of a table.
func (c *Catalog) IsDeadLetters(t *Table) bool { return c.sourceOfDeadLetters(t) != nil }

// sourceOfDeadLetters returns the table whose invalid records go to the topic t, or nil.
func (c *Catalog) sourceOfDeadLetters(t *Table) *Table {
	qualified, ok := strings.CutSuffix(t.Name, deadLetterSuffix)
	if !ok || t.Namespace != TopicNamespace {
		return nil
	}
	namespace, name, _ := strings.Cut(qualified, ".")
	return c.tables.named(namespace, name)
}

// readsBySchemaOnly reports whether a grant on the topic schema is the caller's only privilege to
// read the dead letters of source. That is not sufficient: the caller must also be able to read
// source.
func (c *Catalog) readsBySchemaOnly(caller identity.Caller, topic, source *Table) bool {
	caller.Login.Scope = nil // a token limited to topics shows what its user may read
	onSchema := c.rights.On(&caller, TopicNamespace, 0)
	if onSchema&readPrivileges == 0 || onSchema&identity.Own != 0 || c.rights.On(&caller, source.Namespace, source.ID)&readPrivileges != 0 {
		return false
	}
	return !slices.ContainsFunc(c.rights.RolesOf(&caller), func(role string) bool {
		g := c.rights.GrantOf(role, topic.Object())
		return g != nil && g.Access&(readPrivileges|identity.Own) != 0
	})
}

// hidesDeadLetters reports whether t prevents any role from reading topic, its dead-letter topic.
func (c *Catalog) hidesDeadLetters(t, topic *Table) bool {
	onColumn := func(g *rights.Grant) bool { return g.Column != 0 }
	withheld := func(g *rights.Grant) bool { return c.readsBySchemaOnly(identity.Caller{Name: g.Role}, topic, t) }
	return t.Kind == User || c.HasRowSecurity(t) || slices.ContainsFunc(c.rights.GrantsOn(t.Object()), onColumn) ||
		slices.ContainsFunc(c.rights.GrantsOn(rights.Object{Schema: TopicNamespace}), withheld)
}

// sealDeadLetters returns the mutations that keep the dead letters of t protected when t is renamed
// or dropped. If t hides them from any role, their topic gets row security without a policy.
func (c *Catalog) sealDeadLetters(t *Table) ([]mutation.Mutation, error) {
	topic := c.tables.named(TopicNamespace, t.DeadLetterTopic())
	if topic == nil || !c.hidesDeadLetters(t, topic) {
		return nil, nil
	}
	sealed := topic.Alter()
	sealed.SetRowSecurity(RowSecurityEnabled)
	return c.ReplaceTable(sealed.Table(), 0) // no timestamp is needed without a new schema version
}

// MayOwnDeadLetters reports whether a role may own the dead-letter topic of t, whose owner is
// tableOwner. The owner of a topic can read it, grant it and rename it, so the role must be a
// superuser or have the rights of the table's owner.
func (c *Catalog) MayOwnDeadLetters(role string, t *Table, tableOwner string) bool {
	if r := c.rights.Role(role); role == rights.Root || role == tableOwner || r != nil && r.Superuser {
		return true
	}
	caller := identity.Caller{Name: role}
	return c.rights.IsMember(&caller, tableOwner) ||
		c.rights.OnObject(&caller, rights.Object{Schema: t.Namespace})&identity.Own != 0
}

// CheckDeadLetters returns an error if the dead-letter topic of t exists and its owner may not own
// it.
func (c *Catalog) CheckDeadLetters(t *Table, tableOwner string) error {
	topic := c.TopicNamed(t.DeadLetterTopic())
	if topic == nil || c.MayOwnDeadLetters(c.OwnerOf(topic.Object()), t, tableOwner) {
		return nil
	}
	return problem.New(problem.DuplicateTable, "the Kafka topic %q already exists, and its owner does not own table %s", topic.Name, t.QualifiedName()).
		WithHint("drop the topic, or change its owner: ALTER TABLE %s.%q OWNER TO ...", TopicNamespace, topic.Name)
}

// CheckDeadLetterName returns an error if a topic of owner would have the name that is reserved for
// the dead letters of another role's table.
func (c *Catalog) CheckDeadLetterName(topic *Table, owner string) error {
	t := c.sourceOfDeadLetters(topic)
	if t == nil || !t.Options.DeadLetters || c.MayOwnDeadLetters(owner, t, c.OwnerOf(t.Object())) {
		return nil
	}
	return problem.New(problem.Forbidden, "the topic %q is reserved for the owner of table %s", topic.Name, t.QualifiedName())
}
