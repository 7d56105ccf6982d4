package parse

import "slices"

// Transaction is a statement that controls a transaction.
type Transaction struct {
	Word       string
	Savepoint  string
	ReadOnly   *bool // nil unless an access mode is given
	Deferrable *bool
	Isolation  string  // in lower case; empty unless it is given
	Chain      bool    // AND CHAIN
	Snapshot   *string // of SET TRANSACTION SNAPSHOT

	Constraints []TableName // of SET CONSTRAINTS; empty: ALL
	Deferred    bool
}

func (Transaction) statement() {}

// The values of Transaction.Word.
const (
	BeginWord      = "begin"
	CommitWord     = "commit"
	RollbackWord   = "rollback"
	SavepointWord  = "savepoint"
	ReleaseWord    = "release"
	RollbackToWord = "rollback to"
	SetModesWord   = "set transaction"

	SetConstraintsWord = "set constraints"
)

// TransactionWord returns the Word of a Transaction without parsing it, or "" for any other statement.
func TransactionWord(p Piece) string { return p.tokens.controlWord() }

func (ts tokens) controlWord() string {
	first := ts.next()
	switch {
	case first.Is("begin"), first.Is("start"):
		return BeginWord
	case first.Is("commit"), first.Is("end"):
		return CommitWord
	case first.Is("rollback") && slices.ContainsFunc(ts, func(t Token) bool { return t.Is("to") }):
		return RollbackToWord
	case first.Is("rollback"), first.Is("abort"):
		return RollbackWord
	case first.Is("savepoint"), first.Is("release"):
		return first.Name()
	case first.Is("set") && ts.peek().Is("transaction"):
		return SetModesWord
	case first.Is("set") && ts.peek().Is("constraints"):
		return SetConstraintsWord
	}
	return ""
}

// control reads what follows the first word of a Transaction.
func (n *native) control(word string) Statement {
	x := Transaction{Word: n.tokens.controlWord()}
	if word == "set" && n.accept("constraints") {
		return n.constraintModes(x)
	}
	if word == "start" || word == "set" {
		n.expect("transaction")
	} else if x.Word != SavepointWord && x.Word != ReleaseWord && !n.accept("transaction") {
		n.accept("work")
	}
	if x.Word == SetModesWord && n.accept("snapshot") {
		x.Snapshot = new(n.literal())
		return n.finish(x)
	}
	switch x.Word {
	case BeginWord, SetModesWord:
		n.transactionModes(&x)
	case CommitWord, RollbackWord:
		if n.accept("and") {
			x.Chain = !n.accept("no")
			n.expect("chain")
		}
	default:
		if x.Word == RollbackToWord {
			n.expect("to")
		}
		if x.Word != SavepointWord && n.at+1 < len(n.tokens) {
			n.accept("savepoint")
		}
		x.Savepoint = n.identifier()
	}
	return n.finish(x)
}

func (n *native) transactionModes(x *Transaction) {
	for n.err == nil && n.tok.Kind != TokenEnd {
		switch {
		case n.accept("isolation"):
			n.expect("level")
			x.Isolation = n.isolationLevel()
		case n.accept("read"):
			x.ReadOnly = new(n.tok.Is("only"))
			n.expectOne("only", "write")
		default:
			x.Deferrable = new(!n.accept("not"))
			n.expect("deferrable")
		}
		n.acceptSymbol(",")
	}
}

func (n *native) isolationLevel() string {
	if n.accept("serializable") {
		return "serializable"
	}
	if n.accept("repeatable") {
		n.expect("read")
		return "repeatable read"
	}
	n.expect("read")
	level := "read " + n.tok.Name()
	n.expectOne("committed", "uncommitted")
	return level
}
