package follow

// largeRows is enough for a copy to take many chunks, and to be stored in the background.
const largeRows = 24000

// keptColumns are in every table. Migrations may only widen them, so that the dependents in Kalam
// can use them. Every key contains id.
const keptColumns = "id int NOT NULL, owner int NOT NULL, n int, body text"

func (m *migrator) createSchema() {
	m.exec("CREATE ROLE follower LOGIN REPLICATION IN ROLE pg_read_all_data")
	published := ""
	if m.allTables {
		published = "FOR ALL TABLES"
	}
	m.exec("CREATE PUBLICATION p %s WITH (publish_via_partition_root = %t)", published, m.viaRoot)
	m.exec("CREATE TYPE %s AS ENUM ('low', 'medium', 'high')", m.newName("enum"))
	m.exec("CREATE TABLE marker (id int PRIMARY KEY, n int); INSERT INTO marker VALUES (1, 0)")
	m.publish("marker")

	for _, name := range []string{"orders", "members", "filtered", "large", m.newName("t"), m.newName("t")} {
		m.createTable(name, ", PRIMARY KEY (id))")
		m.fill(name)
	}
	keyless := m.newName("t")
	m.createTable(keyless, ")")
	m.exec("ALTER TABLE %s REPLICA IDENTITY FULL", keyless)
	m.fill(keyless)

	m.createTable("events", ", part int NOT NULL, PRIMARY KEY (id, part)) PARTITION BY LIST (part)")
	for range 3 {
		m.createPartition(m.table("events"))
	}
}

// createTable creates and publishes a table. suffix ends the list of its columns.
func (m *migrator) createTable(name, suffix string) {
	m.exec("CREATE TABLE %s (%s, %s int DEFAULT 1, %s %s, %s %s%s",
		name, keptColumns, m.newName("c"), m.newName("c"), m.anyColumn().Type, m.newName("c"), m.anyEnum(), suffix)
	m.exec("ALTER TABLE %s ALTER body SET STORAGE EXTERNAL", name)
	m.publish(name)
}

// fill gives an empty table its initial rows.
func (m *migrator) fill(name string) {
	rows := 60
	if name == "large" {
		rows = largeRows
	}
	m.insertSeries(m.table(name), 1, rows, 1)
}
