package follow

import "strings"

var partitionKinds = []kind{
	{name: "create partition", accepts: isPartitioned, run: (*migrator).createPartition},
	{name: "attach partition", accepts: isPartitioned, run: (*migrator).attachPartition},
	{name: "attach partitioned partition", accepts: isPartitioned, run: (*migrator).attachPartitioned},
	{name: "detach partition", accepts: hasSparePartition, run: (*migrator).detachPartition},
	{name: "drop partition", accepts: hasSparePartition, run: (*migrator).dropPartition},
	{name: "truncate partition", accepts: isPartitioned, run: (*migrator).truncatePartition},
	{name: "partition identity", accepts: isPartitioned, run: (*migrator).changePartitionIdentity},
}

func hasSparePartition(t table) bool { return isPartitioned(t) && len(t.Partitions) > 1 }

func bound(partition string) string {
	return "FOR VALUES IN (" + strings.TrimPrefix(partition, "part_") + ")"
}

// load inserts rows directly into a present or future partition of t.
func (m *migrator) load(t table, partition string) {
	t.Name, t.Partitions = partition, []string{partition}
	m.insert(t, 20)
}

func (m *migrator) createPartition(t table) {
	name := m.newName("part")
	m.exec("CREATE TABLE %s PARTITION OF %s %s", name, t.Name, bound(name))
	m.load(t, name)
}

func (m *migrator) attachPartition(t table) {
	name := m.newName("part")
	m.exec("CREATE TABLE %s (LIKE %s INCLUDING STORAGE INCLUDING INDEXES)", name, t.Name)
	m.loadAndAttach(t, name)
}

func (m *migrator) attachPartitioned(t table) {
	name := m.newName("part")
	m.exec("CREATE TABLE %s (LIKE %s INCLUDING STORAGE INCLUDING INDEXES) PARTITION BY HASH (id)", name, t.Name)
	for i := range 2 {
		m.exec("CREATE TABLE %s PARTITION OF %s FOR VALUES WITH (MODULUS 2, REMAINDER %d)", m.newName("leaf"), name, i)
	}
	m.loadAndAttach(t, name)
}

func (m *migrator) loadAndAttach(t table, name string) {
	m.maybeCommit()
	m.exec("SAVEPOINT loading") // the rows get a later transaction ID than the attachment
	m.load(t, name)
	m.exec("RELEASE loading")
	m.maybeCommit()
	m.alter(t, "ATTACH PARTITION %s %s", name, bound(name))
}

// detachPartition leaves the partition as a table of its own, or changes and attaches it again.
func (m *migrator) detachPartition(t table) {
	name := pick(m.random, t.Partitions...)
	m.alter(t, "DETACH PARTITION %s", name)
	m.maybeCommit()
	if m.random.IntN(2) == 0 {
		m.exec("UPDATE %s SET n = n / 2", name)
		m.loadAndAttach(t, name)
	}
}

func (m *migrator) dropPartition(t table) { m.exec("DROP TABLE %s", pick(m.random, t.Partitions...)) }

// lockedPartition returns a random partition. If more steps follow, it first locks the parent, as
// the writers do, so that they do not deadlock with the migration.
func (m *migrator) lockedPartition(t table) string {
	if m.atomic {
		m.exec("LOCK ONLY %s", t.Name)
	}
	return pick(m.random, t.Partitions...)
}

func (m *migrator) truncatePartition(t table) { m.exec("TRUNCATE %s", m.lockedPartition(t)) }

func (m *migrator) changePartitionIdentity(t table) {
	m.exec("ALTER TABLE %s REPLICA IDENTITY %s", m.lockedPartition(t), pick(m.random, "FULL", "FULL", "DEFAULT"))
}
