package protocol

// ReadCommitted is the isolation level whose responses list aborted transactions.
const ReadCommitted = 1

// Kinds of coordinators.
const (
	GroupCoordinator       = 0
	TransactionCoordinator = 1
)

// Millis converts a timestamp in microseconds to that of a record, rounding down.
func Millis(micros int64) int64 {
	millis := micros / 1000
	if micros%1000 < 0 {
		millis--
	}
	return millis
}
