package follow

var keyKinds = []kind{
	{name: "drop key", accepts: func(t table) bool { return isKeyed(t) && isSmall(t) }, run: (*migrator).dropKey},
	{name: "add key", accepts: func(t table) bool { return isPlain(t) && t.Key == "" }, run: (*migrator).addKey},
	{name: "change key", accepts: isKeyed, run: (*migrator).changeKey},
	{name: "rebuild key", accepts: func(t table) bool { return isKeyed(t) && isSmall(t) }, run: (*migrator).rebuildKey},
	{name: "replace key concurrently", accepts: isKeyed, run: (*migrator).replaceKeyConcurrently, alone: true},
	{name: "replica identity", accepts: isPlain, run: (*migrator).changeIdentity},
}

func (m *migrator) anyKey() string { return pick(m.random, "id", "id", "id, owner", "owner, id") }

func (m *migrator) dropKey(t table) {
	m.alter(t, "DROP CONSTRAINT %s, REPLICA IDENTITY %s", t.Key, pick(m.random, "FULL", "FULL", "DEFAULT"))
	for _, index := range t.Unique {
		m.exec("DROP INDEX %s", index)
	}
}

// permitUpdates locks a table, and lets it be updated without a key.
func (m *migrator) permitUpdates(t table) {
	m.alter(t, "REPLICA IDENTITY FULL")
	m.dropGenerated(m.table(t.Name))
}

func (m *migrator) deleteDuplicates(t table) {
	m.permitUpdates(t)
	m.exec("DELETE FROM %s a USING %[1]s b WHERE a.id = b.id AND a.ctid < b.ctid", t.Name)
}

func (m *migrator) addKey(t table) {
	m.deleteDuplicates(t)
	m.alter(t, "ADD PRIMARY KEY (%s), REPLICA IDENTITY %s", m.anyKey(), pick(m.random, "DEFAULT", "DEFAULT", "FULL"))
}

func (m *migrator) changeKey(t table) {
	m.alter(t, "DROP CONSTRAINT %s, ADD PRIMARY KEY (%s)", t.Key, m.anyKey())
}

// rebuildKey passes through states that the key forbids, and may end with the same definition.
func (m *migrator) rebuildKey(t table) {
	m.dropKey(t)
	m.maybeCommit()
	m.permitUpdates(t)
	if m.random.IntN(2) == 0 {
		m.exec("UPDATE %s SET id = id + %d * sign(id)::int", t.Name, lanes)
	} else {
		m.exec("INSERT INTO %s (%s) SELECT %[2]s FROM %[1]s WHERE id %% 4 = 0", t.Name, names(t.stored()))
	}
	m.addKey(t)
}

func (m *migrator) replaceKeyConcurrently(t table) {
	index := m.newName("index")
	m.exec("CREATE UNIQUE INDEX CONCURRENTLY %s ON %s (%s)", index, t.Name, m.anyKey())
	m.alter(t, "DROP CONSTRAINT %s, ADD PRIMARY KEY USING INDEX %s", t.Key, index)
}

func (m *migrator) changeIdentity(t table) {
	identity := pick(m.random, "DEFAULT", "FULL", "NOTHING", "USING INDEX", "USING INDEX")
	if identity == "USING INDEX" {
		if t.Key == "" {
			m.deleteDuplicates(t)
		}
		index := m.newName("index")
		m.exec("CREATE UNIQUE INDEX %s ON %s (%s)", index, t.Name, m.anyKey())
		identity += " " + index
	}
	m.alter(t, "REPLICA IDENTITY %s", identity)
}
