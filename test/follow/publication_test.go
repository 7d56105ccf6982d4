package follow

func publicationKinds(c combination) []kind {
	kinds := []kind{
		{name: "publication via root", accepts: isPartitioned, run: (*migrator).toggleViaRoot},
		{name: "publication of inserts only", accepts: isMigrated, run: (*migrator).publishInsertsOnly},
	}
	if c.allTables {
		return kinds
	}
	return append(kinds,
		kind{name: "publication left and rejoined", accepts: isMigrated, run: (*migrator).leaveAndRejoin},
		kind{name: "publication filter", accepts: func(t table) bool { return t.Name == "filtered" }, run: (*migrator).changeFilter})
}

func (m *migrator) publish(name string) {
	if !m.allTables {
		m.exec("ALTER PUBLICATION p ADD TABLE %s", name)
	}
}

func (m *migrator) toggleViaRoot(table) {
	m.exec("ALTER PUBLICATION p SET (publish_via_partition_root = %s)", m.session.value("SELECT (NOT pubviaroot)::text FROM pg_publication"))
}

func (m *migrator) publishInsertsOnly(t table) {
	m.exec("ALTER PUBLICATION p SET (publish = 'insert')")
	m.write(t)
	m.write(t)
	m.exec("ALTER PUBLICATION p SET (publish = 'insert, update, delete, truncate')")
}

// leaveAndRejoin commits in between only for a table without dependents, since a crash can leave it
// outside the publication.
func (m *migrator) leaveAndRejoin(t table) {
	if t.Listed {
		m.exec("ALTER PUBLICATION p DROP TABLE %s", t.Name)
	}
	if isDisposable(t) {
		m.maybeCommit()
	}
	m.write(t)
	m.publish(t.Name)
}

func (m *migrator) changeFilter(t table) {
	m.exec("ALTER PUBLICATION p DROP TABLE %s", t.Name)
	m.exec("ALTER PUBLICATION p ADD TABLE %s %s %s", t.Name,
		pick(m.random, "", "(id, owner, n)", "(id, owner, body)"), pick(m.random, "", "WHERE (id > 0)", "WHERE (id % 2 = 0)"))
}
