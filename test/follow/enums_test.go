package follow

import (
	"slices"
	"strings"
)

var enumKinds = []kind{
	{name: "create enum", accepts: isMigrated, run: (*migrator).createEnum},
	{name: "add enum label", accepts: hasEnum, run: (*migrator).addLabel, alone: true},
	{name: "rename enum label", accepts: hasEnum, run: (*migrator).renameLabel},
	{name: "swap enum labels", accepts: hasEnum, run: (*migrator).swapLabels},
	{name: "rename enum", accepts: hasEnum, run: (*migrator).renameEnum},
	{name: "replace enum", accepts: hasEnum, run: (*migrator).replaceEnum},
}

func (t table) enums() []column { return t.columnsWhere(func(c column) bool { return c.Enum }) }

func hasEnum(t table) bool { return isMigrated(t) && len(t.enums()) > 0 }

func (m *migrator) anyEnum() string {
	return m.session.value("SELECT typname FROM pg_type WHERE typtype = 'e' ORDER BY md5(typname || '%d')", m.random.Uint32())
}

// labels returns the quoted labels of an enum in a random order. An enum has at least three.
func (m *migrator) labels(enum string) []string {
	list := m.session.value("SELECT string_agg(quote_literal(enumlabel), ' ' ORDER BY md5(enumlabel || '%d')) FROM pg_enum WHERE enumtypid = '%s'::regtype",
		m.random.Uint32(), enum)
	if m.err != nil {
		return make([]string, 3) // the statements that use them are skipped
	}
	return strings.Fields(list)
}

func (m *migrator) createEnum(t table) {
	enum := m.newName("enum")
	m.exec("CREATE TYPE %s AS ENUM ('guest', 'viewer', 'editor', 'owner')", enum)
	m.alter(t, "ADD %s %s DEFAULT 'viewer'", m.newName("c"), enum)
}

func (m *migrator) addLabel(t table) {
	c, label := pick(m.random, t.enums()...), m.newName("label")
	m.exec("ALTER TYPE %s ADD VALUE '%s' %s %s", c.Type, label, pick(m.random, "BEFORE", "AFTER"), m.labels(c.Type)[0])
	if t.Updatable {
		m.exec("UPDATE %s SET %s = '%s' WHERE %s", t.Name, c.Name, label, m.someRows(t, 3))
	}
}

func (m *migrator) renameLabel(t table) {
	enum := pick(m.random, t.enums()...).Type
	m.exec("ALTER TYPE %s RENAME VALUE %s TO '%s'", enum, m.labels(enum)[0], m.newName("label"))
}

func (m *migrator) swapLabels(t table) {
	enum := pick(m.random, t.enums()...).Type
	labels := m.labels(enum)
	m.exec("ALTER TYPE %s RENAME VALUE %s TO 'spare'", enum, labels[0])
	m.exec("ALTER TYPE %s RENAME VALUE %s TO %s", enum, labels[1], labels[0])
	m.exec("ALTER TYPE %s RENAME VALUE 'spare' TO %s", enum, labels[1])
}

func (m *migrator) renameEnum(t table) {
	m.exec("ALTER TYPE %s RENAME TO %s", pick(m.random, t.enums()...).Type, m.newName("enum"))
}

// replaceEnum removes a label in the usual way, by a new type of the same name. It also adds a
// label, and reorders the others.
func (m *migrator) replaceEnum(t table) {
	enum, old := pick(m.random, t.enums()...).Type, m.newName("enum")
	labels := m.labels(enum)
	removed, kept := labels[0], slices.Concat(labels[1:], []string{"'" + m.newName("label") + "'"})
	m.exec("ALTER TYPE %s RENAME TO %s", enum, old)
	m.exec("CREATE TYPE %s AS ENUM (%s)", enum, strings.Join(kept, ", "))
	for _, user := range m.tables() {
		for _, c := range user.columnsWhere(func(c column) bool { return c.Type == old }) {
			m.alter(user, "ALTER %s DROP DEFAULT, ALTER %[1]s TYPE %[2]s USING (CASE %[1]s::text WHEN %[3]s THEN %[4]s ELSE %[1]s::text END)::%[2]s",
				c.Name, enum, removed, kept[0])
		}
	}
	m.exec("DROP TYPE %s", old)
}
