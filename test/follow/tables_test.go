package follow

var tableKinds = []kind{
	{name: "truncate table", accepts: isMigrated, run: (*migrator).truncate},
	{name: "vacuum full", accepts: isMigrated, run: (*migrator).vacuumFull, alone: true},
	{name: "rewrite large table", accepts: func(t table) bool { return t.Name == "large" }, run: (*migrator).rewrite},
	{name: "index concurrently", accepts: isPlain, run: (*migrator).indexConcurrently, alone: true},
	{name: "create table", accepts: isMigrated, run: (*migrator).addTable},
	{name: "drop table", accepts: isDisposable, run: (*migrator).dropTable},
	{name: "recreate table", accepts: isDisposable, run: (*migrator).recreateTable},
	{name: "rename table", accepts: isDisposable, run: (*migrator).renameTable},
	{name: "swap tables", accepts: isDisposable, run: (*migrator).swapTables},
	{name: "exchange table for a copy", accepts: isPlain, run: (*migrator).exchangeTable},
}

func (m *migrator) truncate(t table) {
	m.exec("TRUNCATE %s", t.Name)
	if t.Name == "large" || m.random.IntN(3) > 0 {
		m.fill(t.Name)
	}
}

func (m *migrator) vacuumFull(t table) { m.exec("VACUUM FULL %s", t.Name) }

// rewrite causes a long copy, which the following migrations and kills can interrupt.
func (m *migrator) rewrite(t table) {
	m.dropGenerated(t)
	m.alter(t, "ALTER n TYPE bigint USING (n + 1) %% 1000")
}

func (m *migrator) indexConcurrently(t table) {
	index := m.newName("index")
	m.exec("CREATE INDEX CONCURRENTLY %s ON %s (n)", index, t.Name)
	m.exec("DROP INDEX CONCURRENTLY %s", index)
}

func (m *migrator) addTable(table) { m.createFilled(m.newName("t")) }

func (m *migrator) createFilled(name string) {
	m.createTable(name, pick(m.random, ", PRIMARY KEY (id))", ", PRIMARY KEY (owner, id))", ")"))
	m.fill(name)
}

func (m *migrator) dropTable(t table) { m.exec("DROP TABLE %s CASCADE", t.Name) }

func (m *migrator) recreateTable(t table) {
	m.dropTable(t)
	m.maybeCommit()
	m.createFilled(t.Name)
}

func (m *migrator) renameTable(t table) { m.alter(t, "RENAME TO %s", m.newName("t")) }

func (m *migrator) swapTables(t table) {
	for _, other := range m.tables() {
		if isDisposable(other) && other.Name != t.Name {
			m.alter(t, "RENAME TO spare")
			m.alter(other, "RENAME TO %s", t.Name)
			m.exec("ALTER TABLE spare RENAME TO %s", other.Name)
			return
		}
	}
}

// exchangeTable replaces a table with a changed copy, as the tools for online migrations do.
func (m *migrator) exchangeTable(t table) {
	shadow, old := m.newName("shadow"), m.newName("old")
	m.exec("LOCK %s", t.Name)
	m.exec("CREATE TABLE %s (LIKE %s INCLUDING ALL, %s int DEFAULT 5)", shadow, t.Name, m.newName("c"))
	m.publish(shadow)
	m.exec("INSERT INTO %s (%s) SELECT %[2]s FROM %[3]s WHERE id %% 50 <> 1", shadow, names(t.stored()), t.Name)
	m.alter(t, "RENAME TO %s", old)
	m.exec("ALTER TABLE %s RENAME TO %s", shadow, t.Name)
	m.exec("DROP TABLE %s CASCADE", old)
}
