package follow

import (
	"fmt"
	"strconv"
	"strings"
)

var columnKinds = []kind{
	{name: "add column", accepts: isMigrated, run: (*migrator).addColumn},
	{name: "add column with constant default", accepts: isMigrated, run: (*migrator).addConstantDefault},
	{name: "add column with volatile default", accepts: isMigrated, run: (*migrator).addVolatileDefault},
	{name: "dozens of defaults", accepts: isSmall, run: (*migrator).addOrDropDozens},
	{name: "change default", accepts: hasFree(1), run: (*migrator).changeDefault},
	{name: "drop column", accepts: hasFree(1), run: (*migrator).dropColumn},
	{name: "replace column", accepts: hasFree(1), run: (*migrator).replaceColumn},
	{name: "rename column", accepts: hasFree(1), run: (*migrator).renameColumn},
	{name: "chain columns", accepts: hasFree(2), run: (*migrator).chainColumns},
	{name: "swap columns", accepts: hasFree(2), run: (*migrator).swapColumns},
	{name: "change type", accepts: hasFree(1), run: (*migrator).changeType},
	{name: "change type with using", accepts: hasFree(1), run: (*migrator).convertValues},
	{name: "widen kept column", accepts: isMigrated, run: (*migrator).widen},
	{name: "not null", accepts: hasFree(1), run: (*migrator).toggleNotNull},
	{name: "generated column", accepts: isPlain, run: (*migrator).changeGenerated},
}

// widerType has the changes of a type that need no USING. Most of them do not rewrite the table.
var widerType = map[string]string{
	"integer":                     "bigint",
	"numeric(12,2)":               "numeric(16,2)",
	"character varying(20)":       "character varying(40)",
	"character varying(40)":       "text",
	"date":                        "timestamp",
	"timestamp without time zone": "timestamptz",
}

// anyColumn returns a new column of a random type.
func (m *migrator) anyColumn() column {
	if m.random.IntN(6) == 0 {
		return column{Name: m.newName("c"), Type: m.anyEnum(), Enum: true}
	}
	return column{Name: m.newName("c"), Type: pick(m.random, plainTypes...)}
}

func (m *migrator) constant(c column) string {
	return m.session.value("SELECT quote_literal(%s)", valueOf(c, strconv.Itoa(m.random.IntN(1000))))
}

// backfill sets a column in all rows, if the table permits updates. The caller has locked the table.
func (m *migrator) backfill(t table, c column) {
	if t.Updatable {
		m.exec("UPDATE %s SET %s = %s", t.Name, c.Name, m.value(t, c, "id"))
	}
}

func (m *migrator) addColumn(t table) {
	c := m.anyColumn()
	m.alter(t, "ADD %s %s", c.Name, c.Type)
	if m.random.IntN(2) == 0 {
		m.backfill(t, c)
	}
}

func (m *migrator) addConstantDefault(t table) {
	c := m.anyColumn()
	m.alter(t, "ADD %s %s %sDEFAULT %s", c.Name, c.Type, pick(m.random, "", "NOT NULL "), m.constant(c))
	if m.random.IntN(2) == 0 {
		m.alter(t, "ALTER %s SET DEFAULT %s", c.Name, m.constant(c)) // the existing rows keep the first
	}
}

func (m *migrator) addVolatileDefault(t table) {
	m.alter(t, "ADD %s %s", m.newName("c"), pick(m.random, "uuid DEFAULT gen_random_uuid()", "int NOT NULL DEFAULT random() * 1000",
		"timestamptz DEFAULT clock_timestamp()", "timestamptz DEFAULT now()", "bigserial"))
}

func (m *migrator) addOrDropDozens(t table) {
	var actions []string
	if free := t.free(); len(free) > 40 {
		for _, c := range free[3:] {
			actions = append(actions, "DROP "+c.Name)
		}
	} else {
		for i := range 24 + m.random.IntN(36) {
			actions = append(actions, fmt.Sprintf("ADD %s int NOT NULL DEFAULT %d", m.newName("c"), i))
		}
	}
	m.alter(t, "%s", strings.Join(actions, ", "))
}

func (m *migrator) changeDefault(t table) {
	c := pick(m.random, t.free()...)
	m.alter(t, "ALTER %s %s", c.Name, pick(m.random, "DROP DEFAULT", "SET DEFAULT "+m.constant(c)))
}

func (m *migrator) dropColumn(t table) {
	m.alter(t, "DROP %s CASCADE", pick(m.random, t.free()...).Name)
}

func (m *migrator) replaceColumn(t table) {
	c := pick(m.random, t.free()...)
	m.alter(t, "DROP %s CASCADE", c.Name)
	m.maybeCommit()
	if m.random.IntN(3) == 0 {
		c = column{Name: c.Name, Type: pick(m.random, plainTypes...)}
	}
	m.alter(t, "ADD %s %s", c.Name, c.Type)
	if m.random.IntN(3) > 0 {
		m.backfill(t, c)
	}
}

func (m *migrator) renameColumn(t table) {
	m.alter(t, "RENAME %s TO %s", pick(m.random, t.free()...).Name, m.newName("c"))
}

// chain gives a column a new name, and another column the name that has become free. It returns the
// new name and the one that is free afterwards.
func (m *migrator) chain(t table) (created, vacated string) {
	free := t.free()
	order := m.random.Perm(len(free))
	first, second := free[order[0]].Name, free[order[1]].Name
	created = m.newName("c")
	m.alter(t, "RENAME %s TO %s", first, created)
	m.maybeWrite(t.Name)
	m.alter(t, "RENAME %s TO %s", second, first)
	return created, second
}

func (m *migrator) chainColumns(t table) { m.chain(t) }

func (m *migrator) swapColumns(t table) {
	created, vacated := m.chain(t)
	m.alter(t, "RENAME %s TO %s", created, vacated)
}

func (m *migrator) changeType(t table) {
	for _, c := range t.free() {
		if wider, ok := widerType[c.Type]; ok && m.random.IntN(3) > 0 {
			m.alter(t, "ALTER %s TYPE %s", c.Name, wider)
			return
		}
	}
	m.alter(t, "ALTER %s DROP DEFAULT, ALTER %[1]s TYPE text", pick(m.random, t.free()...).Name)
}

// convertValues changes all values of a column, and keeps its type half of the time.
func (m *migrator) convertValues(t table) {
	c := pick(m.random, t.free()...)
	to := pick(m.random, c, m.anyColumn())
	k := fmt.Sprintf("(abs(hashtext(%s::text) %% 1000))", c.Name)
	m.alter(t, "ALTER %s DROP DEFAULT, ALTER %[1]s TYPE %s USING %s", c.Name, to.Type, valueOf(to, k))
}

func (m *migrator) widen(t table) {
	m.dropGenerated(t) // they prevent a change of their inputs
	names := []string{"owner", "n"}
	if !t.Partitioned { // a partition may be divided by id
		names = append(names, "id")
	}
	m.alter(t, "ALTER %s TYPE bigint", pick(m.random, names...))
}

func (m *migrator) toggleNotNull(t table) {
	c := pick(m.random, t.free()...)
	if c.NotNull || !t.Updatable {
		m.alter(t, "ALTER %s DROP NOT NULL", c.Name)
		return
	}
	m.exec("LOCK %s", t.Name)
	m.exec("UPDATE %s SET %s = %s WHERE %[2]s IS NULL", t.Name, c.Name, m.constant(c))
	m.alter(t, "ALTER %s SET NOT NULL", c.Name)
}

// omissible begins the names of the generated columns that Kalam may omit.
const omissible = "omissible"

func (m *migrator) changeGenerated(t table) {
	if len(t.generated()) > 1 {
		m.dropGenerated(t)
		return
	}
	storage := "STORED"
	if m.session.value("SELECT current_setting('server_version_num')::int >= 180000") == "t" {
		storage = pick(m.random, "STORED", "VIRTUAL")
	}
	m.alter(t, "ADD %s bigint GENERATED ALWAYS AS (n * 2 + owner) STORED, ADD %s text GENERATED ALWAYS AS (%s) %s",
		m.newName("g"), m.newName(omissible), pick(m.random, "upper('é' || owner::text)", "least(left(body, 2), 'B')"), storage)
}

func (m *migrator) dropGenerated(t table) {
	for _, c := range t.generated() {
		m.alter(t, "DROP %s", c.Name)
	}
}
