package parse

// RepairTable is REPAIR TABLE Table [ACCEPT DATA LOSS].
type RepairTable struct {
	Table      TableName
	AcceptLoss bool
}

func (RepairTable) statement() {}

func (n *native) repair() Statement {
	n.expect("table")
	s := RepairTable{Table: n.tableName(), AcceptLoss: n.accept("accept")}
	if s.AcceptLoss {
		n.expect("data", "loss")
	}
	return n.finish(s)
}
