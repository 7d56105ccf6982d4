package write

import "kalamlog.dev/kalam/materializer/mutation"

// A statement reserves memory for its rows while it collects them, because their evaluation and their
// locks need several times as much. At its end, the size of the transaction replaces the reservation.

// memory estimates the bytes that the transaction occupies.
func (x *Interactive) memory() int {
	const (
		perPermit = 300
		copies    = 2 // a mutation and its encoding
	)
	return x.tx.changes.Memory() + x.notifications.Memory() + x.Locks.Memory() + x.Isolation.Memory() + x.tx.written*copies + len(x.tx.permits)*perPermit + x.savepointBytes
}

// reserve makes room for the rows of the current statement, which have some bytes in total. x may be nil.
func (x *Interactive) reserve(rows, bytes int) error {
	if x == nil {
		return nil
	}
	return x.account.Reserve(x.account.Held() + rowMemory(rows, bytes))
}

// rowMemory estimates the memory that a statement needs for some rows, which have some bytes in total.
func rowMemory(rows, bytes int) int {
	const (
		perRow = 900
		copies = 3 // also the new row
	)
	return rows*perRow + bytes*copies
}

// sizeOf returns the approximate size of the encoding of some mutations.
func sizeOf(mutations []mutation.Mutation) (bytes int) {
	for i := range mutations {
		bytes += mutations[i].Size()
	}
	return bytes
}

// ReserveSavepoints sets the memory that the caller needs for all savepoints.
func (x *Interactive) ReserveSavepoints(bytes int) error {
	err := x.account.Reserve(x.memory() - x.savepointBytes + bytes)
	if err == nil {
		x.savepointBytes = bytes
	}
	return err
}

// EndStatement must follow each statement, unless that has ended the transaction. x may be nil.
func (x *Interactive) EndStatement() {
	if x != nil {
		x.Locks.Needed = nil
		x.account.MoveToDisk(x.isLarge())
		x.account.Set(x.memory())
	}
}
