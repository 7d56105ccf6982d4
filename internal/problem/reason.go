package problem

// Reason distinguishes errors that have the same Code. It is not sent to clients. A package may
// define further reasons for errors that it handles itself.
type Reason string

// The reasons of constraint violations. For a foreign key, Subject is the referenced table.
const (
	DuplicateValue    Reason = "duplicate value"
	NullValue         Reason = "null value"
	CheckFailed       Reason = "check failed"
	MissingParent     Reason = "missing parent"
	StillReferenced   Reason = "still referenced"
	PartlyNull        Reason = "partly null" // under MATCH FULL
	ExistingDuplicate Reason = "duplicate value in existing rows"
	ExistingNull      Reason = "null value in existing rows"
	ExistingFailure   Reason = "check failed for existing rows"
)

// The reasons of a Timeout after which a write may be in effect.
const (
	OutcomeUnknown Reason = "outcome unknown"
	Incomplete     Reason = "incomplete" // it was written, but a later step has not finished
)

// Oversized is the reason of a NotAtomic for a write that exceeds what one log entry may do.
const Oversized Reason = "oversized"

// The reasons of errors in statements and values.
const (
	UnexpectedToken  Reason = "unexpected token" // Subject is the token
	UnexpectedEnd    Reason = "unexpected end"
	UnknownOperator  Reason = "unknown operator"
	WrongArguments   Reason = "wrong arguments"    // Subject lists the types of the arguments
	ComparedWithText Reason = "compared with text" // Subject is the other type
	NotInTable       Reason = "not in table"       // the unknown column is qualified
	VarcharTooLong   Reason = "varchar too long"   // Subject is the length of the type
	CharTooLong      Reason = "char too long"      // likewise
)

// HasReason reports whether the first *Error in the chain of err has the reason.
func HasReason(err error, r Reason) bool {
	p := As(err)
	return p != nil && p.Reason == r
}
