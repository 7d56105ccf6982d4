package log

// firstUserTable is the lowest id of a table that is not the server's own.
const firstUserTable TableID = 1000

// A table with an ID from FirstPlacedTable to before EndPlacedTables belongs to the group ID mod MaxGroups + 1.
// Only such tables can be in an added group. A cluster without added groups assigns none of these IDs.
const (
	FirstPlacedTable TableID = 3 << 28
	EndPlacedTables  TableID = 1<<30 - 1<<20
)

// GroupOf returns the group that p lives in, for a cluster that was created with a number of groups. A table
// of users is in one group, whose entries write to all of its partitions at once. A system table has a
// partition for each group that has something to put there.
func GroupOf(p Partition, initial int) GroupID {
	switch {
	case p.Table < firstUserTable:
		return firstGroup + GroupID(p.ID%MaxGroups)
	case p.Table >= FirstPlacedTable:
		return firstGroup + GroupID(p.Table%MaxGroups)
	}
	return firstGroup + GroupID(uint64(p.Table)%uint64(initial))
}

// GroupOf returns the group that p lives in. A lagging node may not have that group yet.
func (l *Log) GroupOf(p Partition) GroupID { return GroupOf(p, l.initialGroups) }
