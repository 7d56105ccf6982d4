package result

// The elements of Summary.Warnings that have an SQLSTATE of their own.
const (
	NoTransactionWarning = "there is no transaction in progress"
	InTransactionWarning = "there is already a transaction in progress"
)
